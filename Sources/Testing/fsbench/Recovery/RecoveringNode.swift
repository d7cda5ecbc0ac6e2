import FSAPI
import FSJournal
import FSNode
import FSPrimitives
import FSRing
import FSServer
import FSStore
import FSTables

/// A node that starts from the data of a killed node. It runs the steps of `Boot` before listening and then the server
/// loop, on real files but without peers or clients. Checkpoints are not carried out (the page file only grows), so the
/// next start finds the same data.
final class RecoveringNode {
  /// The number of turns without progress after which recovery counts as stalled.
  private static let idleTurnsMax = 10_000

  private enum Operation {
    case logWrite(WriteID, Int)
    case logRead(ReadID, IOMemory)
    case pageRead(PageRead, IOMemory)
  }

  private let killed: KilledNode
  private let logPath: String
  private let lock: AcquiredDirectory
  private let ring: Ring
  private let pages: OpenFile
  private let node: Node
  /// Whether to advance the clock instead of sleeping, which excludes the election timeout from the measurement.
  private let skipsWaits: Bool
  private var skipped = Nanoseconds.zero
  private var now: Instant
  private var effects = NodeEffects()
  private var events: [NodeEvent] = []
  private var segments: [UInt32: OpenFile] = [:]
  private var inFlight: [UInt64: Operation] = [:]
  private var lastToken: UInt64 = 0
  private var receivedReplies: [Reply] = []

  /// Finds the end of the log, reads the whole log and creates the node.
  init(_ killed: KilledNode, skipsWaits: Bool) throws(BenchError) {
    self.killed = killed
    self.skipsWaits = skipsWaits
    now = bootTime()
    let taken = try AcquiredDirectory(path: killed.path)
    lock = taken
    logPath = taken.files.logPath
    ring = try BenchError.ring(entries: 256)
    pages = try OpenFile(killed.path + "/lane-0/pages", [.read, .write, .direct])
    var settings = NodeSettings(
      clusterName: "fsbench", clusterID: KilledNode.clusterID, node: KilledNode.node,
      addresses: [(KilledNode.node, "127.0.0.1:1")], version: Boot.version, seed: 1)
    settings.supportedVersions = .readable
    // The benchmark measures the log as it was left. Compaction would checkpoint it and delete segments.
    settings.limits.compaction.interval = .seconds(365 * 86400)
    do throws(OpenError) {
      node = try Node.open(
        settings, identity: taken.identity, start: taken.start, files: taken.files,
        storeLimits: RecoveringNode.limits(killed), journalSettings: killed.journalSettings, now: now)
    } catch { throw .failed("\(taken.files.startupError(error))") }
    try taken.count(found: node.durableSequence)
    taken.files.clean()
    taken.files.endRecovery()
  }

  /// Whether the first block of this start has been submitted. A server prepares later segments in the background; here
  /// they are prepared when the node is idle.
  private var hasStarted = false
  private var unmade: [SegmentPreparation] = []

  /// Waits for all operations, because the kernel still uses their buffers.
  deinit {
    while !inFlight.isEmpty {
      for completion in ring.wait(until: nil) { inFlight[completion.token] = nil }
    }
  }

  /// Sizes the store so that no checkpoint starts, which happens when three eighths of the frames are dirty. Half-full
  /// pages take twice the size of the log, and in a large store each logged row may dirty a different page.
  private static func limits(_ killed: KilledNode) -> StoreLimits {
    let frames = max(Int(killed.logBytes) / Store.pageBytes * 8, min(killed.storedRows, killed.rows * 4)) + 8192
    var limits = StoreLimits(framesMax: frames, pagesMax: 64 << 20)
    let memory = ResidentMemory(
      byteCount: (frames + StoreLimits.framesBeyondMax) * Store.pageBytes + killed.journalSettings.blockMemoryBytes)
    limits.memory = memory.forPages
    return limits
  }

  /// The memory used by pages.
  var pageBytes: Int { node.storeStatistics.frameBytes }

  /// Runs until the log has recorded this start, which is when a server would begin listening.
  func begin() throws(BenchError) {
    try turns { node.isOpen && events.isEmpty }
    if let start = node.openedStart { try lock.noteOpened(start) }
  }

  /// The replica of the table's shard.
  private var rows: ReplicaView? { node.view(of: LogDriver.shard) }
  private var applied: LogIndex { rows?.appliedIndex ?? .zero }

  /// Runs until all logged entries are applied.
  func apply() throws(BenchError) {
    try turns { applied >= killed.lastIndex }
    let (found, logged) = (rows?.totals.rows ?? 0, UInt64(killed.rows + killed.storedRows))
    guard found == logged else { throw .failed("\(found) rows were recovered, \(logged) were logged") }
  }

  /// Reads a checkpointed row and waits for the reply.
  func readStoredRow(_ number: Int) throws(BenchError) {
    let key = StoredRows.key(number, of: killed.storedRows)
    let request = Request(
      id: RequestID(1), deadline: now + .seconds(60),
      operation: .get(RowPath(table: RowCommands.table, key: key), columns: nil))
    step(.requested(request))
    try turns { !receivedReplies.isEmpty }
    let reply = receivedReplies.removeLast()
    let text = reply.problem?.detail ?? String(decoding: reply.body, as: UTF8.self)
    guard reply.problem == nil, text.contains(String(decoding: key, as: UTF8.self)) else {
      throw .failed("could not read a stored row: \(text)")
    }
  }

