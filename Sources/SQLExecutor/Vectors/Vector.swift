import FSSQLTypes

/// The values of one column for some rows, in a buffer that is reused.
///
/// A plan's vectors are created when the plan is compiled, and each consumer holds the vectors that it reads. Only their contents
/// change while the plan runs. Operators and expressions reach values only through this class and `Values`, so these two types
/// alone decide how a column is represented.
final class Vector {
  /// The first `count` elements are initialized.
  private var base = UnsafeMutablePointer<Datum>.allocate(capacity: 1)
  private var capacity = 1
  private(set) var count = 0

  /// `reset` keeps a buffer of up to this many values, so that short statements allocate nothing and idle plans stay small.
  private static let retainedCapacityMax = 16

  deinit {
    base.deinitialize(count: count)
    base.deallocate()
  }

  /// The value is read and written in place, without a copy.
  subscript(row: Int) -> Datum {
    @inline(__always) unsafeAddress { UnsafePointer(address(of: row)) }
    @inline(__always) unsafeMutableAddress { address(of: row) }
  }

  @inline(__always) private func address(of row: Int) -> UnsafeMutablePointer<Datum> {
    precondition(row >= 0 && row < count, "the vector has the row")
    return base + row
  }

  /// Returns a view of some rows. It is valid until the vector changes.
  @inline(__always) func values(at rows: Rows) -> Values { Values(base, count: count, at: rows) }

  /// Returns a view in which every row has the value at `row`. It is valid until the vector changes.
  @inline(__always) func values(repeating row: Int) -> Values { Values(repeating: address(of: row)) }

  var array: [Datum] { Array(UnsafeBufferPointer(start: base, count: count)) }

  /// The approximate memory of the values, in bytes.
  var byteCount: Int {
    var bytes = 0
    for row in 0..<count { bytes += base[row].isScalar ? MemoryLayout<Datum>.stride : base[row].byteCount }
    return bytes
  }

  // MARK: Adding values

  @inline(__always) func reserve(_ more: Int) { if count + more > capacity { grow(to: count + more) } }

  @inline(never) private func grow(to needed: Int) {
    capacity = max(needed, capacity < Batch.sizeMax ? 4 * capacity : 2 * capacity)
    let larger = UnsafeMutablePointer<Datum>.allocate(capacity: capacity)
    larger.moveInitialize(from: base, count: count)
    base.deallocate()
    base = larger
  }

  @inline(__always) func append(_ value: consuming Datum) {
    reserve(1)
    (base + count).initialize(to: value)
    count += 1
  }

  func append(_ value: Datum, count more: Int) {
    reserve(more)
    for _ in 0..<more { append(value) }
  }

  /// Copies the first values of a view of another vector.
  func append(_ values: Values, count more: Int) {
    reserve(more)
    for row in 0..<more { append(values[row]) }
  }

  func append(contentsOf values: [Datum]) {
    reserve(values.count)
    for value in values { append(value) }
  }

  /// Moves the values of some rows here, and leaves nulls in their places.
  func take(_ rows: Rows, from source: Vector) {
    reserve(rows.count)
    for index in 0..<rows.count { append(exchange(&source[rows[index]], with: .null)) }
  }

  /// Moves all values of another vector here, and leaves that one empty.
  func takeAll(from source: Vector) {
    guard count > 0 else { return swapContents(with: source) }
    reserve(source.count)
    (base + count).moveInitialize(from: source.base, count: source.count)
    count += source.count
    source.count = 0
  }

  private func swapContents(with other: Vector) {
    swap(&base, &other.base)
    swap(&capacity, &other.capacity)
    swap(&count, &other.count)
  }

  /// Makes this a vector of one value.
  func assign(_ value: Datum) {
    removeAll()
    append(value)
  }

  // MARK: Removing values

  /// Removes all values except those of some rows, which must be in ascending order.
  func keep(_ rows: Rows) {
    for index in 0..<rows.count where rows[index] != index {
      swap(&address(of: index).pointee, &address(of: rows[index]).pointee)
    }
    truncate(to: rows.count)
  }

  @inline(__always) private func truncate(to kept: Int) {
    for row in kept..<count where !base[row].isScalar { (base + row).deinitialize(count: 1) }
    count = kept
  }

  func removeAll() { truncate(to: 0) }

  /// Removes all values, and frees a large buffer.
  func reset() {
    removeAll()
    guard capacity > Self.retainedCapacityMax else { return }
    base.deallocate()
    capacity = Self.retainedCapacityMax
    base = .allocate(capacity: capacity)
  }
}

/// A read-only view of the values that a vector has for some rows. Index 0 is the first of those rows.
struct Values {
  private let base: UnsafePointer<Datum>
  private let count: Int
  /// Nil if every row has the first value.
  private let rows: Rows?

  fileprivate init(_ base: UnsafePointer<Datum>, count: Int, at rows: Rows) {
    self.base = base
    self.count = count
    self.rows = rows
  }

  fileprivate init(repeating value: UnsafePointer<Datum>) {
    base = value
    count = 1
    rows = nil
  }

  subscript(index: Int) -> Datum {
    @inline(__always) unsafeAddress {
      let row = rows?[index] ?? 0
      precondition(row >= 0 && row < count, "the vector has the row")
      return base + row
    }
  }
}

extension Datum {
  /// Whether the value refers to no other memory.
  @inline(__always) var isScalar: Bool {
    switch self {
    case .null, .bool, .int, .float: true
    default: false
    }
  }
}

extension Array where Element == Vector {
  /// Returns one row of these vectors.
  func row(_ row: Int) -> [Datum] { map { $0[row] } }

  func removeValues() { for vector in self { vector.removeAll() } }
  func reset() { for vector in self { vector.reset() } }
}

extension Array {
  /// Empties an array that the next batch or execution fills again. A small buffer is kept.
  @inline(__always) mutating func recycle() {
    // For a single element, this costs a third of `removeAll`.
    if count == 1, capacity <= 32 { removeLast() } else if !isEmpty { removeAll(keepingCapacity: capacity <= 32) }
  }
}
