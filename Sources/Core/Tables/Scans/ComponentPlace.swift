import FSEncoding
import FSSchema
import FSVectors

/// Where a compact index entry has the value of a column as a component of a key (Docs/Decisions/0352).
///
/// This is the only decoder of the keys that SQL's `KeyCodec` writes, apart from the one for messages. It produces the cells of
/// SQL's rows, so nothing after it knows where a value has come from. The bytes are not trusted.
package struct ComponentPlace: Equatable, Sendable {
  package enum Kind: UInt8, Sendable {
    /// These components always give back their values.
    case integer, boolean, string
    /// These lose trailing spaces, or the sign of zero and the bits of a NaN. The entry then stores the value, which takes precedence.
    case paddedString, real, double
    /// These can only be skipped.
    case decimal, interval, bucket

    package var isExact: Bool { self == .integer || self == .boolean || self == .string }
    package var isReadable: Bool { self != .decimal && self != .interval && self != .bucket }
  }

  package struct Component: Equatable, Sendable {
    package var kind: Kind
    package var isDescending: Bool

    package init(_ kind: Kind, isDescending: Bool = false) {
      self.kind = kind
      self.isDescending = isDescending
    }
  }

  /// The result of reading a component.
  package enum Cell {
    case null
    /// The first `count` bytes of a little-endian word.
    case number(UInt64, count: Int)
    case bytes(UnsafeRawBufferPointer)
    /// A string that has to pass through `unescape`.
    case escaped(UnsafeRawBufferPointer)
    case invalid
  }

  /// Whether the components are those of the row's key, and not those with which the entry's key starts.
  package let isInRowKey: Bool
  package let preceding: [Component]
  package let component: Component

  package init(_ component: Component, after preceding: [Component], isInRowKey: Bool) {
    precondition(component.kind.isReadable, "the component has a decoder")
    self.isInRowKey = isInRowKey
    self.preceding = preceding
    self.component = component
  }

  /// Whether the component of a floating-point number gives it back bit for bit.
  package static func keeps(_ number: Double) -> Bool { !number.isNaN && !(number == 0 && number.sign == .minus) }

  /// Whether the component of a `character` value gives it back.
  package static func keeps(padded text: UnsafeRawBufferPointer) -> Bool { text.last != UInt8(ascii: " ") }

  /// Reads the column from an entry's state key and its stored row. The result can point into both.
  @inline(__always) package func cell(key: UnsafeRawBufferPointer, row: UnsafeRawBufferPointer) -> Cell {
    var reader: ComponentReader
    if isInRowKey {
      guard let rowKey = IndexEntry.rowKey(key: key, row: row) else { return .invalid }
      reader = ComponentReader(bytes: rowKey, offset: 0)
    } else {
      reader = ComponentReader(bytes: key, offset: StateKey.rowPrefixBytes)
    }
    if !preceding.isEmpty {
      guard let offset = reader.end(of: preceding) else { return .invalid }
      reader.offset = offset
    }
    return reader.read(component)
  }

  /// Writes the string of a `Cell.escaped`, which is no longer than those bytes. Returns its length.
  package func unescape(_ escaped: UnsafeRawBufferPointer, to target: UnsafeMutableRawPointer) -> Int {
    var reader = ComponentReader(bytes: escaped, offset: 0, mask: component.isDescending ? 0xFF : 0)
    var count = 0
    while reader.offset < escaped.count {
      let byte = reader.byte()
      target.storeBytes(of: byte == 1 ? reader.byte() &- 2 : byte, toByteOffset: count, as: UInt8.self)
      count &+= 1
    }
    return count
  }
}

extension ComponentPlace {
  /// Sets those of the rows' cells that are null. Numbers and unescaped strings are added to the block's arena. Returns false if an
  /// entry is invalid.
  func locate(_ rows: Range<Int>, in block: RowBlock, replacingNullsAt cells: UnsafeMutablePointer<Int64>) -> Bool {
    let place = self
    let hasNumbers = component.kind != .string && component.kind != .paddedString
    let numbers = ByteSpan.offset(block.extendArena(by: hasNumbers ? 8 * rows.count : 0).word)
    if preceding.isEmpty, !component.isDescending {
      if component.kind == .integer {
        locatePlainIntegers(rows, in: block, storingAt: numbers, replacingNullsAt: cells)
      }
      if component.kind == .string { locatePlainStrings(rows, in: block, replacingNullsAt: cells) }
    }
    var keys = block.keys.dropFirst(rows.lowerBound)
    var entries = block.rows.dropFirst(rows.lowerBound)
    for row in 0..<rows.count where cells[row] == CellColumn.null {
      switch place.cell(key: keys.bytes(at: row), row: entries.bytes(at: row)) {
      case .null: break
      case .number(let word, let count):
        let offset = numbers &+ 8 &* row
        UnsafeMutableRawPointer(mutating: keys.arena).storeBytes(
          of: word.littleEndian, toByteOffset: offset, as: UInt64.self)
        cells[row] = ByteSpan.word(offset: offset, length: count)
      case .bytes(let text): cells[row] = Self.word(of: text, in: keys.arena)
      case .escaped(let text):
        cells[row] = place.appendUnescaped(Self.word(of: text, in: keys.arena), to: block)
        // The arena may have moved.
        keys = block.keys.dropFirst(rows.lowerBound)
        entries = block.rows.dropFirst(rows.lowerBound)
      case .invalid: return false
      }
    }
    return true
  }

