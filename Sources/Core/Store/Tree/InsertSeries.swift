import FSPrimitives

/// Recognizes ascending inserts in the middle of a tree, such as new rows in front of an index, intents or the MVCC history.
///
/// Each of them lands before the same record, which therefore moves along with them. Balanced splits would leave half-empty leaves
/// behind for ever. If a split has the same successor as a recent one, the caller cuts the successor off, and the series then fills its
/// leaves (Docs/Decisions/0360):
///
///     [ a b c │ y z ]   ─►   [ a b ][ c d e │ y z ]   ─►   [ a b ][ c d e f ][ y z ]
///
/// Only splits consult it, so an ordinary insert pays nothing. A wrong answer costs space, and nothing else.
struct InsertSeries {
  /// The checksums of the keys that followed the new records of recent splits. A checksum chooses its own slot.
  private var successors = [UInt32](repeating: 0, count: 256)

  /// Records a split whose new record precedes the key `successor`, and returns whether a recent split had the same one.
  mutating func noteSplit(before successor: UnsafeRawBufferPointer) -> Bool {
    let checksum = crc32c(successor)
    let slot = Int(checksum) % successors.count
    let isSeries = successors[slot] == checksum
    successors[slot] = checksum
    return isSeries
  }
}
