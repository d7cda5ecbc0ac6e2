import FSSQLStorage
import FSSQLTypes
import FSTables

extension KeyRange {
  /// Creates the range of the entries of an expiry index whose time is not after `value`, in microseconds since 2000.
  package init(of index: TableLayout, through value: Int64) {
    guard var upper = index.keyPrefix([.int(value)]) else { preconditionFailure("a timestamp fits in a key") }
    index.moveToEnd(ofPrefix: &upper)
    self.init(lower: index.wholeRange.lower, upper: upper)
  }
}