  /// Sets the cells of positive integers that have no zero byte, and leaves the others null. `numbers` is an offset in the arena.
  @inline(never) private func locatePlainIntegers(
    _ rows: Range<Int>, in block: RowBlock, storingAt numbers: Int, replacingNullsAt cells: UnsafeMutablePointer<Int64>
  ) {
    let arena = UnsafeMutableRawPointer(mutating: block.arena)
    forEachFirstComponent(of: rows, in: block, withNullAt: cells) { row, start, available in
      let count = Int(start.load(as: UInt8.self)) &- 0x80
      guard count >= 1, count < 8, count < available else { return }
      // The arena's slack follows the last key.
      let digits = UInt64(littleEndian: start.loadUnaligned(fromByteOffset: 1, as: UInt64.self))
      let padded = digits | UInt64.max &<< UInt64(truncatingIfNeeded: 8 &* count)
      let zeroBytes = (padded &- 0x0101_0101_0101_0101) & ~padded & 0x8080_8080_8080_8080
      guard zeroBytes == 0 else { return }
      let number = digits.byteSwapped &>> UInt64(truncatingIfNeeded: 64 &- 8 &* count)
      let offset = numbers &+ 8 &* row
      arena.storeBytes(of: number.littleEndian, toByteOffset: offset, as: UInt64.self)
      // The cell needs another byte if the highest bit would be taken for a sign.
      cells[row] = ByteSpan.word(offset: offset, length: count &+ Int(truncatingIfNeeded: digits &>> 7 & 1))
    }
  }

  /// Sets the cells of strings without an escaped byte, and leaves the others null.
  @inline(never) private func locatePlainStrings(
    _ rows: Range<Int>, in block: RowBlock, replacingNullsAt cells: UnsafeMutablePointer<Int64>
  ) {
    let arena = block.arena
    forEachFirstComponent(of: rows, in: block, withNullAt: cells) { row, start, available in
      guard start.load(as: UInt8.self) == 0x80 else { return }
      let end = UnsafeRawBufferPointer(start: start, count: available).offset(of: 1, from: 1)
      guard end &+ 1 < available, start.load(fromByteOffset: end &+ 1, as: UInt8.self) == 1 else { return }
      cells[row] = ByteSpan.word(offset: start - arena &+ 1, length: end &- 1)
    }
  }

  /// Calls `body` with each row's position, the start of its first component, and the positive number of bytes from there on.
  /// It omits the rows whose component is not found easily.
  @inline(__always) private func forEachFirstComponent(
    of rows: Range<Int>, in block: RowBlock, withNullAt cells: UnsafeMutablePointer<Int64>,
    _ body: (_ row: Int, _ start: UnsafeRawPointer, _ available: Int) -> Void
  ) {
    precondition(rows.upperBound <= block.count, "the block has the rows")
    let arena = block.arena
    let keys = block.keys.dropFirst(rows.lowerBound).words
    guard isInRowKey else {
      for row in 0..<rows.count where cells[row] == CellColumn.null {
        let available = ByteSpan.length(keys[row]) &- StateKey.rowPrefixBytes
        if available > 0 { body(row, arena + (ByteSpan.offset(keys[row]) &+ StateKey.rowPrefixBytes), available) }
      }
      return
    }
    let entries = block.rows.dropFirst(rows.lowerBound).words
    for row in 0..<rows.count where cells[row] == CellColumn.null {
      guard let (start, end) = IndexEntry.shortRowKey(key: keys[row], row: entries[row], in: arena) else { continue }
      body(row, arena + start, end &- start)
    }
  }

  @inline(__always) private static func word(of text: UnsafeRawBufferPointer, in arena: UnsafeRawPointer) -> Int64 {
    text.baseAddress.map { ByteSpan.word(offset: $0 - arena, length: text.count) } ?? 0
  }

