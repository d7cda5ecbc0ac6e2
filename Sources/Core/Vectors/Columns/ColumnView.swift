/// A read-only view of typed values. It owns nothing, and is valid until its column changes.
@usableFromInline package struct ColumnView {
  @usableFromInline package let type: VectorType
  /// The scale of the words of a decimal column, and 0 for other types.
  @usableFromInline package let scale: Int
  @usableFromInline package let count: Int
  @usableFromInline package let words: UnsafePointer<Int64>
  /// Nil if all marks are zero.
  @usableFromInline package let marks: UnsafePointer<UInt8>?
  @usableFromInline package let arena: UnsafeRawPointer
  /// The value of a row is at the index `row & indexMask`. The mask is 0 for a constant, so one loop serves constants and columns.
  @usableFromInline package let indexMask: Int

  @inlinable package static var nullMark: UInt8 { 0xFF }

  /// The arena of a column without any bytes. It has only the slack.
  @inlinable static var emptyArena: UnsafeRawPointer {
    UnsafeRawPointer(("----------------" as StaticString).utf8Start)
  }

  /// The buffers must satisfy the invariants of the module. A constant has a single word and mark.
  @inlinable package init(
    _ type: VectorType, scale: Int = 0, count: Int, words: UnsafePointer<Int64>, marks: UnsafePointer<UInt8>?,
    arena: UnsafeRawPointer? = nil, isConstant: Bool = false
  ) {
    self.type = type
    self.scale = scale
    self.count = count
    self.words = words
    self.marks = marks
    self.arena = arena ?? Self.emptyArena
    indexMask = isConstant ? 0 : -1
  }

  /// Whether all rows share the first word and mark.
  @inlinable package var isConstant: Bool { indexMask == 0 }

  // MARK: Single values

  @inlinable @inline(__always) func index(of row: Int) -> Int {
    precondition(UInt(bitPattern: row) < UInt(bitPattern: count), "the column has the row")
    return row & indexMask
  }

  @inlinable @inline(__always) package func word(at row: Int) -> Int64 { words[index(of: row)] }
  @inlinable @inline(__always) package func mark(at row: Int) -> UInt8 { marks?[index(of: row)] ?? 0 }
  @inlinable @inline(__always) package func isNull(at row: Int) -> Bool { mark(at: row) == Self.nullMark }
  @inlinable @inline(__always) package func double(at row: Int) -> Double { Double(word: word(at: row)) }

  /// Returns the number of digits that a decimal shows after its point. It must not be null.
  @inlinable package func scale(at row: Int) -> Int { scale &- Int(mark(at: row)) }

  /// Returns the coefficient of a decimal at `scale(at:)`. It must not be null.
  @inlinable package func coefficient(at row: Int) -> Int64 {
    let hiddenZeros = Int(mark(at: row))
    return hiddenZeros == 0 ? word(at: row) : word(at: row) / ScaledDecimal.powerOfTen(hiddenZeros)
  }

  @inlinable @inline(__always) package func bytes(at row: Int) -> UnsafeRawBufferPointer {
    bytes(ofWord: word(at: row))
  }

  /// The word must be that of one of the rows.
  @inlinable @inline(__always) package func bytes(ofWord word: Int64) -> UnsafeRawBufferPointer {
    UnsafeRawBufferPointer(start: arena + ByteSpan.offset(word), count: ByteSpan.length(word))
  }

  /// Like `bytes`, but without the trailing spaces of a padded string.
  @inlinable package func unpaddedBytes(at row: Int) -> UnsafeRawBufferPointer {
    let word = word(at: row)
    return UnsafeRawBufferPointer(start: arena + ByteSpan.offset(word), count: significantLength(of: word))
  }

  /// Returns the number of bytes of a string that take part in comparisons.
  @inlinable @inline(__always) package func significantLength(of word: Int64) -> Int {
    guard case .padded = type else { return ByteSpan.length(word) }
    return ByteSpan.unpaddedLength(arena + ByteSpan.offset(word), ByteSpan.length(word))
  }

  /// Returns a negative number, zero or a positive number. Null equals null, and is the largest value.
  package func compare(at row: Int, with other: ColumnView, at otherRow: Int) -> Int {
    let nulls = (isNull(at: row) ? 1 : 0, other.isNull(at: otherRow) ? 1 : 0)
    guard nulls == (0, 0) else { return nulls.0 - nulls.1 }
    precondition(isComparable(with: other), "compared values have the same representation")
    var a = word(at: row)
    var b = other.word(at: otherRow)
    switch type {
    case .bytes, .padded:
      return ByteSpan.compare(
        arena + ByteSpan.offset(a), significantLength(of: a), other.arena + ByteSpan.offset(b),
        other.significantLength(of: b))
    case .float:
      a = FloatOrder.key(a)
      b = FloatOrder.key(b)
    case .boolean, .integer, .decimal:
      if scale != other.scale { return ScaledDecimal.compare(a, scale: scale, b, scale: other.scale) }
    }
    return a < b ? -1 : a == b ? 0 : 1
  }

  func isComparable(with other: ColumnView) -> Bool {
    type.isExact == other.type.isExact && type.hasBytes == other.type.hasBytes
  }

  // MARK: Other views

  @inlinable package func slice(_ range: Range<Int>) -> ColumnView {
    precondition(range.lowerBound >= 0 && range.upperBound <= count, "the column has the rows")
    return part(from: range.lowerBound & indexMask, count: range.count, isConstant: isConstant)
  }

  /// Returns a constant view, in which each of `count` rows has the value at `row`.
  @inlinable package func repeating(_ row: Int, count: Int) -> ColumnView {
    part(from: index(of: row), count: count, isConstant: true)
  }

  @inlinable func part(from first: Int, count: Int, isConstant: Bool) -> ColumnView {
    ColumnView(
      type, scale: scale, count: count, words: words + first, marks: marks.map { $0 + first }, arena: arena,
      isConstant: isConstant)
  }

  // MARK: The loops of kernels

  /// Replaces the contents of `result` with one word for each row, or with null where this view has null.
  ///
  /// `transform` returns nil if a word has no result, and this method then returns false. To keep the loop short, `transform` is
  /// also called for the words of nulls, and its result is ignored. The type of the result must not have bytes.
  @inlinable @inline(__always) package func map(
    to type: VectorType, scale: Int = 0, into result: ColumnVector, _ transform: (Int64) -> Int64?
  ) -> Bool {
    let source = self
    let target = result.overwrite(type, scale: scale, count: source.count)
    for row in 0..<source.count {
      if let word = transform(source.words[row & source.indexMask]) {
        target[row] = word
      } else if !source.isNull(at: row) {
        return false
      }
    }
    result.setNulls(of: source)
    return true
  }

  /// Like `map`, for two views of the same length. A row is null if it is null in either.
  @inlinable @inline(__always) package func combine(
    _ other: ColumnView, to type: VectorType, scale: Int = 0, into result: ColumnVector,
    _ transform: (Int64, Int64) -> Int64?
  ) -> Bool {
    precondition(count == other.count, "the operands of a kernel have the same length")
    let a = self
    let b = other
    let target = result.overwrite(type, scale: scale, count: a.count)
    for row in 0..<a.count {
      if let word = transform(a.words[row & a.indexMask], b.words[row & b.indexMask]) {
        target[row] = word
      } else if !a.isNull(at: row), !b.isNull(at: row) {
        return false
      }
    }
    result.setNulls(of: a)
    result.setNulls(of: b)
    return true
  }
}
