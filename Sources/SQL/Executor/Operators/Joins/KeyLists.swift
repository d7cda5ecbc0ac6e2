import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes

/// Passes the keys of a batch of rows to the scan that looks them up, as one array for each key (`KeyLookup`).
struct KeyLists {
  private let lists: [(key: Int, type: SQLType, array: OuterValue)]
  private let context: ExecutionContext

  /// `types` has the type of each key, also of those that are not looked up.
  init(_ lookups: [KeyLookup], types: [SQLType], _ context: ExecutionContext) {
    lists = lookups.map { ($0.key, types[$0.key], context.outerValue(of: $0.column)) }
    self.context = context
  }

  var isEmpty: Bool { lists.isEmpty }

  /// `keys` has a vector for each key.
  func assign(_ keys: [Vector], rows: Range<Int>) {
    for list in lists {
      let vector = keys[list.key]
      let values = rows.count == vector.count ? vector.array : rows.map { vector[$0] }
      context.assign(.list(values, of: list.type), to: list.array)
    }
  }
}
