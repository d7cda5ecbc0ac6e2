import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes

/// Tells the scans of approximate indexes when the sort above them has all the rows that its limit needs (Docs/Decisions/0235).
///
///     Limit ─► Sort ─► joins, filters, policies ─► a scan by ascending lower bound of the distance
///               │                                    ▲
///               └─── the distance of the last row ───┘
///
/// A scan stops at the first bound beyond that distance. There is none until enough rows have reached the sort, so the limit is always
/// filled, whatever removes rows in between. The order is that of the sort, and so exact.
final class RankingCutoff {
  /// The number of rows that the sort needs. Nil unless it is reading its input, and has a limit of at most `countMax`.
  private(set) var count: Int?
  /// The rows that the scans have read in this run.
  var rowsRead = 0

  /// The least distances so far, and others that were less than `last` when they arrived.
  private var distances: [Double] = []
  private var last = Double.infinity

  /// With a larger limit, reading the table is cheaper.
  private static var countMax: Int { 50_000 }

  func begin(limit: Int) {
    count = limit > 0 && limit <= Self.countMax ? limit : nil
    rowsRead = 0
  }

  func end() {
    count = nil
    distances = []
    last = .infinity
  }

  /// Notes the first keys of some rows that reach the sort. Null and NaN come after any row that a scan could still find.
  func add(_ keys: Vector, rows: Int) {
    guard let count else { return }
    for row in 0..<rows {
      if case .float(let distance) = keys[row], distance < last { distances.append(distance) }
    }
    if distances.count > 2 * count { _ = distanceOfLastRow() }
  }

  /// No row with a greater distance is needed. Returns infinity while the sort has too few rows.
  func distanceOfLastRow() -> Double {
    guard let count, distances.count >= count else { return .infinity }
    distances.sort()
    distances.removeLast(distances.count - count)
    last = distances[count - 1]
    return last
  }

  /// Returns the rankings of the scans whose distance is the first key of a sort.
  ///
  /// Between a scan and the sort, omitting a row must remove only the rows that have its distance, and must change no other.
  static func rankings(in input: Plan, by key: SortColumn) -> [Access.Ranking] {
    guard !key.isDescending, !key.nullsFirst, hasRanking(input) else { return [] }
    var found: [Access.Ranking] = []
    var pending: [(plan: Plan, key: Expression)] = [(input, Expression(.column(key.column), type: .float8))]
    while let (plan, key) = pending.popLast() {
      switch plan.operation {
      case .project(let projections):
        if let inlined = key.inlining(projections) { pending.append((plan.inputs[0], inlined)) }
      case .filter, .barrier: pending.append((plan.inputs[0], key))
      case .join(let join) where join.kind != .full: pending.append((plan.inputs[0], key))
      case .setOperation(.union, isAll: true, let columns):
        for (branch, own) in zip(plan.inputs, [columns.left, columns.right]) {
          let renamed = key.replacing { (node: Expression) -> Expression? in
            node.column.flatMap(columns.output.firstIndex).map {
              Expression(.column(own[$0]), type: node.type, modifier: node.modifier)
            }
          }
          pending.append((branch, renamed))
        }
      case .scan(let scan):
        if let ranking = scan.access.ranking, ranking.distance.hasSameLiterals(as: key.withoutCasts) {
          found.append(ranking)
        }
      default: break
      }
    }
    return found
  }

  /// Whether `rankings` can find any for some key.
  static func hasRanking(_ root: Plan) -> Bool {
    var pending = [root]
    while let plan = pending.popLast() {
      switch plan.operation {
      case .project, .filter, .barrier, .join: pending.append(plan.inputs[0])
      case .setOperation: pending += plan.inputs
      case .scan(let scan) where scan.access.ranking != nil: return true
      default: break
      }
    }
    return false
  }
}
