import FSSQLPlanner
import FSSQLTypes

/// The columns of the statement that is being optimized, including those that the optimizer adds.
final class StatementColumns {
  /// By their ids.
  private(set) var all: [ColumnInfo]

  /// The columns that are computed below a security barrier. Never iterated.
  var guarded: ColumnSet = []
  /// The columns that `DeriveConstants` has restricted to one value on both sides of an equality. Never iterated.
  var constants: ColumnSet = []

  init(_ columns: [ColumnInfo]) { all = columns }

  func reference(_ id: ColumnID) -> Expression {
    Expression(.column(id), type: all[id].type, modifier: all[id].modifier)
  }

  /// Returns a reference to a new column for the values of an expression.
  func add(like value: Expression) -> Expression {
    let source = value.column.map { all[$0] }
    all.append(
      ColumnInfo(
        name: source?.name ?? "key", qualifier: source?.qualifier, type: value.type, modifier: -1, fields: [], depth: 0)
    )
    return reference(all.count - 1)
  }

  /// Returns a new column for a `KeyLookup`. `type` is that of the array.
  func addBatchList(of type: SQLType) -> ColumnID {
    all.append(ColumnInfo(name: "batch keys", type: type, modifier: -1, fields: [], depth: 0))
    return all.count - 1
  }
}
