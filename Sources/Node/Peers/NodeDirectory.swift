import FSPrimitives
import FSTables

// Which nodes there are and where they are reached: what the configuration file says, and over it the address book in the
// log (`fs_nodes`). A node that starts knows the file and what it had applied; the rest comes as it applies the log.
//
// What it does not do: a node that missed how another one came back under its number hears that one no sooner than it has learnt
// of it from a third. New nodes do better with new numbers.

/// As this node knows it now.
package struct NodeDirectory: Sendable {
  /// In order of node. This one is among them, unless it was removed.
  package private(set) var addresses: [(node: NodeID, address: String)] = []
  /// This very node, with this data directory, was removed from the cluster.
  package private(set) var isThisRemoved = false
  /// Rises with every change of these; never 0.
  package private(set) var generation: UInt64 = 0
  /// The generation of the catalog that this was made of.
  private(set) var catalogSeen: UInt64 = NodeDirectory.nothingSeen

  /// No catalog gets so far.
  private static let nothingSeen = UInt64.max

  init(_ settings: NodeSettings, _ catalog: Catalog) { follow(settings, catalog) }

  /// Makes it anew of another state of the catalog. True: it changed.
  @discardableResult
  mutating func follow(_ settings: NodeSettings, _ catalog: Catalog) -> Bool {
    catalogSeen = catalog.generation
    let found = NodeDirectory.overlaid(settings.addresses, by: catalog.nodes)
    let own = catalog.node(settings.me.node)
    let isRemoved = own.map { $0.isRemoved && $0.incarnation == settings.me.incarnation } ?? false
    if generation > 0, isRemoved == isThisRemoved, found.elementsEqual(addresses, by: ==) { return false }
    (addresses, isThisRemoved) = (found, isRemoved)
    generation += 1
    return true
  }

  /// Another catalog takes the place of the one that was seen, and counts its own generations.
  mutating func forgetCatalog() { catalogSeen = NodeDirectory.nothingSeen }

  private static func overlaid(
    _ configured: [(node: NodeID, address: String)], by records: [NodeRecord]
  ) -> [(node: NodeID, address: String)] {
    let others = configured.filter { entry in !records.contains { $0.node == entry.node } }
    let recorded = records.filter { !$0.isRemoved }.map { (node: $0.node, address: $0.address) }
    return (others + recorded).sorted { $0.node < $1.node }
  }
}
