/// Some rows of a batch, in some order: a range, or a view of a `Selection`.
struct Rows {
  let count: Int
  /// The first row of a range.
  private let start: Int
  /// Nil for a range.
  private let positions: UnsafePointer<Int>?
  /// The number of further rows for which the same expression is certain to be evaluated next.
  var following = 0

  /// All rows of a batch.
  init(count: Int) { self.init(0..<count) }

  init(only row: Int) { self.init(row..<row + 1) }

  init(_ range: Range<Int>) {
    count = range.count
    start = range.lowerBound
    positions = nil
  }

  fileprivate init(_ positions: UnsafePointer<Int>, count: Int) {
    self.count = count
    start = 0
    self.positions = positions
  }

  /// The position in the batch of one of these rows.
  @inline(__always) subscript(index: Int) -> Int {
    precondition(index >= 0 && index < count, "the index lies within the rows")
    return positions?[index] ?? start &+ index
  }
}

/// A list of positions of rows, in a buffer that is reused.
final class Selection {
  private var base = UnsafeMutablePointer<Int>.allocate(capacity: Selection.retainedCapacity)
  private var capacity = Selection.retainedCapacity
  private(set) var count = 0

  private static let retainedCapacity = 8

  deinit { base.deallocate() }

  /// Valid until a position is appended, or the selection is reset.
  var rows: Rows { Rows(base, count: count) }

  subscript(index: Int) -> Int {
    @inline(__always) get { rows[index] }
    @inline(__always) set {
      precondition(index >= 0 && index < count, "the index lies within the selection")
      base[index] = newValue
    }
  }

  @inline(__always) func append(_ position: Int) {
    if count == capacity { reallocate(capacity: capacity < Batch.sizeMax ? 8 * capacity : 2 * capacity) }
    (base + count).initialize(to: position)
    count += 1
  }

  /// Replaces the positions with those of rows that are not a view of this selection.
  func assign(_ rows: Rows) {
    count = 0
    if rows.count > capacity { reallocate(capacity: rows.count) }
    for index in 0..<rows.count { append(rows[index]) }
  }

  func truncate(to kept: Int) {
    precondition(kept >= 0 && kept <= count, "a selection is truncated to a part of itself")
    count = kept
  }

  func removeAll() { count = 0 }

  /// Removes all positions, and frees a large buffer.
  func reset() {
    count = 0
    if capacity > Self.retainedCapacity { reallocate(capacity: Self.retainedCapacity) }
  }

  @inline(never) private func reallocate(capacity: Int) {
    let new = UnsafeMutablePointer<Int>.allocate(capacity: capacity)
    new.moveInitialize(from: base, count: count)
    base.deallocate()
    base = new
    self.capacity = capacity
  }
}
