import FSAPI
import FSEncoding
import FSPrimitives
import FSRaft

// The wire format of Raft messages. The Raft target itself does no encoding.

private enum BodyKind: UInt8 {
  case preVote = 1
  case preVoteReply, vote, voteReply, append, appendReply, timeoutNow, removed, wanted, found
}

extension RaftMessage {
  func encode(into writer: inout ByteWriter) {
    writer.writeFields(bytesMax: 4 * FieldWriter.varintBytesMax + 16) {
      $0.writeVarint(shard.rawValue)
      $0.write(from)
      $0.write(to)
      $0.writeVarint(term.rawValue)
    }
    switch body {
    case .append(let append):
      writer.write(BodyKind.append.rawValue)
      append.encode(into: &writer)
    case .appendReply(let reply):
      writer.write(BodyKind.appendReply.rawValue)
      reply.encode(into: &writer)
    default: encodeRare(into: &writer)
    }
  }

  @inline(never) private func encodeRare(into writer: inout ByteWriter) {
    switch body {
    case .preVote(let request): writer.write(request, as: .preVote)
    case .vote(let request): writer.write(request, as: .vote)
    case .preVoteReply(let granted):
      writer.write(BodyKind.preVoteReply.rawValue)
      writer.write(granted)
    case .voteReply(let granted):
      writer.write(BodyKind.voteReply.rawValue)
      writer.write(granted)
    case .timeoutNow(let target):
      writer.write(BodyKind.timeoutNow.rawValue)
      writer.write(target)
    case .removed(let index, let configuration):
      writer.write(BodyKind.removed.rawValue)
      writer.writeVarint(index.rawValue)
      writer.writeSized(configuration.encoded())
    case .wanted(let index, let position):
      writer.write(BodyKind.wanted.rawValue)
      writer.writeVarint(index.rawValue)
      writer.writeVarint(position.index.rawValue)
      writer.writeVarint(position.term.rawValue)
    case .found(let append, let position):
      writer.write(BodyKind.found.rawValue)
      writer.writeVarint(position.index.rawValue)
      writer.writeVarint(position.term.rawValue)
      append.encode(into: &writer)
    default: preconditionFailure("appends and their replies are encoded by the caller")
    }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    let shard = ShardID(try reader.readVarint())
    let from = try reader.readMember()
    let to = try reader.readMember()
    let term = try reader.readTerm()
    self.init(shard: shard, from: from, to: to, term: term, body: try RaftMessage.readBody(&reader))
  }

  private static func readBody(_ reader: inout ByteReader) throws(DecodeError) -> Body {
    guard let kind = BodyKind(rawValue: try reader.read()) else { throw .invalid("unknown Raft message") }
    switch kind {
    case .preVote: return .preVote(try VoteRequest(from: &reader))
    case .vote: return .vote(try VoteRequest(from: &reader))
    case .preVoteReply: return .preVoteReply(granted: try reader.readFlag())
    case .voteReply: return .voteReply(granted: try reader.readFlag())
    case .append: return .append(try Append(from: &reader))
    case .appendReply: return .appendReply(try AppendReply(from: &reader))
    case .timeoutNow: return .timeoutNow(target: try reader.readMember())
    case .removed:
      let index = try reader.readIndex()
      return .removed(index, by: try Configuration(decoding: reader.readOwned(limit: Configuration.encodedBytesMax)))
    case .wanted:
      let index = try reader.readIndex()
      return .wanted(from: index, through: LogPosition(index: try reader.readIndex(), term: try reader.readTerm()))
    case .found:
      let position = LogPosition(index: try reader.readIndex(), term: try reader.readTerm())
      return .found(try Append(from: &reader), through: position)
    }
  }
}

extension ByteWriter {
  fileprivate mutating func write(_ request: VoteRequest, as kind: BodyKind) {
    write(kind.rawValue)
    writeVarint(request.lastIndex.rawValue)
    writeVarint(request.lastTerm.rawValue)
    write(request.transfer)
    writeVarint(request.configurationIndex.rawValue)
  }
}

extension VoteRequest {
  init(from reader: inout ByteReader) throws(DecodeError) {
    let lastIndex = try reader.readIndex()
    let lastTerm = try reader.readTerm()
    let transfer = try reader.readFlag()
    self.init(
      lastIndex: lastIndex, lastTerm: lastTerm, transfer: transfer, configurationIndex: try reader.readIndex())
  }
}

