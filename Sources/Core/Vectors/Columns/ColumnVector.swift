/// Typed values, in buffers that are reused. The overview of the module describes their words and marks.
///
/// Strings lie in an arena, to which bytes are only ever added. `gather` therefore need not copy them: its result *borrows* the
/// arena of its source. The owner starts a new arena if it is emptied while the old one is borrowed, and a borrower copies its
/// strings before it adds any.
///
/// Invariants:
/// 1. All allocated marks from `count` on are zero, so appending an ordinary value does not touch them.
/// 2. Unless `hasMarks`, all allocated marks are zero.
/// 3. The buffers have space for `count` rows, and an own arena for `arenaCount` bytes.
/// 4. A column that borrows its arena is not packed.
@usableFromInline package final class ColumnVector {
  /// A buffer for strings. It is a class so that it lives as long as any column refers to it.
  private final class Arena {
    let base: UnsafeMutableRawPointer

    init(capacity: Int) { base = .allocate(byteCount: capacity + ByteSpan.slackBytes, alignment: 16) }
    deinit { base.deallocate() }
  }

  @usableFromInline package internal(set) var type = VectorType.integer
  /// The scale of the words of a decimal column, and 0 for other types.
  @usableFromInline package internal(set) var scale = 0
  @usableFromInline package internal(set) var count = 0

  /// Not allocated while `capacity` is 0.
  @usableFromInline var words = ColumnVector.noWords
  @usableFromInline var capacity = 0
  @usableFromInline var marks: UnsafeMutablePointer<UInt8>?
  @usableFromInline var hasMarks = false

  private var arena: Arena?
  @usableFromInline var arenaBase = ColumnVector.noBytes
  @usableFromInline var arenaCount = 0
  /// -1 while the arena is borrowed, so that nothing fits.
  @usableFromInline var arenaCapacity = 0
  /// Whether the arena has only the strings of this column's rows.
  package private(set) var isPacked = true

  private static var noBytes: UnsafeMutableRawPointer { UnsafeMutableRawPointer(mutating: ColumnView.emptyArena) }
  private static var noWords: UnsafeMutablePointer<Int64> { noBytes.assumingMemoryBound(to: Int64.self) }
  private static var capacityMin: Int { 128 }
  private static var arenaCapacityMin: Int { 4_096 }

  /// Allocates no buffer.
  package init() {}

  deinit { freeRows() }

  /// Valid until the column changes.
  @inlinable package var view: ColumnView {
    ColumnView(
      type, scale: scale, count: count, words: words, marks: hasMarks ? UnsafePointer(marks) : nil,
      arena: UnsafeRawPointer(arenaBase))
  }

  /// The total length of the strings. It takes constant time if the column `isPacked`.
  package var stringBytes: Int {
    guard !isPacked else { return arenaCount }
    let words = words
    var total = 0
    for row in 0..<count { total &+= ByteSpan.length(words[row]) }
    return total
  }

  /// It takes linear time, so it runs only when the rows are moved or freed. Release builds omit it.
  @inline(__always) private func assertInvariants() {
    assert(count <= capacity, "the buffers hold all rows")
    assert(areMarksZero(from: hasMarks ? count : 0), "unused marks are zero")
    assert(isBorrowing || arenaCount <= arenaCapacity, "the arena holds all strings")
    assert(!isBorrowing || !isPacked, "a borrowed arena may have the strings of other rows")
  }

  private func areMarksZero(from first: Int) -> Bool {
    guard let marks else { return true }
    return (first..<capacity).allSatisfy { marks[$0] == 0 }
  }

  // MARK: Emptying

  /// Removes all values and sets the type. The buffers are kept.
  package func begin(_ type: VectorType, scale: Int = 0) {
    precondition(scale == 0 || type == .decimal && scale > 0 && scale <= ScaledDecimal.scaleMax, "the scale is valid")
    truncate(to: 0)
    self.type = type
    self.scale = scale
    hasMarks = false
    if isBorrowing || !isKnownUniquelyReferenced(&arena) { dropArena() }
    arenaCount = 0
    isPacked = true
  }

  /// Removes all values, and frees the buffers.
  package func reset() {
    begin(type)
    dropArena()
    freeRows()
    words = Self.noWords
    marks = nil
    capacity = 0
  }

  private func freeRows() {
    assertInvariants()
    if capacity > 0 { words.deallocate() }
    marks?.deallocate()
  }

  /// Like `begin` followed by `extend`.
  @usableFromInline package func overwrite(_ type: VectorType, scale: Int = 0, count: Int) -> UnsafeMutablePointer<
    Int64
  > {
    begin(type, scale: scale)
    return extend(by: count)
  }

  // MARK: Adding rows

  @inlinable @inline(__always) package func reserve(_ rows: Int) {
    if rows > capacity &- count { grow(to: count + rows) }
  }

  @usableFromInline @inline(never) func grow(to needed: Int) {
    let newCapacity = max(needed, 2 * capacity, Self.capacityMin)
    let newWords = UnsafeMutablePointer<Int64>.allocate(capacity: newCapacity)
    ByteSpan.copy(from: words, to: newWords, count: count * MemoryLayout<Int64>.stride)
    var newMarks: UnsafeMutablePointer<UInt8>?
    if hasMarks, let marks {
      let larger = Self.zeroMarks(capacity: newCapacity)
      ByteSpan.copy(from: marks, to: larger, count: count)
      newMarks = larger
    }
    freeRows()
    words = newWords
    marks = newMarks
    capacity = newCapacity
  }

  /// Adds rows whose marks are zero, and returns the address of their words, which the caller must set. The address is valid until
  /// further rows are added.
  @inlinable package func extend(by rows: Int) -> UnsafeMutablePointer<Int64> {
    precondition(rows >= 0, "a count is not negative")
    // Copying the strings reads all words, so it cannot wait until some are uninitialized.
    if isBorrowing { growArena(by: 0) }
    reserve(rows)
    count &+= rows
    return words + (count &- rows)
  }

  @inlinable @inline(__always) package func append(word: Int64) {
    reserve(1)
    words[count] = word
    count &+= 1
  }

  @inlinable package func appendNull() {
    append(word: 0)
    setNull(at: count &- 1)
  }

  package func appendNulls(count more: Int) {
    reserve(more)
    for _ in 0..<more { appendNull() }
  }

  /// The string must not be longer than `ByteSpan.lengthMax`, and must not lie in this column's own arena.
  @inlinable package func append(bytes: UnsafeRawBufferPointer) { append(word: store(bytes: bytes)) }

  /// Appends a decimal, and raises the column's scale if that is needed. Returns false, and adds nothing, if this value or an
  /// earlier one does not fit in a word at the common scale.
  @inlinable @inline(__always) package func append(coefficient: Int64, scale: Int) -> Bool {
    guard scale == self.scale else { return append(rescaling: coefficient, from: scale) }
    append(word: coefficient)
    return true
  }

  @usableFromInline func append(rescaling coefficient: Int64, from ownScale: Int) -> Bool {
    guard ownScale >= 0, ownScale <= scale || raiseScale(to: ownScale) else { return false }
    let hiddenZeros = scale - ownScale
    let (word, overflow) = coefficient.multipliedReportingOverflow(by: ScaledDecimal.powerOfTen(hiddenZeros))
    guard !overflow else { return false }
    append(word: word)
    if hiddenZeros > 0 { mutableMarks()[count - 1] = UInt8(hiddenZeros) }
    return true
  }

  private func raiseScale(to larger: Int) -> Bool {
    precondition(type == .decimal, "only decimals have a scale")
    guard larger <= ScaledDecimal.scaleMax, appendHiddenZeros(larger - scale, from: 0) else { return false }
    scale = larger
    return true
  }

  /// Multiplies the words from `first` on by a power of ten, and adds the exponent to their marks. Returns false, and changes
  /// nothing, if one would overflow.
  private func appendHiddenZeros(_ zeros: Int, from first: Int) -> Bool {
    guard zeros > 0 else { return true }
    let factor = ScaledDecimal.powerOfTen(zeros)
    for row in first..<count where words[row].multipliedReportingOverflow(by: factor).overflow { return false }
    for row in first..<count where marks?[row] != ColumnView.nullMark {
      words[row] &*= factor
      mutableMarks()[row] += UInt8(zeros)
    }
    return true
  }

  // MARK: Changing rows

  /// Returns the address of the first row's mark. It is valid until rows are added. The column must not be empty.
  @inlinable package func mutableMarks() -> UnsafeMutablePointer<UInt8> {
    hasMarks = true
    return marks ?? allocateMarks()
  }

  @usableFromInline @inline(never) func allocateMarks() -> UnsafeMutablePointer<UInt8> {
    let allocated = Self.zeroMarks(capacity: capacity)
    marks = allocated
    return allocated
  }

  private static func zeroMarks(capacity: Int) -> UnsafeMutablePointer<UInt8> {
    let marks = UnsafeMutablePointer<UInt8>.allocate(capacity: capacity)
    marks.initialize(repeating: 0, count: capacity)
    return marks
  }

  /// Replaces a value, which may be null, with one whose mark is zero.
  @inlinable @inline(__always) package func set(word: Int64, at row: Int) {
    precondition(UInt(bitPattern: row) < UInt(bitPattern: count), "the column has the row")
    words[row] = word
    marks?[row] = 0
  }

  @inlinable package func setNull(at row: Int) {
    precondition(UInt(bitPattern: row) < UInt(bitPattern: count), "the column has the row")
    words[row] = 0
    mutableMarks()[row] = ColumnView.nullMark
  }

  /// Sets those rows to null that are null in a view of the same length.
  @usableFromInline package func setNulls(of source: ColumnView) {
    assert(source.count == count, "a result has as many rows as its operands")
    guard let sourceMarks = source.marks else { return }
    let mask = source.indexMask
    for row in 0..<source.count where sourceMarks[row & mask] == ColumnView.nullMark { setNull(at: row) }
  }

  // MARK: Strings

  @inlinable var isBorrowing: Bool { arenaCapacity < 0 }

  @inlinable @inline(__always) package func reserveBytes(_ bytes: Int) {
    if bytes > arenaCapacity &- arenaCount { growArena(by: bytes) }
  }

  /// Adds bytes to the arena, which the caller must set. Returns their address, which is valid until the arena grows again, and
  /// their offset. The slack after them may be overwritten too, unless `bytes` is 0.
  @inlinable @inline(__always) package func extendArena(by bytes: Int) -> (start: UnsafeMutableRawPointer, offset: Int)
  {
    precondition(bytes >= 0, "a length is not negative")
    reserveBytes(bytes)
    let offset = arenaCount
    arenaCount = offset &+ bytes
    return (arenaBase + offset, offset)
  }

  /// Copies a string into the arena, and returns its word.
  @inlinable @inline(__always) package func store(bytes: UnsafeRawBufferPointer) -> Int64 {
    precondition(bytes.count <= ByteSpan.lengthMax, "the length of a string fits in its word")
    let (start, offset) = extendArena(by: bytes.count)
    if let source = bytes.baseAddress { ByteSpan.copy(from: source, to: start, count: bytes.count) }
    return ByteSpan.word(offset: offset, length: bytes.count)
  }

  /// Moves the strings to a larger arena. An owner's words stay the same. A borrower copies only its own strings.
  @usableFromInline @inline(never) func growArena(by bytes: Int) {
    let wasBorrowing = isBorrowing
    let used = wasBorrowing ? stringBytes : arenaCount
    let old = arena
    let oldBase = arenaBase
    arenaCapacity = max(used + bytes, 2 * used, Self.arenaCapacityMin)
    let new = Arena(capacity: arenaCapacity)
    arena = new
    arenaBase = new.base
    if wasBorrowing {
      arenaCount = 0
      isPacked = true
      copyStrings(from: 0, in: oldBase)
    } else {
      ByteSpan.copy(from: oldBase, to: new.base, count: used)
    }
    withExtendedLifetime(old) {}
  }

  /// Copies the strings of the rows from `first` on, whose words still refer to another arena, and changes their words.
  private func copyStrings(from first: Int, in source: UnsafeRawPointer) {
    let words = words
    let end = count
    var total = 0
    for row in first..<end { total &+= ByteSpan.length(words[row]) }
    var offset = extendArena(by: total).offset
    let target = arenaBase
    for row in first..<end {
      let length = ByteSpan.length(words[row])
      ByteSpan.copy(from: source + ByteSpan.offset(words[row]), to: target + offset, count: length)
      words[row] = length == 0 ? 0 : ByteSpan.word(offset: offset, length: length)
      offset &+= length
    }
  }

  private func dropArena() {
    arena = nil
    arenaBase = Self.noBytes
    arenaCapacity = 0
  }

  // MARK: Copying rows

  /// Appends some rows of another column, and copies their strings. An empty column takes the type of the source. Returns false,
  /// and adds nothing, if the types differ or a decimal does not fit in a word at the common scale.
  package func append(_ rows: Rows, of source: ColumnView) -> Bool {
    if count == 0 { begin(source.type, scale: source.scale) }
    guard type == source.type, source.scale <= scale || raiseScale(to: source.scale) else { return false }
    let first = count
    appendWords(rows, of: source)
    if type.hasBytes { copyStrings(from: first, in: source.arena) }
    guard appendHiddenZeros(scale - source.scale, from: first) else {
      truncate(to: first)
      return false
    }
    return true
  }

  /// Replaces the contents with some rows of another column, whose strings are borrowed.
  package func gather(_ rows: Rows, of source: ColumnVector) {
    precondition(source !== self, "a column gathers the rows of another one")
    begin(source.type, scale: source.scale)
    appendWords(rows, of: source.view)
    guard type.hasBytes else { return }
    arena = source.arena
    arenaBase = source.arenaBase
    arenaCapacity = -1
    isPacked = false
  }

  /// Returns a view of some rows of another column. Unless they are a range, this column serves as the buffer for their words, and
  /// loses its contents. The view is valid until either column changes.
  package func view(of rows: Rows, in source: ColumnView) -> ColumnView {
    if let range = rows.range { return source.slice(range) }
    begin(.integer)
    appendWords(rows, of: source)
    return ColumnView(
      source.type, scale: source.scale, count: count, words: words, marks: view.marks, arena: source.arena)
  }

  /// Copies words and marks as they are.
  private func appendWords(_ rows: Rows, of source: ColumnView) {
    guard rows.count > 0 else { return }
    let first = count
    Self.copy(rows, of: source, from: source.words, to: extend(by: rows.count))
    if let marks = source.marks { Self.copy(rows, of: source, from: marks, to: mutableMarks() + first) }
  }

  /// Copies either the words or the marks of some rows. The target may be the source if the rows are in ascending order.
  @inline(__always) private static func copy<Unit: BitwiseCopyable>(
    _ rows: Rows, of view: ColumnView, from source: UnsafePointer<Unit>, to target: UnsafeMutablePointer<Unit>
  ) {
    let view = view
    let start = rows.start
    if let positions = rows.positions {
      for index in 0..<rows.count { target[index] = source[view.index(of: positions[index])] }
    } else {
      precondition(start >= 0 && rows.count <= view.count - start, "the column has the rows")
      for index in 0..<rows.count { target[index] = source[(start &+ index) & view.indexMask] }
    }
  }

  // MARK: Removing rows

  /// Removes all rows except some, which must be in ascending order.
  package func keep(_ rows: Rows) {
    assert(rows.areAscending, "rows are kept in their order")
    precondition(rows.count <= count, "the column has the rows")
    Self.copy(rows, of: view, from: UnsafePointer(words), to: words)
    if hasMarks, let marks { Self.copy(rows, of: view, from: UnsafePointer(marks), to: marks) }
    truncate(to: rows.count)
  }

  package func truncate(to kept: Int) {
    precondition(kept >= 0 && kept <= count, "a column is truncated to a part of itself")
    if hasMarks, let marks { (marks + kept).update(repeating: 0, count: count - kept) }
    if kept < count, type.hasBytes { isPacked = false }
    count = kept
  }
}
