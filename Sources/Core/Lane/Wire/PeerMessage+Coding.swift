import FSAPI
import FSEncoding
import FSPrimitives
import FSRaft

// Layout (Docs/Internals/Formats.md, "Peer messages"): kind u8, length u32, body. Inside bodies: varints for numbers that are
// usually small, fixed width for times and hashes, a varint length before every byte string.

private enum Kind: UInt8 {
  case raft = 1
  case forward, forwardReply, statusRequest, statusReply, snapshot, stateHash, checkpointing, alive, staleDisks,
    recovery
  case report, transactions
  case diagnosticRequest = 60
  case diagnosticReply
  case trace = 67
  case wallClock = 70
  case version = 73
  case changeReport, linkWork
  case forwardsPending = 80
  case forwardsMissing
  case relay = 90
  case storage = 94
}

extension ForwardOutcome {
  func encode(into writer: inout ByteWriter) {
    switch self {
    case .replied(let reply):
      writer.write(UInt8(1))
      reply.encode(into: &writer)
    case .notLeader(let leader):
      writer.write(UInt8(2))
      writer.writeVarint(UInt64(leader?.rawValue ?? 0))
    }
  }
  init(from reader: inout ByteReader) throws(DecodeError) {
    let kind: UInt8 = try reader.read()
    switch kind {
    case 1: self = .replied(try Reply(from: &reader))
    case 2:
      let node = try reader.readVarint()
      guard node <= UInt64(UInt32.max) else { throw .invalid("node ID exceeds 32 bits") }
      self = .notLeader(node == 0 ? nil : NodeID(UInt32(node)))
    default: throw .invalid("unknown outcome of a forwarded request")
    }
  }
}

extension PeerMessage {
  /// Appends this message to a payload.
  package func encode(into writer: inout ByteWriter) { writer.write(kind) { encodeBody(into: &$0) } }

  private func encodeBody(into writer: inout ByteWriter) {
    switch self {
    case .raft(let message): message.encode(into: &writer)
    case .forward(let shard, let id, let remaining, let responseBytesMax, let operation):
      writer.write(shard.rawValue)
      writer.write(id)
      writer.write(remaining.rawValue)
      writer.write(responseBytesMax)
      operation.encode(into: &writer)
    case .forwardReply(let id, let outcome):
      writer.write(id)
      outcome.encode(into: &writer)
    case .forwardsPending(let ids), .forwardsMissing(let ids): for id in ids { writer.write(id) }
    case .statusRequest(let id): writer.write(id)
    case .statusReply(let id, let status):
      writer.write(id)
      status.encode(into: &writer)
    case .snapshot(let shard, let message):
      writer.write(shard.rawValue)
      message.encode(into: &writer)
    case .stateHash(let shard, let state):
      writer.write(shard.rawValue)
      writer.write(state.index.rawValue)
      writer.write(state.hash)
    case .checkpointing(let time): writer.write(time.rawValue)
    case .relay(let message): message.encode(into: &writer)
    case .alive: break
    case .wallClock(let microseconds): writer.write(UInt64(clamping: microseconds))
    case .storage(let claim): claim.encode(into: &writer)
    case .version(let message): message.encode(into: &writer)
    case .changeReport(let message): message.encode(into: &writer)
    case .linkWork(let message): message.encode(into: &writer)
    case .report(let report): report.encode(into: &writer)
    case .transactions(let message): message.encode(into: &writer)
    case .trace(let message): message.encode(into: &writer)
    case .recovery(let survivors): writer.writeSized(survivors.encoded())
    case .staleDisks(let message): message.encode(into: &writer)
    case .diagnosticRequest(let id, let kind, let argument):
      writer.write(id)
      writer.write(kind.rawValue)
      writer.writeSized(argument)
    case .diagnosticReply(let id, let reply):
      writer.write(id)
      reply.encode(into: &writer)
    }
  }

  private var kind: Kind {
    switch self {
    case .raft: .raft
    case .forward: .forward
    case .forwardReply: .forwardReply
    case .forwardsPending: .forwardsPending
    case .forwardsMissing: .forwardsMissing
    case .statusRequest: .statusRequest
    case .statusReply: .statusReply
    case .snapshot: .snapshot
    case .stateHash: .stateHash
    case .checkpointing: .checkpointing
    case .relay: .relay
    case .alive: .alive
    case .wallClock: .wallClock
    case .version: .version
    case .storage: .storage
    case .changeReport: .changeReport
    case .linkWork: .linkWork
    case .report: .report
    case .transactions: .transactions
    case .trace: .trace
    case .recovery: .recovery
    case .staleDisks: .staleDisks
    case .diagnosticRequest: .diagnosticRequest
    case .diagnosticReply: .diagnosticReply
    }
  }

  package var isDiagnostic: Bool { kind == .diagnosticRequest || kind == .diagnosticReply }

