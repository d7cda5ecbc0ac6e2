import FSEncoding
import FSPrimitives
import FSSchema

/// This cluster's side of its link to another datacenter (Docs/Decisions/0053). It is the only row of `fs_link`.
///
///     link          primary ◄──────────────────────────────► copying ─► following
///     switchover    primary ─► fenced ─► following           following ─► switching ─► primary
///     promotion     primary ─► deposed                       following ─► promoting ─► primary
///     failback      deposed ─► reverting ─► following
package struct LinkRecord: Hashable, Sendable {
  package enum Phase: String, CaseIterable, Sendable {
    case primary
    /// A primary that has stopped accepting writes, so that its standby can take over.
    case fenced
    /// A former primary that has learned of its standby's promotion. It may have writes that the new primary lacks.
    case deposed
    /// A standby that has no complete copy yet.
    case copying
    case following, switching, promoting
    /// A former primary that is undoing the writes that the new primary lacks.
    case reverting

    package var isStandby: Bool { ![.primary, .fenced, .deposed].contains(self) }
  }

  /// The other cluster.
  package struct Peer: Hashable, Sendable {
    package var clusterID: String
    /// The URLs of its nodes.
    package var endpoints: [String]
    /// The certificates of its CAs, in PEM.
    package var nodeAuthority: String
    package var clientAuthority: String

    package static let authorityBytesMax = 16 << 10

    package init(clusterID: String, endpoints: [String], nodeAuthority: String, clientAuthority: String) {
      (self.clusterID, self.endpoints) = (clusterID, endpoints)
      (self.nodeAuthority, self.clientAuthority) = (nodeAuthority, clientAuthority)
    }
  }

  /// The point at which a standby became the primary.
  package struct Handover: Hashable, Sendable {
    /// The last of the former primary's changes that was kept, in that cluster's timestamps.
    package var kept: TimeMark
    /// The same state in the new primary's timestamps.
    package var start: Timestamp
    /// Whether the former primary was fenced, and so has no later changes.
    package var isPlanned: Bool

    package init(kept: TimeMark, start: Timestamp, isPlanned: Bool) {
      (self.kept, self.start, self.isPlanned) = (kept, start, isPlanned)
    }
  }

  /// Incremented by every change. A change that is not based on the current record is rejected.
  package var epoch: UInt64 = 0
  package var phase = Phase.primary
  /// Nil after the link was removed.
  package var peer: Peer?
  /// Incremented whenever the other cluster becomes the primary. The side with the higher term is right.
  package var term: UInt64 = 0
  /// The latest epoch of the standby that has fenced this cluster or lifted the fence.
  package var peerEpoch: UInt64 = 0
  /// The epoch at which this cluster last became a standby. Progress from an earlier session is void.
  package var session: UInt64 = 0
  package var handover: Handover?
  /// Whether the oracle issues the upper half of each window. Linked clusters use different halves, so that no etag is
  /// issued twice.
  package var usesUpperTimestamps = false
  package var isPaused = false
  /// The limit on what the standby receives; zero for none.
  package var bytesPerSecond: UInt64 = 0
  /// The values that each sequence skips when this cluster is promoted.
  package var sequenceMargin = LinkRecord.standardSequenceMargin
  /// Nil unless automatic failover is on. Like `sequenceMargin`, it is encoded only together with `peer`.
  package var failover: FailoverRecord?

  package init() {}

  /// The subscription that retains a primary's changes for its standby.
  package static let subscription = "fs_link"
  package static let standardSequenceMargin: UInt32 = 100_000
  /// The bit that is set in the upper half of each window of timestamps, and so the size of a half. `TimestampOracle` derives its windows from it.
  package static let upperHalfBit: UInt64 = 1 << 19

  /// Whether only the other cluster can have issued the timestamp. A checkpoint may be one below an issued timestamp.
  package func isForeign(_ timestamp: Timestamp) -> Bool {
    let candidates: [UInt64] = [timestamp.rawValue, timestamp.rawValue &+ 1]
    return candidates.allSatisfy { (($0 & Self.upperHalfBit) != 0) != usesUpperTimestamps }
  }
}

// MARK: Encoding

extension LinkRecord {
  static let key = [Value.string("link")]

  /// The columns before `record` are for people.
  var row: [Value] {
    var writer = ByteWriter()
    encode(into: &writer)
    return [.string(phase.rawValue), peer.map { .string($0.clusterID) } ?? .null, .bytes(writer.bytes)]
  }

  /// Decodes a row. Returns nil if it is malformed.
  init?(row: [Value]) {
    guard case .bytes(let bytes) = row[2],
      let record = try? decode(bytes, { (reader) throws(DecodeError) in try LinkRecord(from: &reader) })
    else { return nil }
    self = record
  }

