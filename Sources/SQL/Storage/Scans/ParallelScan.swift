import FSAPI
import FSPrimitives
import FSSQLTypes
import FSTables
import Synchronization

/// Reads a long range of a local shard with several helpers, beside the session (Docs/Decisions/0099).
///
///     lane       copy 1   copy 2            copy 3   copy 4
///     worker A           decode 1 ────────►         decode 3 ────────►
///     worker B                    decode 2 ────────►         decode 4 ────────►
///     session                                       consume 1, 2
///
/// On the lane, a helper copies the next block of the range, and takes the next place in a queue. On a worker, it filters and decodes
/// the block, or aggregates it. The session consumes the queue in order, so it sees what a serial scan would have produced.
///
/// Only the lane touches the queue, so it needs no lock. A helper never waits: it ends when the queue is full, and the session starts
/// it again when it has emptied the queue. The scan ends at the first read that is declined, and leaves the rest to its caller.
package final class ParallelScan {
  /// What each helper does.
  package struct Job {
    package let columns: ScanColumns
    package let program: ScanProgram?
    package let timestamp: Timestamp
    package let slot: SessionRequest.Slot
    package let seed: UInt64

    package init(
      columns: ScanColumns, program: ScanProgram?, timestamp: Timestamp, slot: SessionRequest.Slot, seed: UInt64
    ) {
      self.columns = columns
      self.program = program
      self.timestamp = timestamp
      self.slot = slot
      self.seed = seed
    }
  }

  package enum Output {
    case rows(DecodedRows, in: [Vector])
    case aggregates(ScanResult)
    case failure(any Error)
  }

  package enum Step {
    case batch(Output)
    /// Nil if the whole range has been read.
    case ended(rest: KeyRange?)
  }

  private let lane: any SessionLane
  private let queue: OutputQueue
  private let helpers: [BlockHelper]
  private let laneHelpersMax: Int
  private let memory: MemoryReservation
  /// Pays for the blocks and their outputs, a full queue, and as much again that the session has taken from it.
  private let expectedBytes: Int
  /// What the session has taken from the queue, in reverse order.
  private var taken: [Output] = []
  private var rowsRead = 0
  /// Set once the queue is empty and no helper is running.
  private var ending: Step?

  private static let helpersMax = 16
  private static let blockBytes = 512 << 10
  /// Limits the output of a block with many null columns.
  private static let blockValuesMax = 64_000
  private static let lookupsMax = 400
  private static let queueBytes = (256 << 10)...(4 << 20)

  /// Returns nil if the settings allow no helper, or memory is scarce.
  package init?(_ job: Job, on range: KeyRange, _ lane: any SessionLane, _ environment: any StorageEnvironment) throws {
    let workers = environment.parallelWorkers
    let available = environment.freeMemoryBytes / 8
    let count = min(workers.perScan, workers.perLane, Self.helpersMax, available / (4 * Self.blockBytes))
    guard count > 0 else { return nil }
    let queueBytes = min(max(available / 4, Self.queueBytes.lowerBound), Self.queueBytes.upperBound)
    let limits = RowBlock.Limits(
      rows: min(lane.blockRows, Self.blockValuesMax / max(1, job.columns.vectorCount)),
      bytes: min(Self.blockBytes, job.program?.bytesPerRequest ?? .max), lookups: Self.lookupsMax)
    let queue = OutputQueue(range, bytesMax: queueBytes)
    self.lane = lane
    self.queue = queue
    laneHelpersMax = workers.perLane
    expectedBytes = 2 * count * Self.blockBytes + 2 * queueBytes
    memory = try MemoryReservation(environment.memory, bytes: expectedBytes)
    helpers = try (0..<count).map { _ in try BlockHelper(job, limits, queue) }
  }

  /// The helpers refer to nothing of the session, and end after their current blocks.
  deinit { queue.isAbandoned.store(true, ordering: .relaxed) }

  /// Throws 57014 or 57P01 if the statement has to stop, and 53200.
  package func next(_ environment: any StorageEnvironment) throws -> Step {
    while true {
      if let output = taken.popLast() { return .batch(output) }
      if let ending { return ending }
      try environment.checkInterrupt()
      var bytes = 0
      lane.visit { _ in bytes = collect() }
      try memory.resize(to: max(expectedBytes, 2 * bytes))
    }
  }

  /// Returns the number of rows that the helpers have read since the last call.
  package func takeRowsRead() -> Int { exchange(&rowsRead, with: 0) }

  /// Runs on the lane. Returns the size of what it has taken.
  private func collect() -> Int {
    startHelpers()
    lane.wait { [queue] in queue.isWorthTaking }
    let finished = queue.takeFinished()
    taken = finished.outputs.reversed()
    rowsRead += exchange(&queue.rowsRead, with: 0)
    startHelpers()
    if queue.runningHelpers == 0, queue.isEmpty { ending = .ended(rest: queue.rest) }
    return finished.bytes
  }

  private func startHelpers() {
    for helper in helpers where !helper.isRunning && queue.wantsBlock {
      guard lane.start(helper, helpersMax: laneHelpersMax) else { return }
      helper.isRunning = true
      queue.runningHelpers += 1
    }
  }
}

