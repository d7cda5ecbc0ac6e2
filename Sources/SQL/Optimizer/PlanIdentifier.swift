import FSEncoding
import FSSQLCatalog
import FSSQLPlanner
import FSSQLSyntax

/// Hashes the choices in a plan: its operations, its indexes, and the order and the methods of its joins.
///
/// Expressions, literals and estimates do not count, and objects count by their names. So equal plans have the same identifier on all
/// nodes, and after a restore.
struct PlanIdentifier {
  private var hash: UInt64 = 0

  /// Returns a number other than 0 for the final plans of a statement.
  static func identifier(of parts: StatementParts) -> Int64 {
    var identifier = PlanIdentifier()
    parts.forEachNode { identifier.add($0) }
    return Int64(truncatingIfNeeded: max(1, identifier.hash))
  }

  private mutating func add(_ node: Plan) {
    switch node.operation {
    case .filter, .project, .barrier: break
    case .scan(let scan):
      add(1, flags: scan.isIndexOnly)
      add(scan.alias)
      add(scan.table.name)
      add(scan.access)
    case .join(let join):
      add(2, flags: join.kind == .inner, join.kind.returnsPairs, join.hashesLeft)
      add(2, flags: join.keys.isEmpty, join.lookups.isEmpty, join.isLateral)
    case .catalogScan(let scan): add(3, flags: scan.lookups.isEmpty)
    case .hashedRows(let hashed): add(4, flags: hashed.lookups.isEmpty)
    case .aggregate: add(5, flags: node.presortedKeys > 0)
    case .sort: add(6, flags: node.presortedKeys > 0)
    case .distinct(_, let isSorted): add(7, flags: isSorted)
    case .setOperation(_, let isAll, let columns): add(8, flags: isAll, columns.order.isEmpty)
    case .limit: add(9)
    case .commonTable(let table, _): add(table.name)
    case .values, .functions, .projectSet, .window, .recursion, .workTable, .lock, .modify: add(10)
    }
  }

  private mutating func add(_ access: Access) {
    add(11, flags: access.isWhole, access.isBackward, access.combination?.kind == .union)
    if let name = access.index?.name { add(name) }
    for part in access.combination?.parts ?? [] { add(part) }
  }

  /// A step of FNV-1a.
  private mutating func add(_ kind: UInt64, flags first: Bool = false, _ second: Bool = false, _ third: Bool = false) {
    let flags: UInt64 = (first ? 1 : 0) | (second ? 2 : 0) | (third ? 4 : 0)
    hash = (hash ^ (kind << 3 | flags)) &* 0x100_0000_01b3
  }

  private mutating func add(_ name: String) { hash = withText(name) { [hash] in stableHash($0, seed: hash) } }
}
