import FSAPI
import FSEncoding
import FSPlacement
import FSPrimitives
import FSRaft
import FSTables

/// A leader's report about its shard to all nodes. Only the group's own log defines its members, so non-members learn
/// them from these reports.
package struct ShardReport: Equatable, Sendable {
  package var shard: ShardID
  package var term: Term
  /// The current configuration. `configurationIndex` is its position in the log.
  package var configuration: Configuration
  package var configurationIndex: LogIndex
  package var isCommitted: Bool
  /// The size of the rows. `load` is in requests per second.
  package var bytes: UInt64 = 0
  package var load: UInt64 = 0
  /// The size of everything else in the shard's tree.
  package var retainedBytes: UInt64 = 0
  /// The epoch of the shard's span.
  package var epoch: UInt64 = 1
  /// Whether the shard is busy enough to be split, but no key divides its load.
  package var hasHotKey = false
  /// The key at which the shard should be split; empty if it should not be. For a shared shard, this is the row prefix of
  /// the table that should be detached.
  package var splitKey: [UInt8] = []
  /// Whether a transaction holds locks for long, or recently did.
  package var hasLongTransaction = false
  /// Whether no survivor of a quorum recovery has the shard's rows. It is reported only at cluster version 3.
  package var isLost = false

  /// Whether the configuration is committed and no membership change is in progress.
  package var isSettled: Bool { isCommitted && configuration.isSettled }
}

/// A node's report about itself and some of the shards that it leads.
package struct NodeReport: Equatable, Sendable {
  var labels: NodeLabels
  /// Whether the node is low on disk space, slow or shutting down.
  var isDegraded: Bool
  var disk: DiskUse?
  package var shards: [ShardReport]
  /// Whether the lane could take load from a saturated one.
  package var hasSpareCapacity = false
  /// The disk space that the lane's pages use or can grow into. It is reported only at cluster version 3.
  package var spaceBytes: UInt64?
  /// The node's transactions since its previous report of them. They are reported only at cluster version 3.
  package var clientLoads: [ClientLoad] = []

  package init(
    labels: NodeLabels, isDegraded: Bool, disk: DiskUse? = nil, shards: [ShardReport], hasSpareCapacity: Bool = false,
    spaceBytes: UInt64? = nil, clientLoads: [ClientLoad] = []
  ) {
    self.labels = labels
    self.isDegraded = isDegraded
    self.disk = disk
    self.shards = shards
    self.hasSpareCapacity = hasSpareCapacity
    self.spaceBytes = spaceBytes
    self.clientLoads = clientLoads
  }
}

extension NodeReport {
  func encode(into writer: inout ByteWriter) {
    writer.writeSized(labels.zone)
    let hasDatacenter = !labels.datacenter.isEmpty
    let flags: [Bool] = [
      isDegraded, labels.prefersLeading, hasDatacenter, disk != nil, hasSpareCapacity, spaceBytes != nil,
      !clientLoads.isEmpty,
    ]
    writer.write(flags.reversed().reduce(UInt8(0)) { $0 << 1 | ($1 ? 1 : 0) })
    if hasDatacenter { writer.writeSized(labels.datacenter) }
    if let disk {
      writer.write(disk.percent)
      writer.write(disk.scale)
    }
    if let spaceBytes { writer.writeVarint(spaceBytes) }
    if !clientLoads.isEmpty {
      writer.writeList(clientLoads) { writer, load in
        writer.writeVarint(load.shard.rawValue)
        writer.write(load.transactions)
      }
    }
    var last: Configuration?
    for report in shards {
      for number in [
        report.shard.rawValue, report.term.rawValue, report.configurationIndex.rawValue, report.bytes, report.load,
        report.retainedBytes, report.epoch,
      ] { writer.writeVarint(number) }
      writer.write(report.isCommitted)
      var shardFlags: UInt8 = report.hasHotKey ? 1 : 0
      if report.hasLongTransaction { shardFlags |= 2 }
      if report.isLost { shardFlags |= 4 }
      writer.write(shardFlags)
      writer.writeSized(report.splitKey)
      writer.writeSized(report.configuration == last ? [] : report.configuration.encoded())
      last = report.configuration
    }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    let (zone, flags) = (try reader.readText(limit: PeerLimits.textBytesMax), try reader.read(UInt8.self))
    let datacenter = flags & 4 == 0 ? "" : try reader.readText(limit: PeerLimits.textBytesMax)
    guard flags < 128, datacenter.isEmpty == (flags & 4 == 0) else { throw .invalid("unknown flags in node report") }
    let disk = flags & 8 == 0 ? nil : DiskUse(percent: try reader.read(), scale: try reader.read())
    if let disk, disk.percent > 100 || disk.scale > 57 { throw .invalid("disk usage out of range") }
    self.init(
      labels: NodeLabels(datacenter: datacenter, zone: zone, prefersLeading: flags & 2 != 0),
      isDegraded: flags & 1 != 0, disk: disk, shards: [], hasSpareCapacity: flags & 16 != 0)
    if flags & 32 != 0 { spaceBytes = try reader.readVarint() }
    if flags & 64 != 0 {
      clientLoads = try reader.readList(1...ClientLoad.countMax) { (reader) throws(DecodeError) in
        ClientLoad(shard: ShardID(try reader.readVarint()), transactions: try reader.read())
      }
    }
    while !reader.isAtEnd {
      let (shard, term, index) = (ShardID(try reader.readVarint()), try reader.readTerm(), try reader.readIndex())
      let (bytes, load, retained) = (try reader.readVarint(), try reader.readVarint(), try reader.readVarint())
      let epoch = try reader.readVarint()
      guard max(bytes, load, retained) < 1 << 44 else { throw .invalid("shard size or load out of range") }
      let isCommitted = try reader.readFlag()
      let shardFlags = try reader.read(UInt8.self)
      guard shardFlags < 8 else { throw .invalid("unknown flags in shard report") }
      var report = ShardReport(
        shard: shard, term: term, configuration: shards.last?.configuration ?? .unknown, configurationIndex: index,
        isCommitted: isCommitted, bytes: bytes, load: load, retainedBytes: retained, epoch: epoch,
        hasHotKey: shardFlags & 1 != 0, splitKey: try reader.readOwned(limit: ShardSpan.keyBytesMax),
        hasLongTransaction: shardFlags & 2 != 0, isLost: shardFlags & 4 != 0)
      let members = try reader.readOwned(limit: Configuration.encodedBytesMax)
      if !members.isEmpty { report.configuration = try Configuration(decoding: members) }
      guard report.configuration.isKnown else { throw .invalid("shard report has no voters") }
      shards.append(report)
    }
  }
}
