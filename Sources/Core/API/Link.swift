import FSEncoding
import FSPrimitives
import FSSchema
import FSTables

/// A call about the link to another datacenter (Docs/Decisions/0053). The node that receives it handles it. Every reply
/// but that to `peer` is the link's status as JSON.
package enum LinkCall: Equatable, Sendable {
  /// With a snapshot of this cluster, the status has the primary's timestamp of the same state.
  case status(at: Timestamp?)
  /// On the primary: starts retaining changes for a standby, and revokes the token with this serial.
  case attach(LinkRecord.Peer, token: String, standbyVersion: ClusterVersion = .first)
  /// On an empty cluster: starts copying a primary. On a deposed primary: discards the writes that the new primary lacks,
  /// and follows it. A nil limit is left unchanged. Only the owner of the client CA may replace the CAs of an existing link.
  case follow(LinkRecord.Peer, bytesPerSecond: UInt64?, mayReplaceAuthorities: Bool = false)
  /// These apply to the standby. The last two return once they have begun.
  case pause(Bool)
  case switchOver
  /// With `force`, a former primary that is fenced, deposed or reverting takes its role back.
  case promote(force: Bool)
  case failover(FailoverChange)
  /// Forgets the other cluster. A standby must be promoted first.
  case unlink
  /// An encoded `LinkRequest` of the other cluster. The reply's body is an encoded `LinkResponse`.
  case peer([UInt8])

  package var isWrite: Bool {
    switch self {
    case .status, .peer: false
    default: true
    }
  }
}

/// A request from a node of the other cluster.
package struct LinkRequest: Equatable, Sendable {
  package enum Pull: Equatable, Sendable {
    case snapshot
    case after(Timestamp)
    /// Continues a round that did not fit into one response.
    case next(FeedCursor)
    /// Asks for the size of the changes after `applied`.
    case backlog
  }

  package var clusterID: String
  /// The sender's record, without its peer.
  package var record: LinkRecord
  /// Nil only exchanges the records.
  package var pull: Pull?
  /// The standby has durably applied the changes up to this timestamp.
  package var applied: Timestamp?
  /// A hash of the receiver's revocations that the sender has applied.
  package var revocationsHash: UInt64 = 0
  package var versions = VersionClaim()

  package init(clusterID: String, record: LinkRecord, pull: Pull? = nil) {
    (self.clusterID, self.record, self.pull) = (clusterID, record, pull)
    self.record.peer = nil
  }
}

package struct LinkResponse: Equatable, Sendable {
  /// Tables are identified by their lineage, which is the same in both clusters.
  package enum Event: Equatable, Sendable {
    case created(TableDescription, lineage: Timestamp)
    case dropped(lineage: Timestamp)
    case row(lineage: Timestamp, key: [UInt8], ReplicatedRow)

    package var isRow: Bool { if case .row = self { true } else { false } }
  }

  /// The responder's record, without its peer, and the URLs of its nodes.
  package var record: LinkRecord
  package var endpoints: [String]
  package var clusterVersion = ClusterVersion.first
  package var events: [Event] = []
  /// After a pull of rows, exactly one of these is set, unless the responder is not the requester's primary.
  package var checkpoint: TimeMark?
  package var next: FeedCursor?
  /// For a standby that is switching over: the primary has no change after this timestamp, and will have none.
  package var fence: Timestamp?
  /// All revocations, if their hash is not the request's.
  package var revocations: [Revocation]?
  /// The answer to `Pull.backlog`: an estimate of the bytes in the change indexes, which have the old and the new rows.
  package var backlogBytes: UInt64?

  package init(record: LinkRecord, endpoints: [String]) {
    (self.record, self.endpoints) = (record, endpoints)
    self.record.peer = nil
  }
}

extension Problem {
  /// The error for a request that only the primary can serve.
  package static func standby(_ link: LinkRecord?, rejects requests: String = "writes") -> Problem {
    if let link, link.phase == .primary, link.failover != nil {
      return Problem(
        .standby,
        "This node has no lease as the primary, and the standby may have taken over. Try again, or try the other cluster: "
          + "\(link.peer?.endpoints.joined(separator: ", ") ?? ""). `fscluster dc status` shows the reason.")
    }
    let place = link?.peer.map { " Send them to the primary: \($0.endpoints.joined(separator: ", "))." } ?? ""
    let state =
      link?.phase == .fenced
      ? "is switching over to its standby" : link?.phase == .deposed ? "was replaced" : "is a standby"
    return Problem(.standby, "This cluster \(state) and accepts no \(requests).\(place)")
  }
}

// MARK: Wire format

extension LinkRequest {
  private static let format: UInt8 = 2

  package var encoded: [UInt8] {
    var writer = ByteWriter()
    writer.write(Self.format)
    writer.writeSized(clusterID)
    versions.encode(into: &writer)
    record.encode(into: &writer)
    writer.write(applied?.rawValue ?? 0)
    writer.write(revocationsHash)
    switch pull {
    case nil: writer.write(UInt8(0))
    case .snapshot?: writer.write(UInt8(1))
    case .after(let timestamp)?:
      writer.write(UInt8(2))
      writer.write(timestamp.rawValue)
    case .next(let cursor)?:
      writer.write(UInt8(3))
      cursor.encode(into: &writer)
    case .backlog?: writer.write(UInt8(4))
    }
    return writer.bytes
  }

