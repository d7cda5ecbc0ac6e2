import FSEncoding
import FSPrimitives
import FSSQLSession
import FSSQLTypes

/// Streams one slot to its consumer, from START_REPLICATION until the consumer's CopyDone.
///
///     SlotReader ─► OutputPlugin ─► XLogData, keepalives ─► consumer
///          ▲─────────────────────── status updates ◄───────────┘
///
/// Invariant: no LSN on the wire exceeds the commit LSN of a transaction that has not been sent completely. A consumer reports any
/// LSN that it has seen as flushed, and would never get that transaction again. So a header has only its own message's LSN, and a
/// keepalive has the reader's position and is sent only between two events.
final class ChangeSender {
  private let reader: SlotReader
  private let plugin: any OutputPlugin
  private let client: any ReplicationClient
  private let activity: SessionActivity
  private let session: SessionState
  /// Half of `wal_sender_timeout`. A consumer that is silent for this long is asked for a reply, and then has as long again. So a
  /// stall of the reader, as during an election, never counts against the consumer.
  private let silenceMax: Nanoseconds?
  /// Pays for the queue.
  private let memory: MemoryReservation

  private var status = SenderStatus()
  private var queuedBytes = 0
  private var heardAt: Instant
  private var keepaliveAt: Instant
  private var polledAt: Instant
  /// Whether the consumer waits for a keepalive.
  private var owesReply = true
  /// Set from a request for a status update until the consumer's next message.
  private var replyDeadline: Instant?
  /// The highest LSN that the consumer has both received and reported as flushed.
  private var confirmed = LogSequenceNumber.zero
  private var isDone = false

  private static let queueBytesMax = 32 << 10
  private static let statusUpdateBytes = 34
  private static var pollInterval: Nanoseconds { .milliseconds(50) }
  private static var keepaliveInterval: Nanoseconds { .seconds(10) }

  init(
    _ reader: SlotReader, _ plugin: any OutputPlugin, to client: any ReplicationClient, activity: SessionActivity,
    _ session: SessionState
  ) {
    self.reader = reader
    self.plugin = plugin
    self.client = client
    self.activity = activity
    self.session = session
    silenceMax = session.settings.current.senderTimeout.map { Nanoseconds($0.rawValue / 2) }
    memory = MemoryReservation(session.memory)
    heardAt = session.node.host.now
    keepaliveAt = heardAt
    polledAt = heardAt
  }

  private var now: Instant { session.node.host.now }

  func run() throws {
    defer { activity.state.withLock { $0.sender = SenderStatus() } }
    status.phase = .catchup
    client.beginStream()
    try exchangeStatus()
    while !isDone {
      let event = try reader.next()
      if let event { try send(event) } else if reader.hasCaughtUp { status.phase = .streaming }
      // Formatting a value can begin a transaction, whose snapshot must not stay.
      if let transaction = session.currentTransaction { session.end(transaction) }
      session.timer.stop()
      if event == nil || now - polledAt >= Self.pollInterval { try exchangeStatus() }
    }
    try client.endCopyOutput()
  }

  private func send(_ event: DecodedEvent) throws {
    try reader.encode(event, with: plugin) { lsn, message in
      // Consumers that resume by the LSN of a row would skip the row after a description with the same LSN.
      let position: UInt64 = plugin.isDescription(message) ? 0 : lsn.position
      queuedBytes = client.enqueue(header: header("w", [position, position]), payload: message)
      status.sent = max(status.sent, lsn)
    }
    // The reader may wait after a commit.
    if event.endsCommit { return try flush() }
    if queuedBytes >= Self.queueBytesMax { try flush() }
  }

  private func header(_ type: Unicode.Scalar, _ positions: [UInt64]) -> [UInt8] {
    var out: [UInt8] = []
    out.reserveCapacity(32)
    out.append(UInt8(ascii: type))
    for position in positions { out.appendBigEndian(position) }
    out.appendBigEndian(session.node.host.wallTime - Microseconds.unixEpoch)
    return out
  }

  /// Waits for as long as a slow consumer keeps reporting.
  private func flush() throws {
    guard queuedBytes > 0 else { return }
    try memory.add(queuedBytes)
    defer { memory.releaseAll() }
    while !isDone, try !client.flushStream(until: now + Self.pollInterval) { try poll() }
    queuedBytes = 0
  }

  // MARK: - Keepalives and status updates

  private func exchangeStatus() throws {
    try poll()
    if owesReply || reader.position > status.sent || now - keepaliveAt >= Self.keepaliveInterval {
      enqueueKeepalive(requestsReply: false)
    }
    try flush()
    for warning in exchange(&session.notices.pending, with: []) { try client.notify(warning) }
  }

  private func enqueueKeepalive(requestsReply: Bool) {
    queuedBytes = client.enqueue(header: header("k", [reader.position.position]), payload: [requestsReply ? 1 : 0])
    status.sent = max(status.sent, reader.position)
    keepaliveAt = now
    owesReply = false
  }

  /// Reads the consumer's messages. Throws if the stream has to end.
  private func poll() throws {
    polledAt = now
    while !isDone, now - polledAt < Self.pollInterval, try client.pollStream() {
      if let message = try client.receiveCopyData() { try handle(message) } else { isDone = true }
      heardAt = now
      replyDeadline = nil
    }
    try reader.confirm(confirmed)
    activity.state.withLock { $0.sender = status }
    try session.checkInterrupt()
    try session.access.requireReplication()
    if let silenceMax, replyDeadline == nil, now - heardAt >= silenceMax {
      enqueueKeepalive(requestsReply: true)
      replyDeadline = now + silenceMax
    }
    guard let replyDeadline, polledAt > replyDeadline else { return }
    throw SQLError(.connectionFailure, "terminating connection because the consumer was silent for wal_sender_timeout")
      .with(severity: .fatal)
  }

  private func handle(_ message: UnsafeRawBufferPointer) throws {
    // The feedback of a hot standby concerns physical replication.
    if message.first == UInt8(ascii: "h") { return }
    guard message.count >= Self.statusUpdateBytes, message[0] == UInt8(ascii: "r") else {
      throw SQLError(.protocolViolation, "invalid message from the consumer of a slot").with(severity: .fatal)
    }
    status.written = LogSequenceNumber(position: message.bigEndian(1, as: UInt64.self))
    status.flushed = LogSequenceNumber(position: message.bigEndian(9, as: UInt64.self))
    status.applied = LogSequenceNumber(position: message.bigEndian(17, as: UInt64.self))
    // An acknowledgement of more than was sent would skip transactions.
    confirmed = max(confirmed, min(status.flushed, status.sent))
    status.replyTime = session.node.host.wallTime
    if message[Self.statusUpdateBytes - 1] != 0 { owesReply = true }
  }
}
