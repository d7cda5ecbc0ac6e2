import FSPlacement
import FSPrimitives
import FSRaft
import FSTables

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
  var retainedBytes: UInt64 = 0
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
  var isDegraded: Bool
  var disk: DiskUse?
  var shards: [ShardReport]
}

extension NodeReport {
  func encode(into writer: inout ByteWriter) {
    writer.writeSized(labels.zone)
    let hasDatacenter = !labels.datacenter.isEmpty
    let flags = [isDegraded, labels.prefersLeading, hasDatacenter, disk != nil]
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
        report.retainedBytes, report.epoch,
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
      isDegraded: flags & 1 != 0, disk: disk, shards: [])
    while !reader.isAtEnd {
      let (shard, term, index) = (ShardID(try reader.readVarint()), try reader.readTerm(), try reader.readIndex())
      let (bytes, load, kept) = (try reader.readVarint(), try reader.readVarint(), try reader.readVarint())
      let epoch = try reader.readVarint()
      guard max(bytes, load, kept) < 1 << 44 else { throw .invalid("more than a shard has") }
      var report = ShardReport(
        shard: shard, term: term, configuration: shards.last?.configuration ?? .unknown, configurationIndex: index,
        isCommitted: try reader.readFlag(), bytes: bytes, load: load, retainedBytes: kept, epoch: epoch,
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