  /// Takes and returns a word of the block's arena.
  @inline(never) private func appendUnescaped(_ escaped: Int64, to block: RowBlock) -> Int64 {
    let length = ByteSpan.length(escaped)
    let (target, word) = block.extendArena(by: length)
    let source = UnsafeRawBufferPointer(start: block.arena + ByteSpan.offset(escaped), count: length)
    let count = unescape(source, to: target)
    block.shrinkArena(by: length - count)
    return ByteSpan.word(offset: ByteSpan.offset(word), length: count)
  }
}

/// Reads the components of a stored key, in which each zero is followed by FF.
private struct ComponentReader {
  let bytes: UnsafeRawBufferPointer
  /// It is beyond the end after a read of bytes that do not exist.
  var offset: Int
  /// FF while the bytes are inverted.
  var mask: UInt8 = 0

  private var isWithinKey: Bool { offset <= bytes.count }

  /// Returns the offset after the next components, or nil if one of them is invalid.
  @inline(never) func end(of components: [ComponentPlace.Component]) -> Int? {
    var reader = self
    for component in components {
      if case .invalid = reader.read(component) { return nil }
    }
    return reader.offset
  }

  /// A component that can only be skipped reads as null.
  @inline(__always) mutating func read(_ component: ComponentPlace.Component) -> ComponentPlace.Cell {
    guard offset < bytes.count else { return .invalid }
    guard component.kind != .bucket else {
      offset &+= 2
      return .null
    }
    guard bytes[offset] != 0x01, bytes[offset] != 0xFE else {
      offset &+= 1
      return .null
    }
    mask = component.isDescending ? 0xFF : 0
    guard component.kind != .integer else {
      guard let integer = integer() else { return .invalid }
      // As in a row, the cell lacks the bytes that only extend the sign.
      let count = 8 &- ((integer ^ integer &>> 63).leadingZeroBitCount &- 1) &>> 3
      return .number(UInt64(bitPattern: integer), count: count)
    }
    guard byte() == 0x80 else { return .invalid }
    switch component.kind {
    case .string, .paddedString: return string()
    case .boolean:
      let truth = byte() &- 1
      return truth <= 1 && isWithinKey ? .number(UInt64(truth), count: 1) : .invalid
    case .real, .double:
      let ordered = word(count: 8, above: 0)
      guard isWithinKey else { return .invalid }
      let bits = ordered >> 63 == 1 ? ordered ^ 1 << 63 : ~ordered
      guard component.kind == .real else { return .number(bits.byteSwapped, count: 8) }
      return .number(UInt64(Float(Double(bitPattern: bits)).bitPattern.byteSwapped), count: 4)
    case .decimal: return skipDecimal() ? .null : .invalid
    case .interval:
      _ = word(count: 16, above: 0)
      return isWithinKey ? .null : .invalid
    case .integer, .bucket: preconditionFailure("these components have been read")
    }
  }

  @inline(__always) mutating func byte() -> UInt8 {
    let stored = offset < bytes.count ? bytes[offset] : 0
    offset &+= stored == 0 ? 2 : 1
    return stored ^ mask
  }

  /// Shifts big-endian bytes into a word.
  @inline(__always) private mutating func word(count: Int, above high: UInt64) -> UInt64 {
    var word = high
    var remaining = count
    while remaining > 0 {
      word = word &<< 8 | UInt64(byte())
      remaining &-= 1
    }
    return word
  }

  @inline(__always) private mutating func integer() -> Int64? {
    let first = Int(byte())
    let isNegative = first < 0x80
    let count = isNegative ? 0x7F &- first : first &- 0x80
    guard count <= 8 else { return nil }
    let bits = word(count: count, above: isNegative ? .max : 0)
    return isWithinKey ? Int64(bitPattern: bits) : nil
  }

  /// 01 01 ends a string, and 01 02 and 01 03 stand for 00 and 01.
  @inline(__always) private mutating func string() -> ComponentPlace.Cell {
    let start = offset
    var isPlain = mask == 0
    while offset < bytes.count {
      let escape = bytes.offset(of: 1 ^ mask, from: offset)
      guard escape &+ 1 < bytes.count else { break }
      offset = escape &+ 2
      switch bytes[escape &+ 1] ^ mask {
      case 1:
        let text = bytes.part(start, escape &- start)
        return isPlain ? .bytes(text) : .escaped(text)
      case 2, 3: isPlain = false
      default: return .invalid
      }
    }
    return .invalid
  }

  /// Only a finite number other than zero has more than its class: an exponent, and digits that end with 01.
  private mutating func skipDecimal() -> Bool {
    let negative: UInt8 = 0x05
    let positive: UInt8 = 0x07
    let numberClass = byte()
    guard numberClass == negative || numberClass == positive else { return isWithinKey }
    if numberClass == negative { mask = ~mask }
    guard integer() != nil else { return false }
    while offset < bytes.count {
      if byte() == 1 { return true }
    }
    return false
  }
}
