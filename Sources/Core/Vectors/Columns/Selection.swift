/// Some rows of a batch, in some order: a range, or a view of a list of positions.
@usableFromInline package struct Rows {
  @usableFromInline package let count: Int
  /// The first row of a range.
  @usableFromInline package let start: Int
  /// Nil for a range.
  @usableFromInline package let positions: UnsafePointer<Int>?
  /// The number of further rows for which the same expression is certain to be evaluated next.
  @usableFromInline package var following: Int

  /// All rows of a batch.
  @inlinable package init(count: Int) { self.init(0..<count) }

  @inlinable package init(only row: Int) { self.init(row..<row + 1) }

  @inlinable package init(_ range: Range<Int>) {
    count = range.count
    start = range.lowerBound
    positions = nil
    following = 0
  }

  @inlinable package init(_ positions: UnsafePointer<Int>, count: Int) {
    self.count = count
    start = 0
    self.positions = positions
    following = 0
  }

  /// Nil for a list of positions.
  @inlinable package var range: Range<Int>? { positions == nil ? start..<start + count : nil }

  /// Whether each position is larger than the previous one. It takes linear time for a list, and is meant for assertions.
  package var areAscending: Bool { positions == nil || (0..<count).dropFirst().allSatisfy { self[$0 - 1] < self[$0] } }

  /// The position in the batch of one of these rows.
  @inlinable @inline(__always) package subscript(index: Int) -> Int {
    precondition(index >= 0 && index < count, "the index lies within the rows")
    return positions?[index] ?? start &+ index
  }

  /// Returns the first `length` of these rows.
  @inlinable package func prefix(_ length: Int) -> Rows {
    precondition(length >= 0 && length <= count, "a prefix lies within the rows")
    guard let positions else { return Rows(start..<start + length) }
    return Rows(positions, count: length)
  }
}

/// A list of positions of rows, in a buffer that is reused.
///
/// Invariant: the buffer has space for `count` positions.
@usableFromInline package final class Selection {
  @usableFromInline var base = UnsafeMutablePointer<Int>.allocate(capacity: Selection.retainedCapacity)
  @usableFromInline var capacity = Selection.retainedCapacity
  @usableFromInline package internal(set) var count = 0

  @inlinable static var retainedCapacity: Int { 8 }
  /// A smaller buffer grows eightfold, so that it soon holds a batch.
  private static var doubledCapacityMin: Int { 1_000 }

  package init() {}

  deinit { base.deallocate() }

  /// Valid until the selection grows, or is reset.
  @inlinable package var rows: Rows { Rows(base, count: count) }

  @inlinable package subscript(index: Int) -> Int {
    @inline(__always) get {
      precondition(index >= 0 && index < count, "the index lies within the selection")
      return base[index]
    }
    @inline(__always) set {
      precondition(index >= 0 && index < count, "the index lies within the selection")
      base[index] = newValue
    }
  }

  @inlinable @inline(__always) package func append(_ position: Int) {
    if count == capacity { grow(to: count + 1) }
    (base + count).initialize(to: position)
    count &+= 1
  }

  /// Changes the number of positions, and returns the address of the first. The caller must set those that are new.
  @inlinable package func resize(to newCount: Int) -> UnsafeMutablePointer<Int> {
    precondition(newCount >= 0, "a count is not negative")
    if newCount > capacity { grow(to: newCount) }
    count = newCount
    return base
  }

  /// Replaces the positions with those of rows that are not a view of this selection.
  package func assign(_ rows: Rows) {
    assert(rows.positions != UnsafePointer(base), "a selection is not assigned a view of itself")
    count = 0
    let target = resize(to: rows.count)
    for index in 0..<rows.count { target[index] = rows[index] }
  }

  @inlinable package func truncate(to kept: Int) {
    precondition(kept >= 0 && kept <= count, "a selection is truncated to a part of itself")
    count = kept
  }

  @inlinable package func removeAll() { count = 0 }

  /// Removes all positions, and frees a large buffer.
  @inlinable package func reset() {
    count = 0
    if capacity > Self.retainedCapacity { reallocate(capacity: Self.retainedCapacity) }
  }

  @usableFromInline func grow(to needed: Int) {
    reallocate(capacity: max(needed, capacity < Self.doubledCapacityMin ? 8 * capacity : 2 * capacity))
  }

  @usableFromInline @inline(never) func reallocate(capacity: Int) {
    assert(count <= capacity, "the buffer holds all positions")
    let new = UnsafeMutablePointer<Int>.allocate(capacity: capacity)
    ByteSpan.copy(from: base, to: new, count: count * MemoryLayout<Int>.stride)
    base.deallocate()
    base = new
    self.capacity = capacity
  }
}