  /// Whether the message shows that the sender is in service. A failed node still sends status and fencing messages.
  package var countsAsHeartbeat: Bool {
    switch self {
    case .statusReply, .staleDisks, .diagnosticRequest, .diagnosticReply: false
    default: true
    }
  }

  /// Whether handling a duplicate is harmless. A reply belongs to one forwarding attempt, and the same request may have
  /// been forwarded again since.
  package var isIdempotent: Bool {
    switch self {
    case .forward, .forwardReply, .forwardsMissing, .diagnosticRequest, .trace, .linkWork: false
    default: true
    }
  }

  /// Decodes the messages that follow a payload's envelope. Unknown kinds are skipped.
  package static func decodeAll(_ payload: [UInt8], from start: Int = 0) throws(DecodeError) -> [PeerMessage] {
    guard start <= payload.count else { throw .truncated }
    return try payload.withBytes { raw throws(DecodeError) in
      var reader = ByteReader(raw, offset: start)
      var messages: [PeerMessage] = []
      // Raft replies take about 50 bytes each and arrive by the dozen.
      messages.reserveCapacity(min(reader.remaining / 40, 64))
      while !reader.isAtEnd {
        let kind = Kind(rawValue: try reader.read())
        let length: UInt32 = try reader.read()
        var body = ByteReader(try reader.readBytes(Int(length)))
        guard let kind else { continue }
        messages.append(try decodeBody(kind, &body))
        if !body.isAtEnd { throw .invalid("trailing bytes after peer message") }
      }
      return messages
    }
  }

  private static func decodeBody(_ kind: Kind, _ body: inout ByteReader) throws(DecodeError) -> PeerMessage {
    switch kind {
    case .raft: return .raft(try RaftMessage(from: &body))
    case .forward:
      let shard = ShardID(try body.read())
      let id: UInt64 = try body.read()
      let remaining = Nanoseconds(try body.read())
      let responseBytesMax: UInt32 = try body.read()
      return .forward(
        shard, id: id, remaining: remaining, responseBytesMax: responseBytesMax, try Operation(from: &body))
    case .forwardReply:
      let id: UInt64 = try body.read()
      return .forwardReply(id: id, try ForwardOutcome(from: &body))
    case .forwardsPending, .forwardsMissing:
      var ids: [UInt64] = []
      while !body.isAtEnd { ids.append(try body.read(UInt64.self)) }
      return kind == .forwardsPending ? .forwardsPending(ids) : .forwardsMissing(ids)
    case .statusRequest: return .statusRequest(id: try body.read())
    case .statusReply:
      let id: UInt64 = try body.read()
      return .statusReply(id: id, try NodeStatus(from: &body))
    case .snapshot:
      let shard = ShardID(try body.read())
      return .snapshot(shard, try SnapshotMessage(from: &body))
    case .stateHash:
      let shard = ShardID(try body.read())
      return .stateHash(shard, StateHash(index: LogIndex(try body.read()), hash: try body.read()))
    case .checkpointing: return .checkpointing(Nanoseconds(try body.read()))
    case .relay: return .relay(try RelayMessage(from: &body))
    case .alive: return .alive
    case .wallClock:
      let microseconds: UInt64 = try body.read()
      guard microseconds < 1 << 60 else { throw .invalid("wall clock out of range") }
      return .wallClock(microseconds: Int64(microseconds))
    case .storage: return .storage(try StorageClaim(from: &body))
    case .version: return .version(try VersionMessage(from: &body))
    case .changeReport: return .changeReport(try ChangeReportMessage(from: &body))
    case .linkWork: return .linkWork(try LinkWorkMessage(from: &body))
    case .report: return .report(try NodeReport(from: &body))
    case .transactions: return .transactions(try TransactionMessage(from: &body))
    case .trace: return .trace(try TraceMessage(from: &body))
    case .recovery:
      return .recovery(survivors: try Configuration(decoding: body.readOwned(limit: Configuration.encodedBytesMax)))
    case .staleDisks: return .staleDisks(try StaleDiskMessage(from: &body))
    case .diagnosticRequest:
      return .diagnosticRequest(
        id: try body.read(), DiagnosticRequest.Kind(try body.read()),
        argument: try body.readOwned(limit: DiagnosticRequest.argumentBytesMax))
    case .diagnosticReply: return .diagnosticReply(id: try body.read(), try Reply(from: &body))
    }
  }
}

extension ByteWriter {
  /// Writes the kind, the length, and the bytes that `body` produces.
  @inline(__always) fileprivate mutating func write(_ kind: Kind, _ body: (inout ByteWriter) -> Void) {
    let lengthAt = count + 1
    writeFields(bytesMax: 5) {
      $0.write(kind.rawValue)
      $0.write(UInt32(0))
    }
    body(&self)
    patch(UInt32(count - lengthAt - 4), at: lengthAt)
  }

  /// Writes `message` in the encoding of `PeerMessage.raft`.
  mutating func write(_ message: borrowing RaftMessage) { write(.raft) { message.encode(into: &$0) } }
}
