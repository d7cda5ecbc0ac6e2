/// The estimated cost of running a plan once, including its inputs. Reading one row of a range costs 1.
package struct PlanCost {
  /// The cost until the first row is returned.
  package var startup: Double
  /// The cost of all rows.
  package var total: Double

  package init(startup: Double, total: Double) {
    self.startup = startup
    self.total = total
  }

  /// Returns the cost of the first `fraction` of the rows.
  package func partial(_ fraction: Double) -> Double { startup + (total - startup) * min(1, fraction) }
}
