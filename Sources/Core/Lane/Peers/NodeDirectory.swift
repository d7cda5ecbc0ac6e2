import FSPrimitives
import FSTables

// The nodes of the cluster and their addresses: the configuration file, overridden by the `fs_nodes` table. At startup
// a node knows the file and its applied state, and it learns the rest by applying the log.
//
// Limitation: if a node rejoins under its old number, a peer that missed the change accepts it only after learning of
// it from a third node. New nodes should use new numbers.

/// This node's current view of the node directory.
package struct NodeDirectory: Sendable {
  /// Sorted by node. Includes this node, unless it was removed.
  package private(set) var addresses: [(node: NodeID, address: String)] = []
  /// Whether this node, with this data directory, was removed from the cluster.
  package private(set) var isSelfRemoved = false
  /// Increases whenever the properties above change. Never 0.
  package private(set) var generation: UInt64 = 0
  /// The catalog generation from which the directory was built.
  package private(set) var catalogSeen: UInt64 = NodeDirectory.nothingSeen

  private var records: [NodeRecord] = []
  /// Whether this is a copy of lane 0's directory, and the catalog is ignored.
  private var isInstalled = false

  /// A generation that no catalog reaches.
  private static let nothingSeen = UInt64.max

  init(_ settings: NodeSettings, _ catalog: Catalog) { follow(settings, catalog) }

  /// Rebuilds the directory from the catalog. Returns true if it changed.
  @discardableResult
  mutating func follow(_ settings: NodeSettings, _ catalog: Catalog) -> Bool {
    catalogSeen = catalog.generation
    guard !isInstalled else { return false }
    records = catalog.nodes
    let found = NodeDirectory.overlaid(settings.addresses, by: catalog.nodes)
    let own = catalog.node(settings.me.node)
    let isRemoved = own.map { $0.isRemoved && $0.incarnation == settings.me.incarnation } ?? false
    if generation > 0, isRemoved == isSelfRemoved, found.elementsEqual(addresses, by: ==) { return false }
    (addresses, isSelfRemoved) = (found, isRemoved)
    generation += 1
    return true
  }

  /// Returns the incarnation that has the node's address, or nil if only the configuration file lists the node.
  package func incarnation(of node: NodeID) -> Incarnation? { records.first { $0.node == node }?.incarnation }

  /// Takes over lane 0's directory. Another lane cannot rely on its own catalog, which it may receive only from a node that
  /// it does not know yet.
  mutating func install(_ other: NodeDirectory) {
    (addresses, records, isSelfRemoved, isInstalled) = (other.addresses, other.records, other.isSelfRemoved, true)
    generation += 1
  }

  /// Forces a rebuild after the catalog was replaced, because the new catalog counts its own generations.
  mutating func forgetCatalog() { catalogSeen = NodeDirectory.nothingSeen }

  private static func overlaid(
    _ configured: [(node: NodeID, address: String)], by records: [NodeRecord]
  ) -> [(node: NodeID, address: String)] {
    let others = configured.filter { entry in !records.contains { $0.node == entry.node } }
    let recorded = records.filter { !$0.isRemoved }.map { (node: $0.node, address: $0.address) }
    return (others + recorded).sorted { $0.node < $1.node }
  }
}
