import Placement
import Primitives
import Raft
import Store
import Tables

/// What a leader tells all nodes of its shard. Nothing but the group's own log says who its members are; this is how others know.
package struct ShardReport: Equatable, Sendable {
  var shard: ShardID
  var term: Term
  /// The one in force, and where it stands in the log.
  var configuration: Configuration
  var configurationIndex: LogIndex
  var isCommitted: Bool
  /// Of rows; requests a second.
  var bytes: UInt64 = 0
  var load: UInt64 = 0
  /// Of all else in its tree.
  var keptBytes: UInt64 = 0
  /// Of its span.
  var epoch: UInt64 = 1
  var hasHistory = false
  /// It is busy enough to be split, and no key divides its load.
  var hasHotKey = false
  /// Where it should be split; empty: nowhere.
  var splitKey: [UInt8] = []

  /// Its voters are the only members that the group may have.
  var isSettled: Bool { isCommitted && configuration.isSettled }
}

/// A node's word about itself and some of the shards that it leads.
package struct NodeReport: Equatable, Sendable {
  var labels: NodeLabels
  /// It is short of room, slow, or stopping.
  var isStrained: Bool
  var disk: DiskUse?
  var shards: [ShardReport]
}

/// What the leader of the system's shard asks of another shard's. Each may be repeated.
package enum ShardOrder: Equatable, Sendable {
  /// To keep what is replaced for so long, as a moment is about to be pinned. Refused in another epoch: a shard would be left out.
  case hold(milliseconds: UInt32, epoch: UInt64)
  /// To take no commands any more.
  case close
  /// To work towards these voters for a while.
  case place([Member])
  /// Answered with the shard's span.
  case reshape(Reshape)
  /// Answered with a `MergePiece` from this key on, and as cursor where the next one begins.
  case piece(from: [UInt8])

  /// Refused until checkpoints of a majority of its voters hold its rows.
  case confirmSaved

  var isWrite: Bool { if case .piece = self { false } else { self != .confirmSaved } }
}

/// A job as an operator asks for it.
package enum JobOrder: Equatable, Sendable {
  /// At the leading values of a key, as in a path.
  case split(ShardID, at: String)
  /// With the shard behind it.
  case merge(ShardID)
  case move(ShardID, from: NodeID, to: NodeID)
  case drain(NodeID)
  case cancel(job: UInt64)
}

package enum JobQuery: Equatable, Sendable {
  case running, ended
  case one(UInt64)
}

// MARK: Bytes (Docs/Formats.md, "Placement")

extension NodeReport {
  func encode(into writer: inout ByteWriter) {
    writer.writeSized(labels.zone)
    let hasDatacenter = !labels.datacenter.isEmpty
    let flags = [isStrained, labels.prefersLeading, hasDatacenter, disk != nil]
    writer.write(flags.reversed().reduce(UInt8(0)) { $0 << 1 | ($1 ? 1 : 0) })
    if hasDatacenter { writer.writeSized(labels.datacenter) }
    if let disk {
      writer.write(disk.percent)
      writer.write(disk.scale)
    }
    var last: Configuration?
    for report in shards {
      for number in [
        report.shard.rawValue, report.term.rawValue, report.configurationIndex.rawValue, report.bytes, report.load,
        report.keptBytes, report.epoch,
      ] { writer.writeVarint(number) }
      for flag in [report.isCommitted, report.hasHistory, report.hasHotKey] { writer.write(flag) }
      writer.writeSized(report.splitKey)
      writer.writeSized(report.configuration == last ? [] : report.configuration.encoded())
      last = report.configuration
    }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    let (zone, flags) = (try reader.readText(limit: PeerLimits.textBytesMax), try reader.read(UInt8.self))
    let datacenter = flags & 4 == 0 ? "" : try reader.readText(limit: PeerLimits.textBytesMax)
    guard flags < 16, datacenter.isEmpty == (flags & 4 == 0) else { throw .invalid("a report with unknown flags") }
    let disk = flags & 8 == 0 ? nil : DiskUse(percent: try reader.read(), scale: try reader.read())
    if let disk, disk.percent > 100 || disk.scale > 57 { throw .invalid("more than a disk has") }
    self.init(
      labels: NodeLabels(datacenter: datacenter, zone: zone, prefersLeading: flags & 2 != 0),
      isStrained: flags & 1 != 0, disk: disk, shards: [])
    while !reader.isAtEnd {
      let (shard, term, index) = (ShardID(try reader.readVarint()), try reader.readTerm(), try reader.readIndex())
      let (bytes, load, kept) = (try reader.readVarint(), try reader.readVarint(), try reader.readVarint())
      let epoch = try reader.readVarint()
      guard max(bytes, load, kept) < 1 << 44 else { throw .invalid("more than a shard has") }
      var report = ShardReport(
        shard: shard, term: term, configuration: shards.last?.configuration ?? .unknown, configurationIndex: index,
        isCommitted: try reader.readFlag(), bytes: bytes, load: load, keptBytes: kept, epoch: epoch,
        hasHistory: try reader.readFlag(),
        hasHotKey: try reader.readFlag(),
        splitKey: try reader.readOwned(limit: ShardSpan.keyBytesMax))
      let members = try reader.readOwned(limit: Configuration.encodedBytesMax)
      if !members.isEmpty { report.configuration = try Configuration(decoding: members) }
      guard report.configuration.isKnown else { throw .invalid("a shard without voters") }
      shards.append(report)
    }
  }
}

