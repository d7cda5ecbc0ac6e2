import FSSQLTypes
import FSVectors

/// The values of one column for some rows, in buffers that are reused.
///
/// A plan's vectors are created when the plan is compiled, and each consumer holds the vectors that it reads. Only their contents
/// change while the plan runs.
///
///              `beginTyped`, `makeTyped`, or copying typed rows
///     Datums ────────────────────────────────────────────────────► typed (a `ColumnVector`)
///            ◄────────────────────────────────────────────────────
///              `removeAll`, `materialize`, or a value that does not fit
///
/// Every method works in both states, so only code that wants to be fast asks which one a vector is in (Docs/Decisions/0098). A typed
/// vector has no string longer than `SQLLimits.typedValueBytesMax`.
///
/// Invariants:
/// 1. A typed vector has a column and no `Datum`s.
/// 2. The column of any other vector is empty.
@usableFromInline package final class Vector {
  /// The first `datumCount` elements are initialized. There are none while the vector is typed.
  @usableFromInline var base = UnsafeMutablePointer<Datum>.allocate(capacity: 1)
  @usableFromInline var capacity = 1
  @usableFromInline var datumCount = 0
  /// Kept for the next batch until `reset`. It is empty unless `isTyped`.
  @usableFromInline var storage: ColumnVector?
  @usableFromInline var isTyped = false

  /// `reset` keeps a buffer of up to this many values, so that short statements allocate nothing and idle plans stay small.
  @inlinable static var retainedCapacityMax: Int { 16 }

  package init() {}

  deinit {
    base.deinitialize(count: datumCount)
    base.deallocate()
  }

  @inlinable package var count: Int { @inline(__always) get { isTyped ? typedCount : datumCount } }
  @inlinable var typedCount: Int { storage?.count ?? 0 }

  /// The typed values, to which a producer may append. Nil while the vector holds `Datum`s.
  @inlinable package var column: ColumnVector? { isTyped ? storage : nil }
  /// Nil while the vector holds `Datum`s. Valid until the vector changes.
  @inlinable package var typed: ColumnView? { isTyped ? storage?.view : nil }

  /// Release builds omit it.
  @inline(__always) private func assertInvariants() {
    assert(!isTyped || storage != nil && datumCount == 0, "a typed vector has only typed values")
    assert(isTyped || typedCount == 0, "a vector of Datums has no typed values")
  }

  // MARK: Reading

  /// A `Datum` is written in place. A typed value is converted on each read, and a write materializes the vector.
  @inlinable package subscript(row: Int) -> Datum {
    @inline(__always) get { hasDatum(at: row) ? base[row] : typedValue(at: row) }
    @inline(__always) _modify {
      if isTyped { materialize() }
      precondition(hasDatum(at: row), "the vector has the row")
      yield &base[row]
    }
  }

  @inlinable @inline(__always) func hasDatum(at row: Int) -> Bool {
    UInt(bitPattern: row) < UInt(bitPattern: datumCount)
  }

  @usableFromInline @inline(never) func typedValue(at row: Int) -> Datum { Datum(typedView, at: row) }

  @inlinable var typedView: ColumnView {
    guard let typed else { preconditionFailure("the vector has the row") }
    return typed
  }

  @inlinable package func isNull(at row: Int) -> Bool {
    hasDatum(at: row) ? base[row].isNull : typedView.isNull(at: row)
  }

  /// Like `Datum.compare`.
  package func compare(at row: Int, with other: Vector, at otherRow: Int) -> Int {
    guard isTyped, other.isTyped else { return self[row].order(other[otherRow]) }
    return typedView.compare(at: row, with: other.typedView, at: otherRow)
  }

  /// Returns a view of some rows. It is valid until the vector changes.
  @inlinable @inline(__always) package func values(at rows: Rows) -> Values {
    Values(UnsafeBufferPointer(start: base, count: datumCount), typed, at: rows)
  }

  /// Returns a view in which every row has the value at `row`. It is valid until the vector changes.
  @inlinable @inline(__always) package func values(repeating row: Int) -> Values {
    guard hasDatum(at: row) else {
      return Values(UnsafeBufferPointer(start: nil, count: 0), typedView.slice(row..<row + 1), at: nil)
    }
    return Values(UnsafeBufferPointer(start: base + row, count: 1), nil, at: nil)
  }

  package var array: [Datum] {
    guard let typed else { return Array(UnsafeBufferPointer(start: base, count: datumCount)) }
    return (0..<typed.count).map { Datum(typed, at: $0) }
  }

  /// The approximate memory of the values as `Datum`s, in bytes. A typed vector takes less, but can be materialized at any time.
  package var byteCount: Int {
    if let column { return column.count * column.type.datumBytes + column.stringBytes }
    var bytes = 0
    for row in 0..<datumCount { bytes += base[row].isScalar ? MemoryLayout<Datum>.stride : base[row].byteCount }
    return bytes
  }

  /// Like `byteCount`, for some rows.
  package func byteCount(at rows: Rows) -> Int {
    guard let column = typed else { return (0..<rows.count).reduce(0) { $0 + self[rows[$1]].byteCount } }
    let fixed = rows.count * column.type.datumBytes
    return column.type.hasBytes ? (0..<rows.count).reduce(fixed) { $0 + column.bytes(at: rows[$1]).count } : fixed
  }

  /// Visits those of the first `count` floating-point numbers that are not null, with their rows.
  @inlinable @inline(__always) package func forEachFloat(count: Int, _ visit: (Int, Double) throws -> Void) rethrows {
    let column = typed
    for row in 0..<count {
      let value: Double
      if let column {
        guard !column.isNull(at: row) else { continue }
        value = column.double(at: row)
      } else {
        guard case .float(let double) = self[row] else { continue }
        value = double
      }
      try visit(row, value)
    }
  }

  // MARK: Changing the representation

  /// Removes all values, and returns the column to which typed ones can be appended.
  @discardableResult package func beginTyped(_ type: VectorType, scale: Int = 0) -> ColumnVector {
    assertInvariants()
    truncateDatums(to: 0)
    let column = storage ?? ColumnVector()
    column.begin(type, scale: scale)
    storage = column
    isTyped = true
    return column
  }

  /// Converts the values if they all fit. Returns whether the vector has that type afterwards.
  @discardableResult package func makeTyped(_ type: VectorType) -> Bool {
    assertInvariants()
    if let column { return column.type == type }
    let column = storage ?? ColumnVector()
    storage = column
    column.begin(type)
    column.reserve(datumCount)
    for row in 0..<datumCount {
      guard base[row].append(to: column) else {
        column.begin(type)
        return false
      }
    }
    truncateDatums(to: 0)
    isTyped = true
    return true
  }

  /// Converts typed values to `Datum`s, so that reading them repeatedly is cheap.
  @usableFromInline @inline(never) package func materialize() {
    assertInvariants()
    guard let column else { return }
    let view = column.view
    isTyped = false
    storage = nil
    reserve(view.count)
    for row in 0..<view.count { appendDatum(Datum(view, at: row)) }
    withExtendedLifetime(column) {}
  }

  // MARK: Adding values

  /// Prepares for more `Datum`s.
  @inlinable @inline(__always) package func reserve(_ more: Int) {
    if datumCount + more > capacity { grow(to: datumCount + more) }
  }

  @usableFromInline @inline(never) func grow(to needed: Int) {
    guard !isTyped else { return }
    capacity = max(needed, capacity < SQLLimits.batchRowsMax ? 4 * capacity : 2 * capacity)
    let larger = UnsafeMutablePointer<Datum>.allocate(capacity: capacity)
    larger.moveInitialize(from: base, count: datumCount)
    base.deallocate()
    base = larger
  }

  /// A typed vector stays typed if the value fits.
  @inlinable @inline(__always) package func append(_ value: consuming Datum) {
    if isTyped { appendToColumn(value) } else { appendDatum(value) }
  }

  @inlinable @inline(__always) func appendDatum(_ value: consuming Datum) {
    assert(!isTyped, "a typed vector has only typed values")
    reserve(1)
    (base + datumCount).initialize(to: value)
    datumCount += 1
  }

  @usableFromInline @inline(never) func appendToColumn(_ value: Datum) {
    if let storage, value.append(to: storage) { return }
    materialize()
    appendDatum(value)
  }

  package func append(_ value: Datum, count more: Int) {
    if more > 0, let column, value.isScalar, value.append(to: column) {
      guard !value.isNull else { return column.appendNulls(count: more - 1) }
      let word = column.view.word(at: column.count - 1)
      return column.extend(by: more - 1).initialize(repeating: word, count: more - 1)
    }
    reserve(more)
    for _ in 0..<more { append(value) }
  }

  /// Copies the first values of a view of another vector. An empty vector takes the representation of the source.
  @inlinable package func append(_ values: Values, count more: Int) {
    if let source = values.column, let rows = values.rows, appendTyped(rows.prefix(more), of: source) { return }
    reserve(more)
    for row in 0..<more { append(values[row]) }
  }

  /// Copies some rows of another vector.
  @inlinable package func append(_ rows: Rows, of source: Vector) { append(source.values(at: rows), count: rows.count) }

  /// Returns false if the rows have to be appended as `Datum`s.
  @usableFromInline @inline(never) func appendTyped(_ rows: Rows, of source: ColumnView) -> Bool {
    guard rows.count > 0 else { return true }
    // A short first batch must not turn all later ones into `Datum`s. The attempt costs no more than appending the rows.
    guard isTyped || datumCount <= rows.count && makeTyped(source.type) else { return false }
    if storage?.append(rows, of: source) == true { return true }
    materialize()
    return false
  }

  @inlinable package func append(contentsOf values: [Datum]) {
    reserve(values.count)
    for value in values { append(value) }
  }

  /// Like `append`, but an empty vector shares the strings of a typed source, and keeps all of them in memory until it changes.
  package func gather(_ rows: Rows, of source: Vector) {
    guard let column = source.column, count == 0, rows.count > 0 else { return append(rows, of: source) }
    beginTyped(column.type).gather(rows, of: column)
  }

  /// Like `gather`, for rows that the source does not need any more. It may leave nulls in their places.
  package func take(_ rows: Rows, from source: Vector) {
    guard !source.isTyped else { return gather(rows, of: source) }
    reserve(rows.count)
    for index in 0..<rows.count { append(exchange(&source[rows[index]], with: .null)) }
  }

  /// Moves all values of another vector here, and leaves that one empty. Strings of rows that it has dropped are left behind.
  package func takeAll(from source: Vector) {
    assert(source !== self, "values move between two vectors")
    guard !isTyped, !source.isTyped else { return takeAllTyped(from: source) }
    guard datumCount > 0 else { return swapDatums(with: source) }
    reserve(source.datumCount)
    (base + datumCount).moveInitialize(from: source.base, count: source.datumCount)
    datumCount += source.datumCount
    source.datumCount = 0
  }

  @inline(never) private func takeAllTyped(from source: Vector) {
    if count == 0, source.column?.isPacked == true {
      swapContents(with: source)
    } else {
      append(Rows(count: source.count), of: source)
    }
    source.removeAll()
  }

  package func swapContents(with other: Vector) {
    swapDatums(with: other)
    swap(&storage, &other.storage)
    swap(&isTyped, &other.isTyped)
  }

  private func swapDatums(with other: Vector) {
    swap(&base, &other.base)
    swap(&capacity, &other.capacity)
    swap(&datumCount, &other.datumCount)
  }

  /// Makes this a vector of one value.
  @inlinable package func assign(_ value: Datum) {
    removeAll()
    appendDatum(value)
  }

  // MARK: Removing values

  /// Removes all values except those of some rows, which must be in ascending order.
  package func keep(_ rows: Rows) {
    if let column { return column.keep(rows) }
    assert(rows.areAscending, "rows are kept in their order")
    for index in 0..<rows.count where rows[index] != index {
      precondition(hasDatum(at: index) && hasDatum(at: rows[index]), "the vector has the row")
      swap(&base[index], &base[rows[index]])
    }
    truncateDatums(to: rows.count)
  }

  @inlinable @inline(__always) func truncateDatums(to kept: Int) {
    for row in kept..<datumCount where !base[row].isScalar { (base + row).deinitialize(count: 1) }
    datumCount = kept
  }

  @inlinable package func removeAll() {
    if isTyped { removeTypedValues() } else { truncateDatums(to: 0) }
  }

  @usableFromInline func removeTypedValues() {
    assertInvariants()
    isTyped = false
    storage?.begin(.integer)
  }

  /// Removes all values, and frees large buffers.
  @inlinable package func reset() {
    truncateDatums(to: 0)
    if storage != nil {
      storage = nil
      isTyped = false
    }
    guard capacity > Self.retainedCapacityMax else { return }
    base.deallocate()
    capacity = Self.retainedCapacityMax
    base = .allocate(capacity: capacity)
  }
}