  package init(from reader: inout ByteReader) throws(DecodeError) {
    guard try reader.read(UInt8.self) == Self.format else { throw .invalid("the clusters run incompatible versions") }
    let (clusterID, versions) = (try reader.readText(limit: 64), try VersionClaim(from: &reader))
    self.init(clusterID: clusterID, record: try LinkRecord(from: &reader))
    self.versions = versions
    (applied, revocationsHash) = (try reader.readTimestamp(), try reader.read())
    switch try reader.read(UInt8.self) {
    case 0: break
    case 1: pull = .snapshot
    case 2: pull = .after(try reader.readTimestamp() ?? .zero)
    case 3: pull = .next(try FeedCursor(from: &reader))
    case 4: pull = .backlog
    default: throw .invalid("an unknown kind of pull")
    }
  }
}

extension LinkResponse {
  package var encoded: [UInt8] {
    var writer = ByteWriter()
    record.encode(into: &writer)
    writer.write(endpoints)
    clusterVersion.encode(into: &writer)
    writer.writeList(events) { $1.encode(into: &$0) }
    writer.write(fence?.rawValue ?? 0)
    for flag in [checkpoint != nil, next != nil, revocations != nil] { writer.write(flag) }
    checkpoint?.encode(into: &writer)
    next?.encode(into: &writer)
    if let revocations {
      writer.writeList(revocations) { writer, revocation in
        writer.write(revocation.kind.rawValue)
        writer.writeSized(revocation.serial)
      }
    }
    if let backlogBytes { writer.writeVarint(backlogBytes) }
    return writer.bytes
  }

  package init(from reader: inout ByteReader) throws(DecodeError) {
    self.init(record: try LinkRecord(from: &reader), endpoints: try reader.readTexts())
    clusterVersion = try ClusterVersion(from: &reader)
    events = try reader.readList(0...reader.remaining, Event.init(from:))
    fence = try reader.readTimestamp()
    let flags = (try reader.readFlag(), try reader.readFlag(), try reader.readFlag())
    if flags.0 { checkpoint = try TimeMark(from: &reader) }
    if flags.1 { next = try FeedCursor(from: &reader) }
    if flags.2 { revocations = try Self.readRevocations(&reader) }
    if !reader.isAtEnd { backlogBytes = try reader.readVarint() }
  }

  private static func readRevocations(_ reader: inout ByteReader) throws(DecodeError) -> [Revocation] {
    try reader.readList(0...reader.remaining) { (reader) throws(DecodeError) in
      guard let kind = Revocation.Kind(rawValue: try reader.read()) else { throw .invalid("unknown revocation kind") }
      return Revocation(kind, try reader.readText(limit: TableLimits.serialBytesMax))
    }
  }
}

extension LinkResponse.Event {
  fileprivate func encode(into writer: inout ByteWriter) {
    func write(_ tag: UInt8, _ lineage: Timestamp) {
      writer.write(tag)
      writer.write(lineage.rawValue)
    }
    switch self {
    case .created(let description, let lineage):
      write(1, lineage)
      description.encode(into: &writer)
    case .dropped(let lineage): write(2, lineage)
    case .row(let lineage, let key, let row):
      write(3, lineage)
      writer.writeSized(key)
      writer.writeSized(row.encoded)
    }
  }

  fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
    let (tag, lineage) = (try reader.read(UInt8.self), try reader.readTimestamp() ?? .zero)
    switch tag {
    case 1: self = .created(try TableDescription(from: &reader), lineage: lineage)
    case 2: self = .dropped(lineage: lineage)
    case 3:
      let key = try reader.readOwned(limit: TableLimits.keyBytesMax)
      guard let row = ReplicatedRow(try reader.readSized(limit: ReplicatedRow.bytesMax)) else {
        throw .invalid("an invalid replicated row")
      }
      self = .row(lineage: lineage, key: key, row)
    default: throw .invalid("an unknown event")
    }
  }
}

/// The cursor of a link's feed in the middle of a round. Any node of the primary can continue from it.
extension FeedCursor {
  fileprivate func encode(into writer: inout ByteWriter) {
    guard let round, let mark = round.marks.first(where: { $0.timestamp >= round.through }) else {
      preconditionFailure("between rounds, a link continues from its checkpoint")
    }
    writer.write(after.rawValue)
    TimeMark(round.through, mark.time).encode(into: &writer)
    writer.write(round.isSnapshot)
    writer.writeList(round.created) { $0.write($1.rawValue) }
    writer.writeList(round.parts) { writer, part in
      part.span.encode(into: &writer)
      writer.writeSized(part.from)
    }
    writer.write(round.dropped?.rawValue ?? 0)
  }

  fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
    self.init()
    (subscription, isForLink, after) = (LinkRecord.subscription, true, try reader.readTimestamp() ?? .zero)
    let end = try TimeMark(from: &reader)
    var round = Round(through: end.timestamp, marks: [end])
    round.isSnapshot = try reader.readFlag()
    round.created = try reader.readList(0...TableCapacity.storedTablesMax) { (reader) throws(DecodeError) in
      TableID(try reader.read())
    }
    round.parts = try reader.readList(0...reader.remaining) { (reader) throws(DecodeError) in
      Round.Part(try ChangeSpan(from: &reader), from: try reader.readOwned(limit: TableLimits.keyBytesMax + 14))
    }
    guard round.parts.allSatisfy({ round.isSnapshot ? $0.span.tables.count == 1 : !$0.span.tables.isEmpty }) else {
      throw .invalid("an invalid cursor")
    }
    if case let dropped = try reader.read(UInt32.self), dropped > 0 { round.dropped = TableID(dropped) }
    self.round = round
  }
}
