import FSSQLPlanner

/// What the consumer of a plan would profit from. A goal affects only the choice of a plan, never the rows that it returns.
struct PlanGoal {
  /// The order in which the consumer needs the rows. It sorts them if the plan does not provide that order.
  var order: [SortColumn] = []
  /// The number of rows that the consumer is expected to read. Nil for all.
  var rows: Double?

  var isLimited: Bool { rows != nil }

  /// Returns the same goal for the input of some projections.
  func below(_ projections: [Projection]) -> PlanGoal {
    PlanGoal(order: Self.order(order, below: projections), rows: rows)
  }

  /// Expresses an order by the columns from which projections compute copies or collation keys.
  static func order(_ order: [SortColumn], below projections: [Projection]) -> [SortColumn] {
    order.map { original in
      guard let value = projections.first(where: { $0.column == original.column })?.value else { return original }
      var sort = original
      if let column = value.column {
        sort.column = column
      } else if value.collationConversion == .key, let column = value.arguments[0].column {
        sort.column = column
        sort.collationKey = value.function
      }
      return sort
    }
  }

}