extension Append {
  func encode(into writer: inout ByteWriter) {
    writer.writeFields(bytesMax: 6 * FieldWriter.varintBytesMax + 9) {
      $0.writeVarint(previousIndex.rawValue)
      $0.writeVarint(previousTerm.rawValue)
      $0.writeVarint(commit.rawValue)
      $0.writeVarint(heldByAll.rawValue)
      $0.write(sentAt.nanoseconds)
      $0.writeVarint(readRound)
      $0.write(quiesces)
      $0.writeVarint(UInt64(entries.count))
    }
    for entry in entries { entry.encode(into: &writer) }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    let previousIndex = try reader.readIndex()
    let previousTerm = try reader.readTerm()
    let commit = try reader.readIndex()
    let heldByAll = try reader.readIndex()
    let sentAt = Instant(nanoseconds: try reader.read())
    let readRound = try reader.readVarint()
    let quiesces = try reader.readFlag()
    let count = try reader.readVarint()
    guard count <= UInt64(PeerLimits.entriesMax) else { throw .invalid("too many entries in message") }
    guard count <= UInt64(reader.remaining / Entry.encodedBytesMin) else {
      throw .invalid("entry count exceeds the message size")
    }
    var entries: [Entry] = []
    entries.reserveCapacity(Int(count))
    var index = previousIndex
    for _ in 0..<count {
      index = index.next
      entries.append(try Entry(at: index, from: &reader))
    }
    self.init(
      previousIndex: previousIndex, previousTerm: previousTerm, entries: entries, commit: commit,
      heldByAll: heldByAll, sentAt: sentAt, readRound: readRound, quiesces: quiesces)
  }
}

extension Entry {
  /// The smallest encoded entry: one byte each for term, kind and length.
  fileprivate static let encodedBytesMin = 3

  /// Encodes the entry without its index, because the entries of a message are consecutive.
  func encode(into writer: inout ByteWriter) {
    writer.writeFields(bytesMax: 2 * FieldWriter.varintBytesMax + 1) {
      $0.writeVarint(term.rawValue)
      $0.write(kind.rawValue)
      $0.writeVarint(UInt64(payload.count))
    }
    writer.writeBytes(payload)
  }

  init(at index: LogIndex, from reader: inout ByteReader) throws(DecodeError) {
    let term = try reader.readTerm()
    guard let kind = EntryKind(rawValue: try reader.read()) else { throw .invalid("unknown entry kind") }
    self.init(index: index, term: term, kind: kind, payload: try reader.readOwned(limit: PeerLimits.entryBytesMax))
  }
}

extension AppendReply {
  /// The bits of the byte after the capacity. The promise follows that byte unless it is the standard one. Another promise
  /// needs a cluster setting.
  private enum Flag {
    static var quiesces: UInt8 { 1 }
    static var hasPromise: UInt8 { 2 }
  }

  func encode(into writer: inout ByteWriter) {
    writer.writeFields(bytesMax: 4 * FieldWriter.varintBytesMax + 13) { encode(into: &$0) }
  }

  @inline(__always) private func encode(into writer: inout FieldWriter) {
    switch outcome {
    case .accepted(let match, let received):
      writer.write(UInt8(1))
      writer.writeVarint(match.rawValue)
      writer.writeVarint(received.rawValue)
    case .rejected(let previousIndex, let hintIndex, let hintTerm):
      writer.write(UInt8(2))
      writer.writeVarint(previousIndex.rawValue)
      writer.writeVarint(hintIndex.rawValue)
      writer.writeVarint(hintTerm.rawValue)
    }
    writer.write(sentAt.nanoseconds)
    writer.writeVarint(readRound)
    writer.write(capacity.rawValue)
    let hasPromise = promiseMilliseconds != Self.standardPromiseMilliseconds
    writer.write((quiesces ? Flag.quiesces : 0) | (hasPromise ? Flag.hasPromise : 0))
    if hasPromise { writer.write(promiseMilliseconds) }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    let kind: UInt8 = try reader.read()
    let outcome: Outcome
    switch kind {
    case 1:
      let match = try reader.readIndex()
      outcome = .accepted(match: match, received: try reader.readIndex())
    case 2:
      let previousIndex = try reader.readIndex()
      let hintIndex = try reader.readIndex()
      outcome = .rejected(
        previousIndex: previousIndex, hintIndex: hintIndex, hintTerm: try reader.readTerm())
    default: throw .invalid("unknown append outcome")
    }
    let sentAt = Instant(nanoseconds: try reader.read())
    let readRound = try reader.readVarint()
    guard let capacity = CapacityLevel(rawValue: try reader.read()) else { throw .invalid("unknown capacity level") }
    let flags: UInt8 = try reader.read()
    guard flags <= Flag.quiesces | Flag.hasPromise else { throw .invalid("unknown flag in an append reply") }
    self.init(
      outcome: outcome, sentAt: sentAt, readRound: readRound, capacity: capacity, quiesces: flags & Flag.quiesces != 0)
    guard flags & Flag.hasPromise != 0 else { return }
    promiseMilliseconds = try reader.read()
    guard promiseMilliseconds != Self.standardPromiseMilliseconds else { throw .invalid("a redundant promise") }
  }
}
