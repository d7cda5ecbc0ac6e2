import FSSQLCatalog
import FSSQLFunctions
import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

extension Access {
  enum Direction { case forward, backward }

  /// Returns the direction in which this access returns rows in the given order, or nil if there is none.
  func direction(providing order: [SortColumn], in scan: Scan) -> Direction? {
    guard let index = index ?? scan.table.primaryKey, index.isValid,
      prefix.first?.isList == false || !scan.isHashed(self.index)
    else {
      return nil
    }
    guard index.method == .btree else { return nil }
    var keys = index.columns.prefix { $0.id != 0 }.map { (key: $0, position: scan.table.position(ofColumn: $0.id)) }
    let fixed = zip(keys, prefix).filter { !$1.isList && $0.key.collator?.isDeterministic != false }.map {
      scan.columns[$0.0.position]
    }
    keys.removeAll { fixed.contains(scan.columns[$0.position]) }
    let wanted = order.filter { !fixed.contains($0.column) }
    guard wanted.count <= keys.count else { return nil }
    let isBackward = zip(wanted, keys).first { _ in true }.map { $0.isDescending != $1.key.isDescending } ?? false
    let matches = zip(wanted, keys).allSatisfy { sort, column in
      let collator = column.key.collator
      guard collator?.hasRules(of: sort.collationKey?.collator?.identity) ?? (sort.collationKey == nil) else {
        return false
      }
      return sort.column == scan.columns[column.position]
        && (sort.isDescending != column.key.isDescending) == isBackward
        && ((sort.nullsFirst != column.key.nullsFirst) == isBackward || scan.table.columns[column.position].isNotNull)
    }
    return !matches ? nil : isBackward ? .backward : .forward
  }
}
