import FSPrimitives
import FSRaft

// Layout (Docs/Formats.md, "Peer messages"): kind u8, length u32, body. Inside bodies: varints for numbers that are
// usually small, fixed width for times and hashes, a varint length before every byte string.

private enum Kind: UInt8 {
  case raft = 1
  case forward, forwardReply, statusRequest, statusReply, snapshot, stateHash, checkpointing, alive, admission, recovery
  case report
}

extension ForwardOutcome {
  func encode(into writer: inout ByteWriter) {
    switch self {
    case .answered(let reply):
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
    case 1: self = .answered(try Reply(from: &reader))
    case 2:
      let node = try reader.readVarint()
      guard node <= UInt64(UInt32.max) else { throw .invalid("a node id over 32 bits") }
      self = .notLeader(node == 0 ? nil : NodeID(UInt32(node)))
    default: throw .invalid("an unknown outcome")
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
    case .alive: break
    case .report(let report): report.encode(into: &writer)
    case .recovery(let survivors): writer.writeSized(survivors.encoded())
    case .admission(let message): message.encode(into: &writer)
    }
  }

  private var kind: Kind {
    switch self {
    case .raft: .raft
    case .forward: .forward
    case .forwardReply: .forwardReply
    case .statusRequest: .statusRequest
    case .statusReply: .statusReply
    case .snapshot: .snapshot
    case .stateHash: .stateHash
    case .checkpointing: .checkpointing
    case .alive: .alive
    case .report: .report
    case .recovery: .recovery
    case .admission: .admission
    }
  }

  /// A node that failed says what it is, and nothing else.
  var isSignOfLife: Bool {
    switch self {
    case .statusReply, .admission: false
    default: true
    }
  }

  /// Taking it again does no harm. An answer is to one forward, and the same request may be forwarded again since.
  var mayRepeat: Bool {
    switch self {
    case .forward, .forwardReply: false
    default: true
    }
  }

  /// All messages of a payload behind its envelope. Kinds that this version does not know are skipped.
  package static func decodeAll(_ payload: [UInt8], from start: Int = 0) throws(DecodeError) -> [PeerMessage] {
    guard start <= payload.count else { throw .truncated }
    return try payload.withBytes { raw throws(DecodeError) in
      var reader = ByteReader(raw, offset: start)
      var messages: [PeerMessage] = []
      // Answers of Raft take about 50 bytes, and come by the dozen.
      messages.reserveCapacity(min(reader.remaining / 40, 64))
      while !reader.isAtEnd {
        let kind = Kind(rawValue: try reader.read())
        let length: UInt32 = try reader.read()
        var body = ByteReader(try reader.readBytes(Int(length)))
        guard let kind else { continue }
        messages.append(try decodeBody(kind, &body))
        if !body.isAtEnd { throw .invalid("a peer message with bytes behind its end") }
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
    case .alive: return .alive
    case .report: return .report(try NodeReport(from: &body))
    case .recovery:
      return .recovery(survivors: try Configuration(decoding: body.readOwned(limit: Configuration.encodedBytesMax)))
    case .admission: return .admission(try AdmissionMessage(from: &body))
    }
  }
}

extension ByteWriter {
  /// Kind and length, and what `body` writes.
  @inline(__always) fileprivate mutating func write(_ kind: Kind, _ body: (inout ByteWriter) -> Void) {
    let lengthAt = count + 1
    writeFields(bytesMax: 5) {
      $0.write(kind.rawValue)
      $0.write(UInt32(0))
    }
    body(&self)
    patch(UInt32(count - lengthAt - 4), at: lengthAt)
  }

  /// As `PeerMessage.raft` is encoded.
  mutating func write(_ message: borrowing RaftMessage) { write(.raft) { message.encode(into: &$0) } }
}
