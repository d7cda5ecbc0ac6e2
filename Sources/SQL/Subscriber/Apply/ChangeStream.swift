import FSEncoding
import FSPGClient
import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLTypes

/// Reads the replication stream, decides where local transactions end, and acknowledges them.
///
/// A local transaction ends between two of the source's, as soon as no more input has arrived or it has grown large. A quiet source
/// thus gets a commit for each transaction, and a backlog gets one for thousands of rows.
final class ChangeStream {
  private let target: TargetSession
  private let job: SubscriptionJob
  private let service: SubscriptionService
  private let source: SourceServer
  private let isolatedThrough: UInt64
  private let failedLSN: UInt64?
  private lazy var applier = ChangeApplier(target) { [unowned self] in try self.acknowledgeIfDue() }
  /// Never iterated.
  private var relations: [UInt32: SourceRelation] = [:]

  /// The commit LSNs of the transactions that have begun, and are not committed here.
  private(set) var uncommitted: ClosedRange<UInt64>?
  /// The commit LSN of the transaction whose changes are arriving, and whether SKIP has named it.
  private var current: (lsn: UInt64, isSkipped: Bool)?
  /// The position after the last complete transaction or keepalive.
  private var reached: SubscriptionPosition
  /// What has arrived since the last commit.
  private var group = (transactions: 0, messages: 0, bytes: 0)
  private var progress: SubscriptionProgress
  private var lastCommitTime: Int64 = 0
  private var acknowledgedAt = Instant.zero
  private var keepaliveStoredAt = Instant.zero
  private var silentSince: Instant?

  private static let groupMessagesMax = 12_000
  private static let groupBytesMax = 4 << 20
  /// Limits the commits that the source's other databases and tables cause.
  private static let keepaliveStoreInterval = Nanoseconds.milliseconds(100)
  private static let acknowledgementInterval = Nanoseconds.seconds(1)
  private static let replyRequestDelay = Nanoseconds.seconds(10)
  private static let silenceMax = Nanoseconds.seconds(60)

  private var now: Instant { target.state.node.host.now }
  private var clockTime: Int64 { target.state.statement.clockTime }

  init(
    into target: TargetSession, isolatedThrough: UInt64, failedLSN: UInt64?, _ job: SubscriptionJob,
    _ service: SubscriptionService
  ) throws {
    self.target = target
    self.isolatedThrough = isolatedThrough
    self.failedLSN = failedLSN
    self.job = job
    self.service = service
    source = try SourceServer(target.definition, service, target.state.node)
    // The first copy may have taken hours.
    try source.verifyPosition(of: target)
    reached = target.position
    progress = job.progress
    progress.isStreaming = true
  }

  /// Ends only with an error.
  func run() throws {
    // PostgreSQL 18 would skip the changes.
    for name in try source.missingPublications() {
      throw SQLError(
        .undefinedObject, "publication \"\(name)\" does not exist at the source",
        hint: "Remove it with ALTER SUBSCRIPTION … DROP PUBLICATION or SET PUBLICATION.")
    }
    try source.startReplication(at: reached.lsn)
    while true {
      switch try source.connection.takeCopyData() {
      case .data(let message): try handle(message)
      case .pending: try waitForInput()
      case .end: throw PGError(code: SQLState.connectionFailure.code, "the source has ended the stream")
      }
    }
  }

  private func waitForInput() throws {
    if silentSince == nil {
      silentSince = now
      progress.receivedAt = clockTime
    }
    try acknowledgeIfDue()
    guard current != nil || uncommitted == nil else {
      if try !source.connection.receive(waitingMilliseconds: 0) { try commit() }
      return
    }
    if current == nil, reached.lsn > target.position.lsn, now - keepaliveStoredAt >= Self.keepaliveStoreInterval {
      keepaliveStoredAt = now
      try commit()
    }
    if try source.connection.receive(waitingMilliseconds: reached.lsn > target.position.lsn ? 10 : 100) {
      silentSince = nil
    } else if silence >= Self.silenceMax {
      throw PGError(code: SQLState.connectionFailure.code, "the source has not replied for a minute")
    } else if current == nil {
      noteRecovery()
      job.progress = progress
    }
  }

  /// Clears the last attempt's error once its transaction is applied. The source is also silent while it decodes that transaction.
  private func noteRecovery() {
    if let failedLSN, target.position.lsn <= failedLSN { return }
    progress.failure = nil
    progress.lagMilliseconds = 0
  }

  private var silence: Nanoseconds { silentSince.map { now - $0 } ?? .zero }

  // MARK: - Messages

