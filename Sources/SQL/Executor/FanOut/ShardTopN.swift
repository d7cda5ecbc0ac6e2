import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSTables

/// Lets the shards of a scan drop the rows that cannot be among the first of a sort with a limit (Docs/Decisions/0206).
///
/// A shard drops a row if the same block has `count` rows that pass all conditions, and that are strictly better in the sort's first key.
/// Further keys, ties and nulls therefore do not matter. The sort still orders the rows that arrive.
///
/// The key is a column, or its distance from a query. An exact nearest-neighbour search thus decodes only a few rows of each block
/// (Docs/Decisions/0233). A row whose distance would raise an error is never dropped.
struct ShardTopN {
  /// Shared by a sort and its scans. Nil unless the current run of the sort has a limit.
  final class Limit { var count: Int? }

  private let limit: Limit
  private let column: ColumnID
  /// Set if the key is a distance of the column, which may have another ID there.
  let distance: ColumnDistance?
  private let isDescending: Bool
  /// All conditions between the scan and the sort.
  private let conditions: [Expression]

  /// With more, most rows of a block would remain.
  private static let countMax = 250

  /// Finds the scans whose rows reach a sort unchanged, apart from one filter. The result has their key columns, and is never iterated.
  static func find(in input: Plan, by key: SortColumn, _ limit: Limit) -> [ColumnID: ShardTopN] {
    var found: [ColumnID: ShardTopN] = [:]
    var pending: [(plan: Plan, column: ColumnID, distance: ColumnDistance?)] = [(input, key.column, nil)]
    while let (plan, column, distance) = pending.popLast() {
      switch plan.operation {
      // A row that is dropped must not hide an error.
      case .project(let projections) where projections.allSatisfy({ $0.column == column || $0.value.cannotFail }):
        guard let own = projections.first(where: { $0.column == column }) else {
          pending.append((plan.inputs[0], column, distance))
          continue
        }
        if let source = own.value.column {
          pending.append((plan.inputs[0], source, distance))
        } else if let measured = ColumnDistance(own.value, ofOneOf: plan.inputs[0].outputColumns) {
          pending.append((plan.inputs[0], measured.column, measured))
        }
      case .setOperation(.union, isAll: true, let columns):
        guard let position = columns.output.firstIndex(of: column) else { continue }
        pending.append((plan.inputs[0], columns.left[position], distance))
        pending.append((plan.inputs[1], columns.right[position], distance))
      case .filter, .scan:
        guard let (scan, conditions, _) = plan.tableScan else { continue }
        found[scan.keyColumn] = ShardTopN(
          limit: limit, column: column, distance: distance, isDescending: key.isDescending, conditions: conditions)
      default: break
      }
    }
    return found
  }

  /// Returns the position of the sort key among the columns of a scan's program. Nil unless the shards can compare it, and apply all
  /// conditions.
  func position(in scan: Scan) -> Int? {
    guard let pushdown = scan.pushdown, pushdown.aggregation == nil,
      let position = scan.outputColumns.firstIndex(of: column), position < pushdown.template.columns.count,
      scan.access.removingImplied(from: conditions).allSatisfy({ pushdown.conditions.contains($0) })
    else { return nil }
    let encoding = pushdown.template.columns[position].missing.encoding
    return distance != nil || encoding == .integer || encoding == .decimal ? position : nil
  }

  /// Returns the program for the shards, or nil if it cannot be narrowed in this run. `query` computes that of `distance`.
  func narrow(_ program: ScanProgram, at position: Int, query: ScalarExpression?) throws
    -> ScanProgram?
  {
    guard let count = limit.count, count > 0, count <= Self.countMax else { return nil }
    let opcode: ScanProgram.Opcode = isDescending ? .keepGreatest : .keepLeast
    guard let distance, let query else { return program.keeping(count, opcode, of: position) }
    var constant = ScanProgram.Value(.query, cell: nil)
    guard try CompiledPushdown.fill(&constant, with: query, of: distance.query.type), let cell = constant.cell else {
      return nil
    }
    return program.keeping(count, opcode, of: position, by: distance.metric, from: cell)
  }
}
