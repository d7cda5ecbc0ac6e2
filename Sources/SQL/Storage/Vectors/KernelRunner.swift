import FSSQLTypes
import FSVectors

/// Applies kernels to the values of operands, in whatever form those are.
///
/// A kernel needs one typed value for each row. A range of a typed vector is used where it is. Other rows of such a vector are
/// gathered into a buffer, `Datum`s are converted, and a value that all rows share is converted once.
///
/// All nodes of an execution share one runner, because a node evaluates all its operands before it applies a kernel.
package final class KernelRunner {
  /// One buffer for each operand.
  private var buffers: [ColumnVector] = []
  private var views: [ColumnView] = []

  package init() {}

  /// Fills an empty vector with the kernel's results for `count` rows. Returns false, and leaves the vector as it was, if it is not
  /// empty, an operand has no typed form, or the kernel declines.
  package func apply(to operands: [Values], count: Int, result: Vector, kernel: ([ColumnView], ColumnVector) -> Bool)
    -> Bool
  {
    guard result.count == 0 else { return false }
    views.removeAll(keepingCapacity: true)
    while buffers.count < operands.count { buffers.append(ColumnVector()) }
    for position in operands.indices {
      guard let view = Self.view(of: operands[position], count: count, buffer: buffers[position]) else { return false }
      views.append(view)
    }
    if kernel(views, result.beginTyped(.integer)) { return true }
    result.removeAll()
    return false
  }

  /// Returns nil if all values are null, or if one has no typed form.
  private static func view(of values: Values, count: Int, buffer: ColumnVector) -> ColumnView? {
    if let column = values.column {
      return values.rows.map { buffer.view(of: $0, in: column) } ?? column.repeating(0, count: count)
    }
    let distinct = values.rows == nil ? 1 : count
    guard let first = (0..<distinct).first(where: { !values.isNull(at: $0) }), let type = VectorType(of: values[first])
    else { return nil }
    buffer.begin(type)
    buffer.reserve(distinct)
    for index in 0..<distinct { guard values[index].append(to: buffer) else { return nil } }
    return values.rows == nil ? buffer.view.repeating(0, count: count) : buffer.view
  }
}
