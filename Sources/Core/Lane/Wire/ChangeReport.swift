import FSAPI
import FSEncoding
import FSPrimitives
import FSRaft
import FSTables

/// A part of a lane's list of the states of its replicas. A later entry about a shard replaces an earlier one.
package struct ChangeReport: Equatable, Sendable {
  /// A place in the list. A lane starts a new edition when it restarts, and when it compacts the list.
  package struct Position: Equatable, Sendable {
    var edition: UInt64 = 0
    var count: UInt64 = 0
  }

  /// The state of a leader that has no pending command and no transaction with intents.
  struct Rest: Equatable, Sendable {
    /// The shard has no change after this timestamp.
    var since: Timestamp
    var spanEpoch: UInt64
    var voters: [Member]
  }

  struct Entry: Equatable, Sendable {
    var shard: ShardID
    /// Zero if the lane has no voter of the shard.
    var term = Term(0)
    var rest: Rest?
  }

  var incarnation: Incarnation
  /// The position of the first entry.
  var start: Position
  var entries: [Entry]
  /// Whether the entries reach the end of the list, and so describe the present.
  var isComplete = true

  static let entriesMax = 2_048
}

/// The messages of `ChangeSurvey`. Duplicates are harmless.
package enum ChangeReportMessage: Equatable, Sendable {
  case request(id: UInt64, from: ChangeReport.Position)
  case report(id: UInt64, ChangeReport)

  func encode(into writer: inout ByteWriter) {
    func write(_ tag: UInt8, _ id: UInt64, _ position: ChangeReport.Position) {
      writer.write(tag)
      writer.write(id)
      writer.write(position.edition)
      writer.write(UInt32(position.count))
    }
    switch self {
    case .request(let id, let position): write(1, id, position)
    case .report(let id, let report):
      write(2, id, report.start)
      writer.write(report.incarnation.rawValue)
      writer.write(report.isComplete)
      writer.writeList(report.entries) { $1.encode(into: &$0) }
    }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    let tag: UInt8 = try reader.read()
    let id: UInt64 = try reader.read()
    let position = ChangeReport.Position(edition: try reader.read(), count: UInt64(try reader.read(UInt32.self)))
    switch tag {
    case 1: self = .request(id: id, from: position)
    case 2:
      var report = ChangeReport(incarnation: Incarnation(try reader.read()), start: position, entries: [])
      report.isComplete = try reader.readFlag()
      report.entries = try reader.readList(0...ChangeReport.entriesMax, ChangeReport.Entry.init(from:))
      self = .report(id: id, report)
    default: throw .invalid("unknown change report message")
    }
  }
}

extension ChangeReport.Entry {
  fileprivate func encode(into writer: inout ByteWriter) {
    writer.writeVarint(shard.rawValue)
    writer.writeVarint(term.rawValue)
    writer.write(rest != nil)
    guard let rest else { return }
    writer.write(rest.since.rawValue)
    writer.writeVarint(rest.spanEpoch)
    writer.writeList(rest.voters) { writer, voter in
      writer.write(voter.node.rawValue)
      writer.write(voter.incarnation.rawValue)
    }
  }

  fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
    self.init(shard: ShardID(try reader.readVarint()), term: try reader.readTerm())
    guard try reader.readFlag() else { return }
    let since = try reader.readTimestamp() ?? .zero
    let spanEpoch = try reader.readVarint()
    let voters = try reader.readList(1...Configuration.membersMax) { (reader) throws(DecodeError) in
      Member(node: NodeID(try reader.read()), incarnation: Incarnation(try reader.read()))
    }
    rest = ChangeReport.Rest(since: since, spanEpoch: spanEpoch, voters: voters)
  }
}
