import FSSQLPlanner
import FSSQLTypes
import FSVectors

/// Compares and sorts rows by some of their columns.
///
/// A sort first abbreviates each row's leading key to a 64-bit number with the same order, as PostgreSQL does. Most comparisons are
/// then between two numbers that lie in the array being sorted. Only rows with equal abbreviations are compared by their values.
struct RowComparator {
  private struct Key {
    /// The position of the column's vector.
    let position: Int
    let order: SortOrder
  }

  private struct Entry {
    let abbreviation: UInt64
    let row: Int
  }

  private let keys: [Key]

  /// The comparator serves `rows` and all sets that correspond to it.
  init(_ columns: [SortColumn], in rows: VectorSet) {
    // A column of an enclosing query is the same in all rows.
    keys = columns.compactMap { column in
      rows.position(of: column.column).map {
        Key(position: $0, order: SortOrder(isDescending: column.isDescending, nullsFirst: column.nullsFirst))
      }
    }
  }

  /// Returns a negative number, zero or a positive number.
  func compare(_ a: VectorSet, _ first: Int, _ b: VectorSet, _ second: Int) -> Int {
    for key in keys {
      let order = key.order.compare(a.vectors[key.position][first], b.vectors[key.position][second])
      if order != 0 { return order }
    }
    return 0
  }

  /// Sets `order` to the positions of the first `limit` of the `count` rows in sorted order. Equal rows keep their order.
  func sort(_ rows: VectorSet, count: Int, limit: Int, into order: Selection, _ environment: any ExecutionEnvironment)
    throws
  {
    guard count > 1, let leading = keys.first else { return order.assign(Rows(count: min(count, limit))) }
    environment.charge(work: count * (Int.bitWidth - count.leadingZeroBitCount))
    var entries = Self.entries(for: rows.vectors[leading.position], leading.order)
    var comparisons = 0
    try entries.sort { a, b in
      comparisons &+= 1
      if comparisons & 0xFFF == 0 { try environment.checkInterrupt() }
      guard a.abbreviation == b.abbreviation else { return a.abbreviation < b.abbreviation }
      try environment.checkInterruptOccasionally()
      return compare(rows, a.row, rows, b.row) < 0
    }
    order.assign(Rows(count: min(count, limit)))
    for index in 0..<order.count { order[index] = entries[index].row }
  }

  /// Abbreviates integers and byte strings. All other values have the same abbreviation, and null has the lowest or the highest.
  private static func entries(for vector: Vector, _ order: SortOrder) -> [Entry] {
    let skipped = commonPrefixLength(in: vector)
    return (0..<vector.count).map { row in
      let word: UInt64
      switch vector[row] {
      case .null: return Entry(abbreviation: order.nullsFirst ? .min : .max, row: row)
      case .int(let integer): word = UInt64(bitPattern: integer) ^ 1 << 63
      case .bytes(let bytes): word = bytes.withUnsafeBytes { firstWord(of: $0, after: skipped) }
      default: word = 1 << 63
      }
      return Entry(abbreviation: order.isDescending ? ~word : word, row: row)
    }
  }

  /// Returns the number of bytes with which all byte strings start. They would waste the abbreviation.
  private static func commonPrefixLength(in vector: Vector) -> Int {
    var first: [UInt8]?
    var length = 0
    for row in 0..<vector.count where !vector[row].isNull {
      guard case .bytes(let bytes) = vector[row] else { return 0 }
      guard let first else {
        first = bytes
        length = bytes.count
        continue
      }
      let limit = min(length, bytes.count)
      length = 0
      while length < limit, bytes[length] == first[length] { length += 1 }
      if length == 0 { break }
    }
    return length
  }

  /// Returns eight bytes as a big-endian number. A shorter string is padded with zeros.
  private static func firstWord(of bytes: UnsafeRawBufferPointer, after skipped: Int) -> UInt64 {
    guard bytes.count - skipped < 8 else {
      return UInt64(bigEndian: bytes.loadUnaligned(fromByteOffset: skipped, as: UInt64.self))
    }
    var word: UInt64 = 0
    for offset in skipped..<bytes.count { word |= UInt64(bytes[offset]) << (56 - 8 * (offset - skipped)) }
    return word
  }
}
