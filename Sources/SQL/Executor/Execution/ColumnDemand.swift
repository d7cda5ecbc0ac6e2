import FSSQLPlanner
import FSSQLTypes
import FSTables

/// The columns that the consumers of a plan's node need. An operator that copies rows leaves out the others.
///
/// Most plans have no such operator, so the sets are computed only when they are asked for. A nil set stands for all columns.
final class ColumnDemand {
  private enum Source {
    case columns([ColumnID]?)
    case consumer(ColumnDemand, of: Plan)
  }

  private let source: Source

  /// Creates the demand of whatever reads the root of a plan.
  init(_ columns: [ColumnID]?) { source = .columns(columns) }

  /// Creates the demand for a node that is an input of the given consumer.
  init(_ plan: Plan, below consumer: ColumnDemand) { source = .consumer(consumer, of: plan) }

  /// The columns that the node must return.
  var ofOutput: ColumnSet? {
    guard case .consumer(let consumer, _) = source else { return nil }
    return consumer.ofInputs
  }

  /// The columns that the node's inputs must return: those that it passes on, and those that it uses itself.
  private(set) lazy var ofInputs: ColumnSet? = computeDemandOfInputs()

  /// Those of `ofInputs` that are needed as values. The others are documents that are only read in place (`DocumentNode`).
  private(set) lazy var asValues: ColumnSet? = computeDemandOfValues()

  /// Returns the node's scan without the columns that only a sort needed, if the order of an index has replaced that sort. The scan
  /// then returns what the sort would have returned. Partitions are merged by these columns, and so keep them.
  @inline(never) func withoutOrderColumns(_ planned: Scan) -> Scan {
    guard planned.isIndexOnly, planned.access.providesOrder, planned.partitions == nil, !planned.returnsStoredRow,
      planned.pushdown?.aggregation == nil, let needed = ofOutput
    else { return planned }
    let kept = planned.positions.indices.filter { needed.contains(planned.columns[planned.positions[$0]]) }
    guard kept.count < planned.positions.count else { return planned }
    var scan = planned
    scan.positions = kept.map { planned.positions[$0] }
    guard let pushdown = planned.pushdown else { return scan }
    guard let template = pushdown.template.restricted(toColumns: kept) else { return planned }
    scan.pushdown = Pushdown(
      conditions: pushdown.conditions, aggregation: nil, constants: pushdown.constants, template: template)
    return scan
  }

  private func computeDemandOfInputs() -> ColumnSet? {
    switch source {
    case .columns(let columns): return columns.map { ColumnSet($0) }
    case .consumer(let consumer, let plan):
      let passedOn: ColumnSet? =
        switch plan.operation {
        // These compare and replace whichever columns of their tables the input has.
        case .lock, .modify: nil
        case .aggregate: []
        default: consumer.ofInputs
        }
      guard var needed = passedOn else { return nil }
      needed.formUnion(plan.usedColumns)
      for expression in plan.expressions { needed.formUnion(expression.freeColumns) }
      if case .join(let join) = plan.operation, join.isLateral { needed.formUnion(plan.inputs[1].freeColumns) }
      return needed
    }
  }

  /// Only the listed nodes are known to leave a column to their compiled expressions, and otherwise just to copy it.
  private func computeDemandOfValues() -> ColumnSet? {
    guard case .consumer(let consumer, let plan) = source else { return ofInputs }
    let passedOn: ColumnSet?
    switch plan.operation {
    case .aggregate: passedOn = []
    case .scan, .filter, .barrier, .project, .sort, .limit: passedOn = consumer.asValues
    case .join(let join) where !join.isLateral: passedOn = consumer.asValues
    default: return ofInputs
    }
    guard var needed = passedOn else { return nil }
    needed.formUnion(plan.usedColumns)
    if case .scan(let scan) = plan.operation { needed.formUnion(scan.pruning?.order.map { $0.column } ?? []) }
    for expression in plan.expressions { expression.addColumnsNeededAsValues(to: &needed) }
    return needed
  }
}
