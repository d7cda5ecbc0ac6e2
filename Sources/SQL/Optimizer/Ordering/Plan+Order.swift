import FSSQLPlanner

extension Plan {
  /// Whether an optimized plan returns its rows in this order.
  func provides(_ order: [SortColumn]) -> Bool {
    switch operation {
    case .scan(let scan) where scan.partitions != nil: scan.pruning?.order == order
    case .scan(let scan):
      scan.access.direction(providing: order, in: scan) == (scan.access.isBackward ? .backward : .forward)
    case .filter: inputs[0].provides(order)
    case .project(let projections): inputs[0].provides(PlanGoal.order(order, below: projections))
    default: false
    }
  }

}