  // MARK: - Turns

  private func turns(until isDone: () -> Bool) throws(BenchError) {
    var (idle, before) = (0, applied)
    try work()
    while !isDone() {
      try wait()
      try work()
      (idle, before) = (applied > before ? 0 : idle + 1, applied)
      guard idle < RecoveringNode.idleTurnsMax else { throw .failed("recovery stalled at \(applied)") }
    }
  }

  /// Waits for a completion or the next deadline.
  private func wait() throws(BenchError) {
    let isIdle = inFlight.isEmpty && events.isEmpty && node.nextDeadline > now + .milliseconds(5)
    if isIdle, let io = unmade.popLast() { return try make(io) }
    let deadline = events.isEmpty ? node.nextDeadline : .zero
    var rest = deadline - now
    if skipsWaits, inFlight.isEmpty, deadline < .never {
      skipped = skipped + rest
      rest = .zero
    }
    let completions = ring.wait(until: deadline < .never ? ring.now() + rest : .never)
    now = ring.now() + skipped
    for completion in completions { try take(completion) }
  }

  private func work() throws(BenchError) {
    if now >= node.nextDeadline { step(.tick) }
    let taken = events
    events.removeAll(keepingCapacity: true)
    for event in taken { step(event) }
    step(.turnEnded)
    try perform()
  }

  private func step(_ event: NodeEvent) { node.step(event, at: now, into: &effects) }

  private func perform() throws(BenchError) {
    var pendingEffects = NodeEffects()
    swap(&pendingEffects, &effects)
    if let failure = pendingEffects.failed { throw .failed(failure.text) }
    for io in pendingEffects.journal { try perform(io) }
    for io in pendingEffects.checkpoint { try perform(io) }
    for io in pendingEffects.pageReads {
      let memory = IOMemory(io.count)
      let token = begin(.pageRead(io, memory))
      ring.read(pages.file.descriptor, into: memory.buffer.bytes, at: io.fileOffset, token: token)
    }
    receivedReplies += pendingEffects.replies.map(\.reply)
  }

  private func perform(_ effect: CheckpointEffect) throws(BenchError) {
    switch effect {
    case .grow(let bytes):
      try BenchError.system { () throws(SystemError) in try pages.file.preallocate(bytes) }
      events.append(.checkpoint(.grown))
    case .shrink: events.append(.checkpoint(.shrunk))
    case .writePage, .sync, .awaitLog, .writeSuperblock, .awaitDiskSpace, .finished, .failed: break
    }
  }

  private func perform(_ effect: JournalEffect) throws(BenchError) {
    switch effect {
    case .write(let io):
      hasStarted = true
      let descriptor = try descriptor(io.file)
      let token = begin(.logWrite(io.id, io.count))
      ring.write(descriptor, node.bytes(of: io), at: io.offset, token: token)
    case .read(let io):
      let memory = IOMemory(io.count)
      let descriptor = try descriptor(io.file)
      let token = begin(.logRead(io.id, memory))
      ring.read(descriptor, into: memory.buffer.bytes, at: io.offset, token: token)
    case .prepare(let io): if hasStarted { unmade.append(io) } else { try make(io) }
    case .remove, .persisted, .loaded, .loadFailed, .opened, .closed, .failed:
      preconditionFailure("no segment is freed, and the node consumes the journal's other effects")
    }
  }

  private func make(_ io: SegmentPreparation) throws(BenchError) {
    if io.isFresh {
      try BenchError.system { () throws(SystemError) in
        try LogDriver.makeSegment(path(io.file), bytes: io.bytes)
      }
    }
    events.append(.journal(.segmentReady(file: io.file)))
  }

  private func begin(_ operation: Operation) -> UInt64 {
    lastToken += 1
    inFlight[lastToken] = operation
    return lastToken
  }

  private func take(_ completion: Completion) throws(BenchError) {
    guard let operation = inFlight.removeValue(forKey: completion.token) else {
      preconditionFailure("an operation in flight completed")
    }
    switch operation {
    case .logWrite(let id, let count):
      try check(completion, count)
      step(.journal(.written(id)))
    case .logRead(let id, let memory):
      try check(completion, memory.buffer.bytes.count)
      node.logRead(id, bytes: memory.buffer.readOnly, at: now, into: &effects)
    case .pageRead(let io, let memory):
      try check(completion, memory.buffer.bytes.count)
      node.pageLoaded(io, bytes: memory.buffer.readOnly, at: now, into: &effects)
    }
  }

  private func check(_ completion: Completion, _ count: Int) throws(BenchError) {
    guard completion.result == Int32(count) else {
      throw .failed("\(killed.path): \(systemText(completion.code)) (\(completion.result) of \(count) bytes)")
    }
  }

  private func path(_ file: UInt32) -> String { "\(logPath)/\(LogFiles.name(of: file))" }

  private func descriptor(_ file: UInt32) throws(BenchError) -> Int32 {
    if let open = segments[file] { return open.file.descriptor }
    let open = try OpenFile(path(file), [.write, .direct, .durable])
    segments[file] = open
    return open.file.descriptor
  }
}

/// The buffer of a read, which lives as long as the read.
final class IOMemory {
  let buffer: AlignedBuffer
  init(_ count: Int) { buffer = AlignedBuffer(count: count) }
}