  private func handle(_ message: UnsafeRawBufferPointer) throws {
    var reader = SourceReader(message)
    let kind = try reader.letter()
    let lsn: UInt64 = try reader.integer()
    if kind == "w" { try reader.skip(8) }
    progress.sentAt = Self.plausible(try reader.integer())
    progress.receivedLSN = max(progress.receivedLSN ?? 0, lsn)
    silentSince = nil
    switch kind {
    case "w":
      group.messages += 1
      group.bytes += message.count
      try handleOutput(&reader)
    case "k":
      if current == nil { advance(to: lsn) }
      // A source that is stopping asks again at once until it gets this LSN, so the stream is never idle.
      guard try reader.letter() != "\0" else { return }
      if current == nil, reached.lsn > target.position.lsn { try commit() } else { try acknowledge() }
    default: throw SQLError.malformedMessage
    }
  }

  private func handleOutput(_ reader: inout SourceReader) throws {
    let kind = try reader.letter()
    switch kind {
    case "B":
      let lsn: UInt64 = try reader.integer()
      guard current == nil, lsn >= reached.lsn else { throw SQLError.malformedMessage }
      current = (lsn, lsn == target.definition.skipLSN)
      uncommitted = (uncommitted?.lowerBound ?? lsn)...lsn
    case "C": try handleCommit(&reader)
    case "R":
      // The queue may reorder the changes of different relations, and these may be two versions of one table.
      try applier.flush()
      let relation = try SourceRelation(&reader)
      relations[relation.id] = relation
    case "I", "U", "D":
      guard let current, let relation = relations[try reader.integer()] else { throw SQLError.malformedMessage }
      if !current.isSkipped { try applier.add(SourceChange(kind, of: relation, commitLSN: current.lsn, &reader)) }
    case "T": try handleTruncate(&reader)
    // Values are read as the local column's type, so types and origins do not matter.
    case "Y", "O": break
    default: throw SQLError.malformedMessage
    }
  }

  private func handleTruncate(_ reader: inout SourceReader) throws {
    let count: UInt32 = try reader.integer()
    let flags: UInt8 = try reader.integer()
    var tables: [SourceRelation] = []
    for _ in 0..<count {
      guard let relation = relations[try reader.integer()] else { throw SQLError.malformedMessage }
      tables.append(relation)
    }
    guard let current else { throw SQLError.malformedMessage }
    if !current.isSkipped { try applier.truncate(tables, restartsIdentity: flags & 2 != 0, commitLSN: current.lsn) }
  }

  private func handleCommit(_ reader: inout SourceReader) throws {
    try reader.skip(1)
    let lsn: UInt64 = try reader.integer()
    let end: UInt64 = try reader.integer()
    guard lsn == current?.lsn, end > lsn else { throw SQLError.malformedMessage }
    lastCommitTime = Self.plausible(try reader.integer())
    current = nil
    group.transactions += 1
    advance(to: end)
    if let skip = target.definition.skipLSN, skip <= lsn { target.clearSkip() }
    if lsn <= isolatedThrough || group.messages >= Self.groupMessagesMax || group.bytes >= Self.groupBytesMax {
      try commit()
    }
  }

  private func advance(to lsn: UInt64) {
    guard lsn > reached.lsn else { return }
    reached.lsn = lsn
    reached.time = progress.sentAt
  }

  /// Keeps a time within the range of `timestamptz`.
  private static func plausible(_ time: Int64) -> Int64 { min(max(time, 0), 1 << 57) }

  // MARK: - Commits

  private func commit() throws {
    precondition(current == nil, "a commit contains whole source transactions")
    try applier.flush()
    try target.commit(reached)
    noteRecovery()
    if case let count = UInt64(group.transactions), count > 0 {
      progress.lagMilliseconds = UInt64(clamping: (clockTime - lastCommitTime) / 1_000)
      service.totals.withLock { totals in
        totals.transactions += count
        totals.commits += 1
      }
    }
    uncommitted = nil
    group = (0, 0, 0)
    silentSince = now
    try acknowledge()
  }

  private func acknowledgeIfDue() throws {
    if now - acknowledgedAt >= Self.acknowledgementInterval { try acknowledge() }
  }

  /// Reports the stored LSN as written, flushed and applied.
  private func acknowledge() throws {
    var message = [UInt8(ascii: "r")]
    for _ in 0..<3 { message.appendBigEndian(target.position.lsn) }
    message.appendBigEndian(clockTime)
    message.append(silence >= Self.replyRequestDelay ? 1 : 0)
    job.progress = progress
    acknowledgedAt = now
    try source.connection.sendCopyData(message)
  }
}
