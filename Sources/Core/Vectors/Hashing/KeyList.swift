/// The keys of some rows in a normal form: each key is a sequence of 64-bit words, and two keys are equal exactly if their words
/// are. Hashing and comparing then need not know any type.
///
///     null                   escape, 0
///     integer, boolean       the value; or escape, 1 if the value equals the escape
///     float                  like an integer, after -0 has become 0 and all NaNs the same
///     decimal                the scale, then the coefficient, both without trailing zeros
///     up to 7 bytes          one word: the bytes, and their number in the highest byte
///     8 or more bytes        their number with 8 in the highest byte, then the bytes, filled up with zeros
///     any other value        escape, a tag from 2 on, then parts that the caller chooses
///
/// No value's words are a prefix of another's of the same type, so a key is simply its values one after the other. The form does not
/// depend on a column's scale, on trailing spaces of `character(n)`, or on whether the value came from a typed column.
package final class KeyList {
  private var words = TrivialList<Int64>()
  /// For each key, the position after its last word.
  private var ends = TrivialList<Int>()

  private typealias Cursor = UnsafeMutablePointer<Int64>
  private static var escape: Int64 { .min }
  /// The most words of a value, apart from one for each eight bytes of a string.
  private static var valueWordsMax: Int { 2 }

  package init() {}

  package var count: Int { ends.count }

  /// Valid until the list changes.
  var view: KeyView { KeyView(words: words.base, ends: ends.base, count: ends.count) }

  package func removeAll() {
    words.resize(to: 0)
    ends.resize(to: 0)
  }

  /// Removes all keys, and frees large buffers.
  package func reset() {
    words.reset()
    ends.reset()
  }

  /// Returns a hash of one key. All its bits depend on the seed.
  package func hash(at row: Int, seed: UInt64) -> UInt64 {
    precondition(row >= 0 && row < count, "the list has the key")
    return view[row].hash(seed: seed)
  }

  // MARK: Whole columns

  /// Replaces the keys with those of the first `count` rows of the columns.
  package func assign(_ columns: [ColumnView], count: Int) {
    removeAll()
    var wordsMax = count * columns.count * Self.valueWordsMax
    for column in columns {
      precondition(column.count >= count && !column.isConstant, "a column has a value for each key")
      guard column.type.hasBytes else { continue }
      for row in 0..<count { wordsMax &+= ByteSpan.length(column.words[row]) >> 3 }
    }
    words.resize(to: wordsMax)
    ends.resize(to: count)
    let start = words.base
    let keyEnds = ends.base
    var cursor = start
    columns.withUnsafeBufferPointer { columns in
      for row in 0..<count {
        for position in 0..<columns.count { Self.write(columns[position], at: row, &cursor) }
        keyEnds[row] = cursor - start
      }
    }
    words.resize(to: cursor - start)
  }

  // MARK: One value at a time

  /// Ends the key to which the calls since the last `finishKey` have added their values.
  package func finishKey() { ends.append(words.count) }

  package func append(_ column: ColumnView, at row: Int) {
    let word = column.word(at: row)
    appending(bytes: column.type.hasBytes ? ByteSpan.length(word) : 0) { Self.write(column, at: row, &$0) }
  }

  package func appendNull() { appending(bytes: 0) { Self.write(tag: 0, &$0) } }
  package func append(integer: Int64) { appending(bytes: 0) { Self.write(integer: integer, &$0) } }
  package func append(float: Double) { append(integer: FloatOrder.key(Int64(bitPattern: float.bitPattern))) }

  package func append(coefficient: Int64, scale: Int) {
    appending(bytes: 0) { Self.write(coefficient: coefficient, scale: scale, &$0) }
  }

  /// Starts a value of another kind. The caller must add parts from which its end can be recognized.
  package func append(tag: UInt8) { appending(bytes: 0) { Self.write(tag: 2 + Int64(tag), &$0) } }

  /// No bytes after the buffer are read.
  package func append(bytes: UnsafeRawBufferPointer) {
    appending(bytes: bytes.count) { cursor in
      let isShort = bytes.count < 8
      if !isShort { Self.write(Self.header(ofLength: bytes.count), &cursor) }
      let wordCount = isShort ? 1 : (bytes.count + 7) / 8
      cursor[wordCount - 1] = isShort ? (Int64(bytes.count) << 56).littleEndian : 0
      if let start = bytes.baseAddress { ByteSpan.copy(from: start, to: cursor, count: bytes.count) }
      cursor += wordCount
    }
  }

  @inline(__always) private func appending(bytes: Int, _ write: (inout Cursor) -> Void) {
    let start = words.count
    words.resize(to: start + Self.valueWordsMax + bytes >> 3)
    var cursor = words.base + start
    write(&cursor)
    words.resize(to: cursor - words.base)
  }

  // MARK: The normal form

  @inline(__always) private static func write(_ column: ColumnView, at row: Int, _ cursor: inout Cursor) {
    if let marks = column.marks, marks[row] == ColumnView.nullMark { return write(tag: 0, &cursor) }
    let word = column.words[row]
    switch column.type {
    case .boolean, .integer: write(integer: word, &cursor)
    case .float: write(integer: FloatOrder.key(word), &cursor)
    case .decimal: write(coefficient: word, scale: column.scale, &cursor)
    case .bytes, .padded:
      let start = column.arena + ByteSpan.offset(word)
      let length = ByteSpan.length(word)
      write(start, length: column.type == .padded ? ByteSpan.unpaddedLength(start, length) : length, &cursor)
    }
  }

  @inline(__always) private static func write(_ word: Int64, _ cursor: inout Cursor) {
    cursor.pointee = word
    cursor += 1
  }

  @inline(__always) private static func write(tag: Int64, _ cursor: inout Cursor) {
    write(escape, &cursor)
    write(tag, &cursor)
  }

  @inline(__always) private static func write(integer: Int64, _ cursor: inout Cursor) {
    write(integer, &cursor)
    if integer == escape { write(1, &cursor) }
  }

  @inline(__always) private static func write(coefficient: Int64, scale: Int, _ cursor: inout Cursor) {
    var coefficient = coefficient
    var scale = scale
    while scale > 0, coefficient % 10 == 0 {
      coefficient /= 10
      scale &-= 1
    }
    write(Int64(scale), &cursor)
    write(coefficient, &cursor)
  }

  /// Reads whole words, so the string must be followed by slack.
  @inline(__always) private static func write(_ start: UnsafeRawPointer, length: Int, _ cursor: inout Cursor) {
    let rest = length & 7
    let last = Int64(littleEndian: start.loadUnaligned(fromByteOffset: length &- rest, as: Int64.self))
    let tail = last & ((1 &<< Int64(8 &* rest)) &- 1)
    guard length >= 8 else { return write((tail | Int64(length) &<< 56).littleEndian, &cursor) }
    write(header(ofLength: length), &cursor)
    for index in 0..<length >> 3 { write(start.loadUnaligned(fromByteOffset: 8 &* index, as: Int64.self), &cursor) }
    if rest > 0 { write(tail.littleEndian, &cursor) }
  }

  @inline(__always) private static func header(ofLength length: Int) -> Int64 { (8 << 56 | Int64(length)).littleEndian }
}