/// A read-only view of the values that a vector has for some rows. Index 0 is the first of those rows.
@usableFromInline package struct Values {
  /// Empty if the vector is typed.
  @usableFromInline let datums: UnsafeBufferPointer<Datum>
  /// All rows of a typed vector.
  @usableFromInline package let column: ColumnView?
  /// Nil if every row has the first value.
  @usableFromInline package let rows: Rows?

  @inlinable init(_ datums: UnsafeBufferPointer<Datum>, _ column: ColumnView?, at rows: Rows?) {
    self.datums = datums
    self.column = column
    self.rows = rows
  }

  /// One typed value for each index. Nil unless the vector is typed and the rows are a range.
  @inlinable package var typed: ColumnView? {
    guard let column, let range = rows?.range else { return nil }
    return column.slice(range)
  }

  /// A typed value is converted on each read.
  @inlinable package subscript(index: Int) -> Datum {
    @inline(__always) get {
      let row = rows?[index] ?? 0
      return hasDatum(at: row) ? datums[row] : typedValue(at: row)
    }
  }

  @usableFromInline func typedValue(at row: Int) -> Datum { Datum(typedView, at: row) }

  @inlinable @inline(__always) package func isNull(at index: Int) -> Bool {
    let row = rows?[index] ?? 0
    return hasDatum(at: row) ? datums[row].isNull : typedView.isNull(at: row)
  }

  /// The value must be a boolean or null.
  @inlinable @inline(__always) package func isTrue(at index: Int) -> Bool {
    let row = rows?[index] ?? 0
    return hasDatum(at: row) ? datums[row].isTrue : typedView.word(at: row) != 0
  }

  @inlinable @inline(__always) func hasDatum(at row: Int) -> Bool {
    UInt(bitPattern: row) < UInt(bitPattern: datums.count)
  }

  @inlinable var typedView: ColumnView {
    guard let column else { preconditionFailure("the vector has the row") }
    return column
  }
}

