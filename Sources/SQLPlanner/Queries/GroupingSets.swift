import FSSQLSyntax
import FSSQLTypes

/// Expands ROLLUP, CUBE and GROUPING SETS into a list of sets (PostgreSQL's manual, section 7.2.4).
struct GroupingSets {
  /// The distinct expressions of the GROUP BY clause.
  private(set) var keys: [Expression] = []
  /// Each set has positions in `keys`, in ascending order. The list is empty if all keys form the only set.
  private(set) var sets: [[Int]] = []

  private static let setsMax = 4_096
  private static let cubeElementsMax = 12

  /// Throws 54001 or 54011 if there are too many sets.
  init(_ select: Syntax.Select, bind: (Syntax.Expression) throws -> Expression) throws {
    guard !select.groups.isEmpty else { return }
    let all = try expand(Syntax.Expression(.groupingSet(.list, select.groups)), bind)
    var seen: Set<[Int]> = []
    if all.count > 1 { sets = all.filter { !select.hasDistinctGroups || seen.insert($0).inserted } }
  }

  private mutating func expand(_ element: Syntax.Expression, _ bind: (Syntax.Expression) throws -> Expression) throws
    -> [[Int]]
  {
    try StackGuard.check()
    guard case .groupingSet(let kind, let items) = element.kind else { return [[try position(of: bind(element))]] }
    guard kind != .cube || items.count <= Self.cubeElementsMax else {
      throw SQLError(.tooManyColumns, "CUBE is limited to \(Self.cubeElementsMax) elements", at: element.location)
    }
    var result: [[Int]] = kind == .sets ? [] : [[]]
    for item in items {
      let own = try expand(item, bind)
      switch kind {
      case .list: result = try Self.product(result, own)
      case .cube: result = try Self.product(result, own + [[]])
      case .rollup: result = try Self.product([result[0]], own) + result
      case .sets: result += own
      }
      try Self.check(count: result.count)
    }
    return result
  }

  private mutating func position(of key: Expression) throws -> Int {
    if let position = keys.firstIndex(where: { $0 == key && $0.collation == key.collation }) { return position }
    guard keys.count < SQLLimits.columnsMax else {
      throw SQLError(.tooManyColumns, "GROUP BY can have at most \(SQLLimits.columnsMax) entries")
    }
    keys.append(key)
    return keys.count - 1
  }

  /// Returns the union of each set of one list with each of the other.
  private static func product(_ left: [[Int]], _ right: [[Int]]) throws -> [[Int]] {
    try check(count: left.count * right.count)
    let size: Int = left.reduce(0) { $0 + $1.count } * right.count + right.reduce(0) { $0 + $1.count } * left.count
    guard size <= 32 * setsMax else { throw SQLError.tooComplex }
    return left.flatMap { first in right.map { Set(first + $0).sorted() } }
  }

  private static func check(count: Int) throws {
    guard count > setsMax else { return }
    throw SQLError(.statementTooComplex, "too many grouping sets present (maximum \(setsMax))")
  }
}
