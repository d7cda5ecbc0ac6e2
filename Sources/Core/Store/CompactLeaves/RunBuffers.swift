/// A cursor's memory for the short records of compact leaves, which it expands to full records for a `LeafRun`.
///
/// Runs alternate between two buffers, so that a scan can still use the last key of a run while it examines the next.
struct RunBuffers {
  /// A scan may need only a few rows, so its first run is short and the following ones grow.
  static var firstRecords: Int { 8 }
  static var recordsMax: Int { 128 }

  private static var runBytes: Int {
    recordsMax * (Page.slotCount + Page.recordHeaderCount + ShortRecord.assembledMax) + ShortRecord.bufferCount
  }

  private let memory = UnsafeMutableRawPointer.allocate(
    byteCount: 2 * runBytes + ShortRecord.bufferCount, alignment: 16)
  private var nextRun = 0

  func deallocate() { memory.deallocate() }

  /// A buffer for one key.
  var key: UnsafeMutableRawPointer { memory + 2 * Self.runBytes }

  /// Expands up to `countMax` records from slot `first` on, and stops before a full record. Returns the start of a buffer that begins
  /// with their slots, in the order of the scan.
  mutating func expand(_ leaf: Page, from first: Int, countMax: Int, isForward: Bool)
    -> (start: UnsafeRawPointer, count: Int)
  {
    precondition(countMax <= Self.recordsMax, "a run fits into its buffer")
    let start = memory + nextRun * Self.runBytes
    nextRun = 1 - nextRun
    let step = isForward ? 1 : -1
    var place = countMax * Page.slotCount
    var index = first
    var count = 0
    while count < countMax, leaf.isShort(index) {
      let record = start + place
      let key = leaf.assembleKey(index, in: record + Page.recordHeaderCount)
      let value = leaf.assembleValue(index, in: record + (Page.recordHeaderCount &+ key.count))
      record.storeBytes(of: UInt32(truncatingIfNeeded: key.count | value.count &<< 16).littleEndian, as: UInt32.self)
      start.storeBytes(
        of: UInt16(truncatingIfNeeded: place).littleEndian, toByteOffset: count &* Page.slotCount, as: UInt16.self)
      place &+= Page.recordHeaderCount &+ key.count &+ value.count
      index &+= step
      count &+= 1
    }
    return (UnsafeRawPointer(start), count)
  }
}
