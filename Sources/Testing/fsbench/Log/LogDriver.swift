import FSJournal
import FSPrimitives
import FSRaft
import FSRing
import FSSchema
import FSServer
import FSTables

/// Drives the real journal on real files through the ring, with a single Raft group that appends.
///
/// This is a reduced version of the server's driver, without requests. Segments are prepared synchronously, which
/// blocks the loop. Measure only after `warmUp`, when all segments are being reused.
final class LogDriver {
  static let shard = TableID.firstUserTable.shard
  static let term = Term(1)
  /// The number of entries between simulated checkpoints, which free segments.
  private static let checkpointEvery: UInt64 = 4096

  private let directory: String
  private let ring: Ring
  private var journal: Journal
  private var effects = JournalEffects()
  private var files: [UInt32: OpenFile] = [:]
  /// The length of each write in flight.
  private var lengths: [WriteID: Int32] = [:]
  private var isOpen = false
  private var released: UInt64 = 0
  private(set) var now: Instant
  /// The IDs of the last submitted and the last durable append. Each append holds the entry with the same number.
  private(set) var appended: PersistID = 0
  private(set) var persisted: PersistID = 0
  /// The number of segments created so far. It must not change during a measurement.
  private(set) var fresh = 0

  private let settings: JournalSettings

  /// Whether segments are freed. False if the log will be read back.
  private let frees: Bool
  /// The checkpointed index. The first entry follows it.
  private let after: LogIndex

  /// Six segments, of which one is the reserve.
  private static func settings(segmentBytes: UInt64) -> JournalSettings {
    var settings = JournalSettings()
    settings.segmentBytes = segmentBytes
    settings.logBytesMax = 6 * segmentBytes
    settings.reserveBytes = segmentBytes
    return settings
  }

  convenience init(directory: String, segmentBytes: UInt64) throws(BenchError) {
    try self.init(
      directory: directory, identity: JournalIdentity(directory: 1, lane: LaneID(0), boot: 1),
      settings: LogDriver.settings(segmentBytes: segmentBytes), frees: true)
  }

  init(
    directory: String, identity: JournalIdentity, settings: JournalSettings, frees: Bool, after: LogIndex = .zero
  ) throws(BenchError) {
    self.directory = directory
    self.settings = settings
    self.frees = frees
    self.after = after
    ring = try BenchError.ring(entries: 64)
    now = ring.now()
    do throws(JournalError) {
      let recovered = try recoverJournal(NoFiles(), identity: identity, checkpoints: [])
      let memory = ResidentMemory(byteCount: settings.blockMemoryBytes)
      journal = Journal(recovered: recovered, identity: identity, settings: settings, memory: memory.forPages)
    } catch { throw .failed("could not open the journal: \(error)") }
    while !isOpen { try turn() }
  }

  /// Refreshes `now`, which otherwise holds the time of the last turn. Call it before a measurement.
  func readClock() { now = ring.now() }

  var statistics: JournalStatistics { journal.statistics }
  var openedStart: OpenedStart? { journal.openedStart }

  /// A valid timestamp for the next entry, assuming that this leader is the only writer.
  var nextVersion: Timestamp { Timestamp((after + appended).next.rawValue << 20) }

  /// Submits one entry, which is written at the end of the turn.
  func append(_ payload: [UInt8], kind: EntryKind = .command) {
    appended += 1
    let entry = Entry(index: after + appended, term: LogDriver.term, kind: kind, payload: payload)
    let hardState = appended == 1 ? HardState(term: LogDriver.term) : nil
    journal.append(
      shard: LogDriver.shard, request: PersistRequest(id: appended, hardState: hardState, entries: [entry]))
  }

  /// Submits pending writes and, if `isWaiting`, waits for at least one to complete.
  func turn(isWaiting: Bool = true) throws(BenchError) {
    journal.flush(at: now, into: &effects)
    try perform()
    let completions = ring.wait(until: isWaiting ? nil : Instant.zero)
    now = ring.now()
    for completion in completions { try take(completion) }
    if frees { release() }
    // In a single-voter group, every persisted entry is committed.
    journal.noteCommitted(LogDriver.shard, after + persisted, LogDriver.term)
    try perform()
  }

  /// Writes until all segments are being reused, so that none is created later.
  func warmUp() throws(BenchError) {
    let payload = [UInt8](repeating: 7, count: 64 << 10)
    let target = settings.logBytesMax * 2
    while journal.statistics.bytesWritten < target {
      while appended - persisted < 16 { append(payload) }
      try turn()
    }
    while persisted < appended { try turn() }
  }

  // MARK: - Effects

  private func perform() throws(BenchError) {
    while !effects.list.isEmpty {
      let pendingEffects = effects.list
      effects.removeAll()
      for effect in pendingEffects { try perform(effect) }
      journal.flush(at: now, into: &effects)
    }
  }

  private func perform(_ effect: JournalEffect) throws(BenchError) {
    switch effect {
    case .write(let write): try submit(write)
    case .prepare(let work): try prepare(work)
    case .persisted(_, let id): persisted = id
    case .opened: isOpen = true
    case .failed(let fault): throw .failed("the log failed: \(fault)")
    case .remove, .read, .loaded, .loadFailed, .closed: preconditionFailure("nothing is read, removed or closed here")
    }
  }

  private func submit(_ write: JournalWrite) throws(BenchError) {
    guard let file = files[write.file] else { preconditionFailure("a segment is prepared before it is written") }
    ring.write(file.descriptor, journal.bytes(of: write), at: write.offset, token: write.id)
    lengths[write.id] = Int32(write.count)
  }

  private func take(_ completion: Completion) throws(BenchError) {
    guard completion.result == lengths.removeValue(forKey: completion.token) else {
      throw .failed("\(directory): \(systemText(completion.code)) (write)")
    }
    journal.step(.written(completion.token), at: now, into: &effects)
  }

  private func prepare(_ work: SegmentPreparation) throws(BenchError) {
    if work.isFresh {
      fresh += 1
      let path = "\(directory)/\(LogFiles.name(of: work.file))"
      try BenchError.system { () throws(SystemError) in try LogDriver.makeSegment(path, bytes: work.bytes) }
      files[work.file] = try OpenFile(path, [.write, .direct, .durable])
    }
    journal.step(.segmentReady(file: work.file), at: now, into: &effects)
  }

  /// Creates a preallocated, zero-filled segment, as the server does.
  static func makeSegment(_ path: String, bytes: UInt64) throws(SystemError) {
    let made = try File(path, [.write, .create, .truncate])
    try made.preallocate(bytes)
    try made.zeroFill(from: 0, count: bytes)
    try made.synchronize()
  }

  /// Frees segments by treating all durable entries as checkpointed and replicated to every voter.
  private func release() {
    guard persisted >= released + LogDriver.checkpointEvery || journal.freeBytes < 2 * settings.segmentBytes else {
      return
    }
    released = persisted
    let index = LogIndex(persisted)
    journal.step(.checkpointed(LogDriver.shard, index, nil), at: now, into: &effects)
    journal.step(.held(LogDriver.shard, index), at: now, into: &effects)
  }
}

/// The source of a new, empty journal.
private final class NoFiles: JournalSource {
  var files: [JournalFile] { [] }
  func read(file: UInt32, offset: UInt64, into target: UnsafeMutableRawBufferPointer) throws(JournalReadError) {
    preconditionFailure("there is no file to read")
  }
}
