@testable import FSStore

extension Page {
  /// Whether two records of a valid tree page share bytes.
  ///
  /// Validation compares only the sum of their sizes, so it accepts two slots that point to one short record. Such a leaf can be
  /// read, but removing one of the two can free the other's bytes. The fuzzers therefore do not change it.
  var hasOverlappingRecords: Bool {
    let places = (0..<count).map { (start: Int(slot($0) & 0xFFFF), count: recordCount(at: $0)) }
    let sorted = places.sorted { $0.start < $1.start }
    return zip(sorted, sorted.dropFirst()).contains { $0.start + $0.count > $1.start }
  }
}
