import FSSQLSyntax
import FSSQLTypes

/// Expands ROLLUP, CUBE and GROUPING SETS into a list of sets (PostgreSQL's manual, section 7.2.4).
struct GroupingSets {
  struct Key {
    let value: Expression
    /// Set if the clause names an output that repeats an earlier one. It is a key of its own, so a set can have only one of them.
    var repeatedOutput: Int?
  }

  private(set) var keys: [Key] = []
  /// Each set has positions in `keys`, in ascending order. The list is empty if all keys form the only set.
  private(set) var sets: [[Int]] = []

  private static let setsMax = 4_096
  /// The largest number of keys in all sets together.
  private static let sizeMax = 32 * setsMax
  private static let cubeElementsMax = 12

  /// Throws 54001 or 54011 if there are too many sets.
  init(_ select: Syntax.Select, bind: (Syntax.Expression) throws -> Key) throws {
    guard !select.groups.isEmpty else { return }
    let all = try expand(Syntax.Expression(.groupingSet(.list, select.groups)), bind)
    var seen: Set<[Int]> = []
    if all.count > 1 { sets = all.filter { !select.hasDistinctGroups || seen.insert($0).inserted } }
  }

  private mutating func expand(_ element: Syntax.Expression, _ bind: (Syntax.Expression) throws -> Key) throws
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
      try Self.check(count: result.count, size: Self.size(of: result))
    }
    return result
  }

  private mutating func position(of key: Key) throws -> Int {
    let position = keys.firstIndex {
      $0.value == key.value && $0.value.collation == key.value.collation && $0.repeatedOutput == key.repeatedOutput
    }
    if let position { return position }
    guard keys.count < SQLLimits.columnsMax else {
      throw SQLError(.tooManyColumns, "GROUP BY can have at most \(SQLLimits.columnsMax) entries")
    }
    keys.append(key)
    return keys.count - 1
  }

  /// Returns the union of each set of one list with each of the other.
  private static func product(_ left: [[Int]], _ right: [[Int]]) throws -> [[Int]] {
    try check(count: left.count * right.count, size: size(of: left) * right.count + size(of: right) * left.count)
    return left.flatMap { first in right.map { Set(first + $0).sorted() } }
  }

  private static func size(of sets: [[Int]]) -> Int { sets.reduce(0) { $0 + $1.count } }

  private static func check(count: Int, size: Int) throws {
    guard size <= sizeMax else { throw SQLError.tooComplex }
    guard count > setsMax else { return }
    throw SQLError(.statementTooComplex, "too many grouping sets present (maximum \(setsMax))")
  }
}
