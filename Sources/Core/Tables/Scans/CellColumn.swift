import FSVectors

/// The stored values of one column in some rows of a `RowBlock`, and their conversion to typed values.
///
/// Each value is a `ByteSpan` word in the block's arena. The view is valid until the block or the words change. The bytes are not
/// trusted: a conversion returns false if it meets a cell that it cannot represent, and the caller then looks at the cells one by one.
package struct CellColumn {
  package enum Content {
    case null
    case value(UnsafeRawBufferPointer)
    /// The bytes of a `ValuePointer`.
    case pointer(UnsafeRawBufferPointer)
  }

  /// The lengths of these two negative words are those of no number, so the conversions need no further test for them.
  static var null: Int64 { -1 }
  static func pointer(_ word: Int64) -> Int64 { word | .min }

  let words: UnsafePointer<Int64>
  package let count: Int
  let arena: UnsafeRawPointer

  @inline(__always) func word(at row: Int) -> Int64 {
    precondition(UInt(bitPattern: row) < UInt(bitPattern: count), "the column has the row")
    return words[row]
  }

  /// The cell must not be null.
  @inline(__always) func bytes(at row: Int) -> UnsafeRawBufferPointer {
    let word = word(at: row) & .max
    return UnsafeRawBufferPointer(start: arena + ByteSpan.offset(word), count: ByteSpan.length(word))
  }

  package subscript(row: Int) -> Content {
    let word = word(at: row)
    return word >= 0 ? .value(bytes(at: row)) : word == Self.null ? .null : .pointer(bytes(at: row))
  }

  /// Returns the column without its first rows.
  package func dropFirst(_ dropped: Int) -> CellColumn {
    precondition(dropped >= 0 && dropped <= count, "the column has the rows")
    return CellColumn(words: words + dropped, count: count - dropped, arena: arena)
  }

  // MARK: Numbers

  /// Decodes one to eight little-endian bytes with a sign. The arena's slack allows loading all eight.
  @inline(__always) private static func integer(at start: UnsafeRawPointer, length: Int) -> Int64 {
    let unused = Int64(truncatingIfNeeded: 64 &- 8 &* length)
    return (Int64(littleEndian: start.loadUnaligned(as: Int64.self)) &<< unused) &>> unused
  }

  /// Appends integers, or booleans, dates and times, to an empty column.
  package func appendIntegers(_ rows: Rows, to result: ColumnVector) -> Bool {
    let target = result.extend(by: rows.count)
    let areAllIntegers: Bool
    if let positions = rows.positions {
      let cells = self
      areAllIntegers = decodeIntegers(count: rows.count, into: target) { cells.word(at: positions[$0]) }
    } else {
      precondition(rows.start >= 0 && rows.count <= count - rows.start, "the column has the rows")
      let first = words + rows.start
      areAllIntegers = decodeIntegers(count: rows.count, into: target) { first[$0] }
    }
    guard !areAllIntegers else { return true }
    for index in 0..<rows.count {
      let word = word(at: rows[index])
      guard !Self.isInteger(word) else { continue }
      guard word == Self.null else { return false }
      result.setNull(at: index)
    }
    return true
  }

  @inline(__always) private static func isInteger(_ word: Int64) -> Bool {
    UInt(bitPattern: ByteSpan.length(word) &- 1) < 8
  }

  /// Skips the cells that are not integers, and returns false if there are any. Leaving them for later keeps calls out of the loop.
  @inline(__always) private func decodeIntegers(
    count: Int, into target: UnsafeMutablePointer<Int64>, word: (Int) -> Int64
  )
    -> Bool
  {
    let arena = arena
    var areAllIntegers = true
    for index in 0..<count {
      let word = word(index)
      if Self.isInteger(word) {
        target[index] = Self.integer(at: arena + ByteSpan.offset(word), length: ByteSpan.length(word))
      } else {
        areAllIntegers = false
      }
    }
    return areAllIntegers
  }

  /// Appends decimals to an empty column of that type.
  package func appendDecimals(_ rows: Rows, to result: ColumnVector) -> Bool {
    let cells = self
    let rows = rows
    result.reserve(rows.count)
    for index in 0..<rows.count {
      let word = cells.word(at: rows[index])
      let length = ByteSpan.length(word) &- 2
      guard UInt(bitPattern: length &- 1) < 8 else {
        guard word == Self.null else { return false }
        result.appendNull()
        continue
      }
      let start = cells.arena + ByteSpan.offset(word)
      let scale = Int(start.load(fromByteOffset: 1, as: UInt8.self))
      guard start.load(as: UInt8.self) == StoredCell.smallDecimalTag,
        result.append(coefficient: Self.integer(at: start + 2, length: length), scale: scale)
      else { return false }
    }
    return true
  }

  /// Appends floating-point numbers to an empty column. Their cells may have any of the given lengths, in bytes.
  package func appendFloats(_ rows: Rows, lengths: ClosedRange<Int>, to result: ColumnVector) -> Bool {
    let cells = self
    let rows = rows
    let target = result.extend(by: rows.count)
    for index in 0..<rows.count {
      let word = cells.word(at: rows[index])
      let length = ByteSpan.length(word)
      if length == 8, lengths.upperBound == 8 {
        target[index] = Int64(
          bigEndian: cells.arena.loadUnaligned(fromByteOffset: ByteSpan.offset(word), as: Int64.self))
      } else if length == 4, lengths.lowerBound == 4 {
        let bits = UInt32(bigEndian: cells.arena.loadUnaligned(fromByteOffset: ByteSpan.offset(word), as: UInt32.self))
        target[index] = Double(Float(bitPattern: bits)).word
      } else {
        guard word == Self.null else { return false }
        result.setNull(at: index)
      }
    }
    return true
  }

  // MARK: Strings

  /// What `appendStrings` has copied.
  package struct CopiedStrings {
    package let lengthMax: Int
    /// Whether all bytes are ASCII and none is zero. Such strings are valid text.
    package let isPlainText: Bool
  }

  /// Copies strings to an empty column. Returns nil unless all their lengths are in a range.
  package func appendStrings(_ rows: Rows, lengths: ClosedRange<Int>, to result: ColumnVector) -> CopiedStrings? {
    let cells = self
    let rows = rows
    let target = result.extend(by: rows.count)
    var total = 0
    var longest = 0
    for index in 0..<rows.count {
      let word = cells.word(at: rows[index])
      let length = ByteSpan.length(word)
      if word >= 0, length >= lengths.lowerBound {
        target[index] = word
        total &+= length
        longest = max(longest, length)
      } else {
        guard word == Self.null else { return nil }
        result.setNull(at: index)
      }
    }
    guard longest <= lengths.upperBound else { return nil }
    let (start, firstOffset) = result.extendArena(by: total)
    var used = 0
    for index in 0..<rows.count {
      let length = ByteSpan.length(target[index])
      let source = cells.arena + ByteSpan.offset(target[index])
      // The last step copies bytes beyond the string, which the next string overwrites, or which lie in the slack.
      var offset = 0
      while offset < length {
        let chunk = source.loadUnaligned(fromByteOffset: offset, as: SIMD2<UInt64>.self)
        start.storeBytes(of: chunk, toByteOffset: used &+ offset, as: SIMD2<UInt64>.self)
        offset &+= 16
      }
      target[index] = length == 0 ? 0 : ByteSpan.word(offset: firstOffset &+ used, length: length)
      used &+= length
    }
    return CopiedStrings(lengthMax: longest, isPlainText: total == 0 || Self.isPlainText(start, count: total))
  }

  /// Subtracting 1 from a byte sets its highest bit if the byte is zero. Eight writable bytes must follow the text.
  private static func isPlainText(_ start: UnsafeMutableRawPointer, count: Int) -> Bool {
    let ones: UInt64 = 0x0101_0101_0101_0101
    start.storeBytes(of: ones, toByteOffset: count, as: UInt64.self)
    var bits: UInt64 = 0
    for index in 0..<(count &+ 7) &>> 3 {
      let bytes = start.loadUnaligned(fromByteOffset: index &* 8, as: UInt64.self)
      bits |= bytes | (bytes &- ones)
    }
    return bits & 0x8080_8080_8080_8080 == 0
  }

  /// Appends the words of strings to an empty column of integers, without copying the strings. `strings(in:as:)` reads them.
  func appendWords(_ rows: Rows, to result: ColumnVector) -> Bool {
    let cells = self
    let rows = rows
    let target = result.extend(by: rows.count)
    for index in 0..<rows.count {
      let word = cells.word(at: rows[index])
      target[index] = word
      if word < 0 {
        guard word == Self.null else { return false }
        result.setNull(at: index)
      }
    }
    return true
  }

  func strings(in words: ColumnVector, as type: VectorType) -> ColumnView {
    let view = words.view
    return ColumnView(type, count: view.count, words: view.words, marks: view.marks, arena: arena)
  }

  /// Appends null for each null, and 0 for any other cell, to an empty column.
  func appendPresence(_ rows: Rows, to result: ColumnVector) {
    let target = result.extend(by: rows.count)
    for index in 0..<rows.count {
      target[index] = 0
      if word(at: rows[index]) == Self.null { result.setNull(at: index) }
    }
  }
}