/// The outputs of a parallel scan's blocks, in scan order, and the part of the range that no helper has read. Apart from
/// `isAbandoned`, only the lane uses it.
private final class OutputQueue {
  /// The place of one block.
  final class Entry {
    /// Nil while the block is being processed.
    var outputs: [ParallelScan.Output]?
    var bytes = 0
  }

  let isAbandoned = Atomic(false)
  var rest: KeyRange?
  /// Those that the session has yet to count.
  var rowsRead = 0
  var isDeclined = false
  var runningHelpers = 0

  private var entries: [Entry] = []
  private let bytesMax: Int

  private static let entriesMax = 32

  init(_ range: KeyRange, bytesMax: Int) {
    rest = range
    self.bytesMax = bytesMax
  }

  var isEmpty: Bool { entries.isEmpty }

  var wantsBlock: Bool {
    rest != nil && !isDeclined && entries.count < Self.entriesMax && entries.reduce(0) { $0 + $1.bytes } < bytesMax
      && !isAbandoned.load(ordering: .relaxed)
  }

  private var finished: ArraySlice<Entry> { entries.prefix { $0.outputs != nil } }

  /// Whether the session should stop waiting. Waking it for every block would cost two changes of thread each time.
  var isWorthTaking: Bool {
    runningHelpers == 0 || finished.count >= Self.entriesMax / 2 || finished.reduce(0) { $0 + $1.bytes } >= bytesMax / 8
  }

  /// Frees the outputs, and lets no helper read another block.
  func abandon() {
    isAbandoned.store(true, ordering: .relaxed)
    entries = []
  }

  func addEntry() -> Entry {
    let entry = Entry()
    entries.append(entry)
    return entry
  }

  /// Removes the entries before the first block that is still being processed.
  func takeFinished() -> (outputs: [ParallelScan.Output], bytes: Int) {
    let taken = Array(finished)
    entries.removeFirst(taken.count)
    return (taken.flatMap { $0.outputs ?? [] }, taken.reduce(0) { $0 + $1.bytes })
  }
}

/// One helper of a parallel scan, with its own block and decoder.
private final class BlockHelper: ScanHelper {
  /// Only the lane uses it.
  var isRunning = false

  private let job: ParallelScan.Job
  private let limits: RowBlock.Limits
  private let queue: OutputQueue
  private let decoder: BlockDecoder
  /// The place of the current block, and what has been produced from the block.
  private var entry: OutputQueue.Entry?
  private var outputs: [ParallelScan.Output] = []
  private var outputBytes = 0

  init(_ job: ParallelScan.Job, _ limits: RowBlock.Limits, _ queue: OutputQueue) throws {
    self.job = job
    self.limits = limits
    self.queue = queue
    decoder = try BlockDecoder(job.columns)
    decoder.begin(usesKernels: true, program: job.program, seed: job.seed)
  }

  func read(from node: (any BlockReads)?) -> Bool {
    handIn()
    if queue.wantsBlock, let range = queue.rest, readBlock(of: range, from: node) {
      entry = queue.addEntry()
      queue.rowsRead += decoder.block.count
      return true
    }
    isRunning = false
    queue.runningHelpers -= 1
    return false
  }

  private func handIn() {
    guard let entry = entry.take() else { return }
    #if PLANTED_BUGS
      if PlantedBug.parallelScanLosesBlock.isPlanted, queue.isDeclined { outputs = [] }
    #endif
    entry.outputs = exchange(&outputs, with: [])
    entry.bytes = exchange(&outputBytes, with: 0)
  }

  /// Returns false if the read is declined.
  private func readBlock(of range: KeyRange, from node: (any BlockReads)?) -> Bool {
    decoder.beginBlock()
    decoder.block.begin(limits)
    decoder.block.reserveForLimits()
    switch node?.scan(range, at: job.timestamp, in: job.slot, into: decoder.block) ?? .declined {
    case .declined: queue.isDeclined = true
    case .complete: queue.rest = nil
    case .partial(let rest): queue.rest = rest
    }
    return !queue.isDeclined
  }

  var work: Int { decoder.work }

  func process() {
    TrapSite.scanHelper.reach()
    do {
      while decoder.hasRows { try job.program?.grouping == nil ? decodeRows() : aggregateRows() }
    } catch {
      outputs.append(.failure(error))
    }
  }

  /// The helper still counts as running, so the session cannot mistake the missing blocks for the end of the range.
  func abandon() -> Int {
    queue.abandon()
    return limits.bytes + outputBytes
  }

  private func decodeRows() throws {
    let vectors = (0..<job.columns.vectorCount).map { _ in Vector() }
    let decoded = try decoder.decodeRows(into: vectors)
    guard decoded.count > 0 else { return }
    outputs.append(.rows(decoded, in: vectors))
    outputBytes += vectors.reduce(0) { $0 + $1.byteCount }
  }

  private func aggregateRows() throws {
    let result = try decoder.aggregateRows()
    guard !result.isEmpty else { return }
    outputs.append(.aggregates(result))
    outputBytes += result.byteCount
  }
}
