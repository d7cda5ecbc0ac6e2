import FSAPI
import FSSQLCatalog
import FSSQLTypes
import FSSchema

/// Collects the colocation groups of the tables that a plan reads and writes (Docs/Decisions/0206).
///
/// A plan shows no groups as long as it stays in its database's own one.
struct ExplainedGroups {
  private let node: NodeClient
  private let database: DatabaseDescriptor
  /// The stored names, in the order of the plan.
  private var groups: [String] = []
  /// Whether the statement inserts into a table whose partitions are in several groups.
  private var routesRows = false

  init(_ node: NodeClient, in database: DatabaseDescriptor) {
    self.node = node
    self.database = database
  }

  private func group(of table: TableDescriptor) -> String? {
    table.isImplicit ? nil : node.directory.table(named: table.storage)?.description.colocation?.group
  }

  /// Whether the tables are in more than one group.
  func differ(_ tables: [TableDescriptor]) -> Bool {
    let names = tables.compactMap(group)
    return names.contains { Name($0) != Name(names[0]) }
  }

  /// Notes a table that has rows of its own. Returns the property for its node, if it needs one.
  mutating func add(_ table: TableDescriptor) -> [ExplainProperty] {
    guard let stored = group(of: table) else { return [] }
    if !groups.contains(where: { Name($0) == Name(stored) }) { groups.append(stored) }
    return stored == database.colocationGroup ? [] : [.text("Colocation Group", name(of: stored))]
  }

  /// Like `add`, for a partitioned table that gets new rows. These are its leaves.
  mutating func add(routingTo leaves: [TableDescriptor]) -> [ExplainProperty] {
    guard differ(leaves) else { return leaves.isEmpty ? [] : add(leaves[0]) }
    routesRows = true
    return [.text("Colocation Group", "that of each row's partition")]
  }

  /// The properties of the whole statement. `hasCrossed` is what EXPLAIN ANALYZE has observed.
  func totals(hasCrossed: Bool?) -> [ExplainProperty] {
    guard routesRows || groups.contains(where: { $0 != database.colocationGroup }) else { return [] }
    let crosses = hasCrossed ?? (routesRows && groups.count < 2 ? nil : groups.count > 1)
    let verdict = ExplainProperty.text("Crosses Groups", crosses.map { $0 ? "yes" : "no" } ?? "depends on the rows")
    return groups.isEmpty ? [verdict] : [.list("Colocation Groups", groups.map { name(of: $0) }), verdict]
  }

  private func name(of stored: String) -> String {
    let (own, rest) = KeyValueTable.parts(ofGroup: stored)
    return own == database.colocationGroup ? database.name + rest : stored
  }
}