/// Read-only access to keys that are stored one after the other. The caller checks the bounds.
struct KeyView {
  let words: UnsafePointer<Int64>
  /// For each key, the position after its last word.
  let ends: UnsafePointer<Int>
  let count: Int

  var wordCount: Int { count == 0 ? 0 : ends[count - 1] }

  @inline(__always) subscript(index: Int) -> NormalizedKey {
    let start = index == 0 ? 0 : ends[index &- 1]
    return NormalizedKey(words: words + start, count: ends[index] &- start)
  }
}

/// The words of one key.
struct NormalizedKey {
  let words: UnsafePointer<Int64>
  let count: Int

  private static var firstFactor: UInt64 { 0x9E37_79B9_7F4A_7C15 }
  private static var secondFactor: UInt64 { 0xD6E8_FEB8_6659_FD93 }

  /// Returns a hash whose highest bits are the best. For keys of one word, every step is reversible, so equal hashes prove that the
  /// keys are equal. Longer keys use folded multiplication, as in wyhash.
  @inline(__always) func hash(seed: UInt64) -> UInt64 {
    guard count != 1 else {
      let product = (UInt64(bitPattern: words[0]) ^ seed) &* Self.firstFactor
      return (product ^ product >> 32) &* Self.secondFactor
    }
    var hash = seed
    for index in 0..<count {
      let product = (hash ^ UInt64(bitPattern: words[index])).multipliedFullWidth(by: Self.firstFactor)
      hash = product.high ^ product.low
    }
    return hash &* Self.secondFactor
  }

  @inline(__always) func equals(_ other: NormalizedKey) -> Bool {
    guard count == other.count else { return false }
    for index in 0..<count where words[index] != other.words[index] { return false }
    return true
  }
}