extension Datum {
  /// Whether the value refers to no other memory.
  @inlinable @inline(__always) package var isScalar: Bool {
    switch self {
    case .null, .bool, .int, .float: true
    default: false
    }
  }

  /// Like `compare`, but makes no call for two integers.
  @inlinable @inline(__always) package func order(_ other: Datum) -> Int {
    guard case .int(let a) = self, case .int(let b) = other else { return compare(other) }
    return a < b ? -1 : a == b ? 0 : 1
  }
}

extension Array where Element == Vector {
  /// Returns one row of these vectors.
  @inlinable package func row(_ row: Int) -> [Datum] { map { $0[row] } }

  @inlinable package func removeValues() { forEachUnretained { $0.removeAll() } }
  @inlinable package func reset() { forEachUnretained { $0.reset() } }

  /// The array keeps its vectors alive. Retaining each one would cost more than emptying it.
  @inlinable @inline(__always) func forEachUnretained(_ body: (Vector) -> Void) {
    for position in indices { Unmanaged.passUnretained(self[position])._withUnsafeGuaranteedRef(body) }
    withExtendedLifetime(self) {}
  }
}

extension Array {
  /// Empties an array that the next batch or execution fills again. A small buffer is kept.
  @inlinable @inline(__always) package mutating func recycle() {
    // For a single element, this costs a third of `removeAll`.
    if count == 1, capacity <= 32 { removeLast() } else if !isEmpty { removeAll(keepingCapacity: capacity <= 32) }
  }
}
