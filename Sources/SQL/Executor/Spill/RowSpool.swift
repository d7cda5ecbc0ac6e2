import FSSQLStorage
import FSSQLTypes

/// Rows that are collected one at a time outside a plan, such as the result of a function. Many of them move to a temporary file.
package final class RowSpool {
  private let store: RowStore
  /// Empty between calls.
  private let vectors: [Vector]

  package init(width: Int, _ environment: any ExecutionEnvironment) {
    store = RowStore(width: width, ExecutionContext(environment, parameters: []))
    vectors = [Vector](width: width)
  }

  package var count: Int { store.count }

  /// Throws 53200 or 53100.
  package func append(_ row: [Datum]) throws {
    precondition(row.count == vectors.count, "all rows have the same width")
    defer { vectors.removeValues() }
    for (vector, value) in zip(vectors, row) { vector.append(value) }
    try store.append(count: 1, from: vectors)
  }

  package func row(at position: Int) throws -> [Datum] { try vectors.indices.map { try store.value($0, at: position) } }
}
