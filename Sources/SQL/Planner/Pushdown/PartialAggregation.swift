import FSSQLFunctions
import FSSQLTypes
import FSTables

/// The aggregates that shards compute for a scan, and the columns in which their partial results arrive.
package struct PartialAggregation {
  package struct Partial {
    package let call: AggregateCall
    /// An expression on the scan's columns.
    package let argument: Expression
    /// The columns with the number of arguments that are not null, and with their sum, minimum or maximum.
    package let count: Expression
    package let value: Expression

    package init(call: AggregateCall, argument: Expression, count: Expression, value: Expression) {
      self.call = call
      self.argument = argument
      self.count = count
      self.value = value
    }
  }

  package let grouping: ScanProgram.Grouping
  /// The values are expressions on the scan's columns.
  package let keys: [Projection]
  /// The conditions on the scan that its range does not imply, and those that the shards do not apply.
  package let conditions: [Expression]
  package let groupConditions: [Expression]
  package let partials: [Partial]
  /// The column with the number of rows that a partial row stands for.
  package let rows: Expression

  package init(
    grouping: ScanProgram.Grouping, keys: [Projection], conditions: [Expression], groupConditions: [Expression],
    partials: [Partial], rows: Expression
  ) {
    self.grouping = grouping
    self.keys = keys
    self.conditions = conditions
    self.groupConditions = groupConditions
    self.partials = partials
    self.rows = rows
  }

  /// The columns of a partial row that follow its keys.
  package var stateColumns: [ColumnID] {
    let values: [Expression] = [rows] + partials.flatMap { [$0.count, $0.value] }
    return values.compactMap { $0.column }
  }

  /// The aggregates that compute the final results from the partial rows.
  package var combiningCalls: [AggregateCall] {
    partials.map { partial in
      var call = partial.call
      let combining = Function.combining(call.function)
      (call.function, call.arguments) = (
        combining ?? call.function, (combining == nil ? [] : [partial.count]) + [partial.value]
      )
      return call
    }
  }
}
