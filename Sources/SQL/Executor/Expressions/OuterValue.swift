import FSSQLStorage
import FSSQLTypes

/// The current value of a column of an enclosing query, as a subquery or a lateral item sees it.
struct OuterValue {
  /// Has one value, or none before the enclosing query has assigned one.
  let vector = Vector()

  /// Null if no value has been assigned.
  var current: Datum { vector.count == 0 ? .null : vector[0] }
}

/// Passes the values of an input row to a subquery or a lateral item.
struct OuterBinding {
  private let context: ExecutionContext
  private let pairs: [(source: Vector, target: OuterValue)]

  /// The columns that the input lacks come from further out, and already have their values.
  init(_ columns: [ColumnID], from input: VectorSet, _ context: ExecutionContext) {
    self.context = context
    pairs = columns.compactMap { column in input[column].map { ($0, context.outerValue(of: column)) } }
  }

  func bind(row: Int) { for (source, target) in pairs { context.assign(source[row], to: target) } }
}

/// Values that are compared by identity, because equal values such as 1.0 and 1.00 can give different results.
package struct OuterValues: Hashable {
  package let values: [Datum]

  package init(values: [Datum]) {
    self.values = values
  }

  init(_ outer: [OuterValue]) { values = outer.map { $0.current } }

  package static func == (a: OuterValues, b: OuterValues) -> Bool {
    a.values.elementsEqual(b.values) { $0.isIdentical(to: $1) }
  }
}
