import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// What a statement has read: its snapshot, and for each stored table a range that contains all keys that it has read.
package final class ReadFootprint {
  package private(set) var snapshot: Timestamp?
  /// In the order of their tables' first reads.
  package private(set) var ranges: [KeyRange] = []
  /// False if the statement has done anything but read at one snapshot.
  package private(set) var isComplete = true

  package init() {}

  func add(_ calls: [SessionCall], at timestamp: Timestamp?) {
    for call in calls {
      switch call {
      case .get(let keys): for key in keys { add(KeyRange(only: key)) }
      case .scan(let range, _, _): add(range)
      case .evaluate(let ranges, _, _): ranges.forEach(add)
      default: isComplete = false
      }
      isComplete = isComplete && timestamp == snapshot ?? timestamp
      snapshot = timestamp
    }
  }

  private func add(_ range: KeyRange) {
    let table = StateKey.table(of: range.lower)
    guard let position = ranges.lastIndex(where: { StateKey.table(of: $0.lower) == table }) else {
      return ranges.append(KeyRange(lower: range.lower, upper: range.upper))
    }
    if range.lower.compare(ranges[position].lower) < 0 { ranges[position].lower = range.lower }
    if range.upper.compare(ranges[position].upper) > 0 { ranges[position].upper = range.upper }
  }
}
