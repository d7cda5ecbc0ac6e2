import FSAPI
import FSSQLSession
import FSSQLTypes

/// The free space and the lanes of the nodes that reply.
struct ClusterCapacity {
  /// The space of one node, in bytes.
  struct Disk {
    let node: String
    /// What the node can still store before it rejects writes.
    let availableBytes: Int64
    /// The part of that which a job leaves to the application.
    let reservedBytes: Int64

    /// What a job may use. Negative once the reserve is being used.
    var usableBytes: Int64 { availableBytes - reservedBytes }
  }

  /// Includes the nodes that have not replied.
  let nodeCount: Int
  let laneCount: Int
  /// The node with the least usable space. Nil if no node could measure it.
  let fullest: Disk?

  /// The reserve is this part of a node's capacity, up to `reservedBytesMax`.
  private static let reserveDivisor: Int64 = 10
  private static let reservedBytesMax: Int64 = 2 << 30

  init(_ node: NodeClient, _ notices: Notices) throws {
    let report = try node.retrying {
      try ClusterReport(.capacity, warns: false, node, notices)
    }
    let records = report.records()
    nodeCount = max(1, records.count + report.skippedNodes.count)
    laneCount = records.reduce(0) { $0 + Int($1.integer("lanes") ?? 1) }
    let disks: [Disk] = records.compactMap { record in
      guard let available = record.integer("available_bytes") else { return nil }
      let capacity = available + (record.integer("data_bytes") ?? 0)
      return Disk(
        node: record.node.description, availableBytes: available,
        reservedBytes: min(capacity / Self.reserveDivisor, Self.reservedBytesMax))
    }
    fullest = disks.min { $0.usableBytes < $1.usableBytes }
  }
}
