import FSSQLStorage
import FSSQLTypes
import FSVectors

/// Some columns of one side of a join, and the vectors to which their values are copied.
struct JoinColumns {
  let source: VectorSet
  let target: VectorSet

  /// Nil stands for all columns.
  init(_ columns: ColumnSet?, of side: VectorSet) {
    source = side.restricted(to: columns)
    target = source.withNewVectors()
  }

  func gather(_ rows: Selection) { target.gather(rows.rows, of: source) }

  /// Fills the empty target. The nulls are typed if the other values are, so that the consumers' kernels can take them.
  func fillWithNulls(count: Int) {
    guard count > 0 else { return }
    for (target, source) in zip(target.vectors, source.vectors) {
      if let column = source.column { target.beginTyped(column.type, scale: column.scale) }
      target.append(.null, count: count)
    }
  }
}