  /// Release 1.0 reads only the first two.
  private enum PeerFormat: UInt8 { case absent, plain, withFailover }

  private var peerFormat: PeerFormat {
    guard peer != nil else { return .absent }
    return failover == nil && sequenceMargin == Self.standardSequenceMargin ? .plain : .withFailover
  }

  package func encode(into writer: inout ByteWriter) {
    writer.writeSized(phase.rawValue)
    for number in [epoch, term, peerEpoch, session, bytesPerSecond] { writer.writeVarint(number) }
    for flag in [usesUpperTimestamps, isPaused] { writer.writeBool(flag) }
    writer.write(peerFormat.rawValue)
    writer.writeBool(handover != nil)
    if let peer {
      writer.writeSized(peer.clusterID)
      writer.writeList(peer.endpoints) { $0.writeSized($1) }
      writer.writeSized(peer.nodeAuthority)
      writer.writeSized(peer.clientAuthority)
    }
    if peerFormat == .withFailover {
      writer.write(sequenceMargin)
      writer.writeBool(failover != nil)
      failover?.encode(into: &writer)
    }
    if let handover {
      handover.kept.encode(into: &writer)
      writer.writeTimestamp(handover.start)
      writer.writeBool(handover.isPlanned)
    }
  }

  package init(from reader: inout ByteReader) throws(DecodeError) {
    guard let phase = Phase(rawValue: try reader.readText(limit: 16)) else { throw .invalid("an unknown link phase") }
    self.phase = phase
    (epoch, term, peerEpoch) = (try reader.readVarint(), try reader.readVarint(), try reader.readVarint())
    (session, bytesPerSecond) = (try reader.readVarint(), try reader.readVarint())
    guard max(epoch, term) < 1 << 62 else { throw .invalid("a link counter that is out of range") }
    (usesUpperTimestamps, isPaused) = (try reader.readBool(), try reader.readBool())
    guard let format = PeerFormat(rawValue: try reader.read()) else { throw .invalid("an unknown form of link") }
    let hasHandover = try reader.readBool()
    if format != .absent {
      let id = try reader.readText(limit: 64)
      let endpoints = try reader.readList(0...TableLimits.nodesMax) { (reader) throws(DecodeError) in
        try reader.readText(limit: TableLimits.addressBytesMax + 16)
      }
      peer = Peer(
        clusterID: id, endpoints: endpoints, nodeAuthority: try reader.readText(limit: Peer.authorityBytesMax),
        clientAuthority: try reader.readText(limit: Peer.authorityBytesMax))
    }
    if format == .withFailover {
      sequenceMargin = try reader.read()
      if try reader.readBool() { failover = try FailoverRecord(from: &reader) }
    }
    guard hasHandover else { return }
    handover = Handover(
      kept: try TimeMark(from: &reader), start: try reader.readTimestamp() ?? .zero, isPlanned: try reader.readBool())
  }
}

/// A change that the link makes in the system shard. Its changes to tables are the only ones that a standby accepts.
///
///     1 | record        2 | lineage 8 | description, and in the log the initial voters        3 | table 4 | has rows 1        4 | table 4
package enum LinkCommand: Equatable, Sendable {
  /// Replaces the record whose epoch is one lower.
  case set(LinkRecord)
  /// Creates a table in the state `pending`, unless the lineage has one. The leader chooses its replicas.
  case create(TableDescription, lineage: Timestamp)
  /// Makes a pending table visible. Its earlier rows are missing from this cluster's own change feeds.
  case publish(TableID, hasRows: Bool)
  case drop(TableID)

  package func encode(into writer: inout ByteWriter) {
    switch self {
    case .set(let record):
      writer.write(UInt8(1))
      record.encode(into: &writer)
    case .create(let description, let lineage):
      writer.write(UInt8(2))
      writer.writeTimestamp(lineage)
      description.encode(into: &writer)
    case .publish(let table, let hasRows):
      writer.write(UInt8(3))
      writer.write(table.rawValue)
      writer.writeBool(hasRows)
    case .drop(let table):
      writer.write(UInt8(4))
      writer.write(table.rawValue)
    }
  }

  package init(from reader: inout ByteReader) throws(DecodeError) {
    switch try reader.read(UInt8.self) {
    case 1: self = .set(try LinkRecord(from: &reader))
    case 2:
      let lineage = try reader.readTimestamp() ?? .zero
      self = .create(try TableDescription(from: &reader), lineage: lineage)
    case 3: self = .publish(TableID(try reader.read()), hasRows: try reader.readBool())
    case 4: self = .drop(TableID(try reader.read()))
    default: throw .invalid("an unknown command for the link")
    }
  }
}
