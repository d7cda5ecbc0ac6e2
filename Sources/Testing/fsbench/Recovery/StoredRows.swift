import FSNode
import FSPrimitives
import FSRaft
import FSRing
import FSStore
import FSTables
import Glibc

/// Fills the page file of a formatted lane, using the node's commands and the store's checkpoints. Keys are ascending,
/// so pages are full and each is written once.
final class StoredRows {
  /// 512 MiB of pages, of which three eighths may be dirty.
  private static let framesMax = 32_768
  private static let digits = Array("0123456789abcdef".utf8)

  private let store: Store
  private let system = ShardMachine(shard: Node.systemShard)
  private let machine: ShardMachine
  private let initialVoter: InitialPlacement.InitialVoter
  private let file: OpenFile
  private let ring: Ring
  private let buffer = AlignedBuffer(count: Store.pageBytes)
  private var pendingEffects: [CheckpointEffect] = []
  private var isCheckpointing = false
  private var writesInFlight = 0

  init(path: String, _ identity: StoreIdentity, _ commands: RowCommands) throws(BenchError) {
    file = try OpenFile(path, [.write, .direct])
    ring = try BenchError.ring(entries: 64)
    store = try StoredRows.open(file, identity)
    machine = ShardMachine(commands.table, shard: commands.table.id.shard)
    initialVoter = InitialPlacement.InitialVoter(node: identity.node, incarnation: identity.incarnation)
    try loading { () throws(PageMissing) in try system.restore(store) }
  }

  /// Waits for all writes, because the kernel still uses their pages.
  deinit {
    while writesInFlight > 0 { writesInFlight -= ring.wait(until: nil).count }
  }

  private static func open(_ file: borrowing OpenFile, _ identity: StoreIdentity) throws(BenchError) -> Store {
    let superblocks = AlignedBuffer(count: 2 * Store.pageBytes)
    let size = try BenchError.system { () throws(SystemError) in
      _ = try file.file.read(into: superblocks.bytes, at: 0)
      return try file.file.size()
    }
    do throws(StoreError) {
      return try Store(
        superblocks: UnsafeRawBufferPointer(rebasing: superblocks.readOnly[..<Store.pageBytes]),
        UnsafeRawBufferPointer(rebasing: superblocks.readOnly[Store.pageBytes...]), fileBytes: size,
        identity: identity, limits: StoreLimits(framesMax: framesMax, pagesMax: 64 << 20))
    } catch { throw .failed("the page file cannot be opened: \(error)") }
  }

  /// Returns the key of one of `count` stored rows: 16 hex digits that increase with `number` and span the key space.
  static func key(_ number: Int, of count: Int) -> [UInt8] {
    let value = UInt64(number) * (UInt64.max / UInt64(count))
    return (0..<16).map { digits[Int(value >> UInt64(60 - 4 * $0) & 15)] }
  }

  /// Creates the table, inserts `count` rows and checkpoints them. Returns the checkpoint's applied index.
  func fill(_ count: Int, _ commands: RowCommands, _ initialVoters: Configuration) throws(BenchError) -> LogIndex {
    try apply(commands.createTable(initialVoter), LogIndex(1), system)
    try preparing { () throws(PrepareFailure) in try store.prepareShard(machine.shard) }
    store.createShard(machine.shard)
    store.endWrite()
    for number in 0..<count {
      let command = try Self.key(number, of: count).withBytes { key throws(BenchError) in try commands.put(key) }
      try apply(command, LogIndex(UInt64(number) + 1), machine)
      if store.statistics.dirtyPages > Self.framesMax / 4 { try checkpoint() }
    }
    let last = LogIndex(UInt64(count))
    try record(LogIndex(1), system, initialVoters)
    try record(last, machine, initialVoters)
    try checkpoint()
    return last
  }

  private func record(_ applied: LogIndex, _ machine: ShardMachine, _ initialVoters: Configuration)
    throws(BenchError)
  {
    let record = ReplicaRecord(
      appliedIndex: applied, appliedTerm: applied == .zero ? .zero : LogDriver.term,
      latestVersion: Self.version(applied), totals: machine.totals, configurationIndex: .zero,
      configuration: initialVoters,
      hardState: HardState(term: LogDriver.term))
    try preparing { () throws(PrepareFailure) in try store.prepareShard(machine.shard) }
    store.setMetadata(machine.shard, record.encoded())
    store.endWrite()
  }

  private static func version(_ index: LogIndex) -> Timestamp { Timestamp(index.rawValue << 20) }

  private func apply(_ command: [UInt8], _ index: LogIndex, _ machine: ShardMachine) throws(BenchError) {
    try command.withBytes { bytes throws(BenchError) in
      try preparing { () throws(PrepareFailure) in
        _ = try machine.apply(bytes, version: Self.version(index), store: store)
      }
    }
  }

  // MARK: - Pages

  private func preparing(_ body: () throws(PrepareFailure) -> Void) throws(BenchError) {
    while true {
      do throws(PrepareFailure) { return try body() } catch {
        guard case .missing(let missing) = error else { throw .failed("the store is full: \(error)") }
        try load(missing)
      }
    }
  }

  private func loading(_ body: () throws(PageMissing) -> Void) throws(BenchError) {
    while true {
      do throws(PageMissing) { return try body() } catch { try load(error) }
    }
  }

  private func load(_ missing: PageMissing) throws(BenchError) {
    let request = store.pageRead(for: missing)
    _ = try BenchError.system { () throws(SystemError) in
      try file.file.read(into: buffer.bytes, at: request.fileOffset)
    }
    do throws(PageDamage) { try store.pageLoaded(request, buffer.readOnly) } catch {
      throw .failed("a page that was just written is damaged: \(error)")
    }
  }

  // MARK: - Checkpoints

  private func checkpoint() throws(BenchError) {
    isCheckpointing = true
    store.beginCheckpoint(into: &pendingEffects)
    while isCheckpointing {
      let taken = pendingEffects
      pendingEffects.removeAll(keepingCapacity: true)
      for request in taken { try perform(request) }
      if pendingEffects.isEmpty, isCheckpointing { try takeWrites() }
    }
  }

  private func perform(_ request: CheckpointEffect) throws(BenchError) {
    switch request {
    case .grow(let bytes):
      try BenchError.system { () throws(SystemError) in try file.file.preallocate(bytes) }
      store.step(.grown, into: &pendingEffects)
    case .writePage(let page, let offset):
      writesInFlight += 1
      ring.write(file.file.descriptor, store.bytes(of: page), at: offset, token: UInt64(page.rawValue))
    case .sync:
      try BenchError.system { () throws(SystemError) in try file.file.synchronize() }
      store.step(.synced, into: &pendingEffects)
    case .awaitLog: store.step(.logDurable, into: &pendingEffects)
    case .writeSuperblock(let page, let offset):
      try BenchError.system { () throws(SystemError) in
        try file.file.write(store.bytes(of: page), at: offset)
        try file.file.synchronize()
      }
      store.step(.superblockWritten, into: &pendingEffects)
    case .finished: isCheckpointing = false
    case .shrink, .awaitDiskSpace, .failed: throw .failed("not enough disk space for the rows: \(request)")
    }
  }

  private func takeWrites() throws(BenchError) {
    let completions = ring.wait(until: nil)
    writesInFlight -= completions.count
    for completion in completions {
      guard completion.result == Int32(Store.pageBytes) else {
        throw .failed("a page cannot be written: \(systemText(completion.code))")
      }
      store.step(.written(PageID(UInt32(completion.token))), into: &pendingEffects)
    }
  }
}