extension ShardOrder {
  func encode(into writer: inout ByteWriter) {
    switch self {
    case .hold(let milliseconds, let epoch): writer.writeVarints(1, UInt64(milliseconds), epoch)
    case .close: writer.writeVarints(2)
    case .confirmSaved: writer.writeVarints(6)
    case .place(let voters):
      writer.writeVarints(3)
      writer.writeSized(Configuration(voters: voters).encoded())
    case .reshape(let order):
      writer.writeVarints(4)
      order.encode(into: &writer)
    case .piece(let start):
      writer.writeVarints(5)
      writer.writeSized(start)
    }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    switch try reader.readVarint() {
    case 1:
      let milliseconds = try reader.readNumber()
      guard milliseconds <= TableLimits.holdMillisecondsMax else { throw .invalid("a time over its limit") }
      self = .hold(milliseconds: milliseconds, epoch: try reader.readVarint())
    case 2: self = .close
    case 6: self = .confirmSaved
    case 3: self = .place(try Configuration(decoding: reader.readOwned(limit: Configuration.encodedBytesMax)).voters)
    case 4: self = .reshape(try Reshape(from: &reader))
    case 5: self = .piece(from: try reader.readOwned(limit: StoreLimits.keyCountMax))
    default: throw .invalid("an unknown order to a shard")
    }
  }
}

extension JobOrder {
  func encode(into writer: inout ByteWriter) {
    switch self {
    case .split(let shard, let key):
      writer.writeVarints(1, shard.rawValue)
      writer.writeSized(key)
    case .merge(let shard): writer.writeVarints(2, shard.rawValue)
    case .move(let shard, let from, let to):
      writer.writeVarints(3, shard.rawValue, UInt64(from.rawValue), UInt64(to.rawValue))
    case .drain(let node): writer.writeVarints(4, UInt64(node.rawValue))
    case .cancel(let job): writer.writeVarints(5, job)
    }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    switch try reader.readVarint() {
    case 1: self = .split(ShardID(try reader.readVarint()), at: try reader.readText(limit: PeerLimits.textBytesMax))
    case 2: self = .merge(ShardID(try reader.readVarint()))
    case 3: self = .move(ShardID(try reader.readVarint()), from: try reader.readNode(), to: try reader.readNode())
    case 4: self = .drain(try reader.readNode())
    case 5: self = .cancel(job: try reader.readVarint())
    default: throw .invalid("an unknown job")
    }
  }
}

extension JobQuery {
  func encode(into writer: inout ByteWriter) {
    switch self {
    case .running: writer.writeVarints(1)
    case .ended: writer.writeVarints(2)
    case .one(let job): writer.writeVarints(3, job)
    }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    switch try reader.readVarint() {
    case 1: self = .running
    case 2: self = .ended
    case 3: self = .one(try reader.readVarint())
    default: throw .invalid("an unknown question about jobs")
    }
  }
}

extension ByteWriter {
  fileprivate mutating func writeVarints(_ numbers: UInt64...) { for number in numbers { writeVarint(number) } }
}
