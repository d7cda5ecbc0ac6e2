import FSEncoding
import FSSchema
import FSVectors

/// The parts of an entry of one of SQL's indexes (Docs/Internals/Formats-sql.md, "Index entries").
///
///     value        reference | the stored columns as a row, or a code, or nothing
///     reference    the row's key, sized
///                  00 | n (1)      the row's key is the last n bytes of the entry's own key
///
/// No key is empty, so the first byte tells the two references apart. A reader thus finds the row without the index's definition.
package enum IndexEntry {
  package static var suffixMark: UInt8 { 0 }
  /// A longer key of a row is repeated in the value.
  package static var suffixBytesMax: Int { Int(UInt8.max) }

  /// Returns the key of the entry's row, without the prefix of its table. Returns nil if the reference is invalid.
  ///
  /// - Parameters:
  ///   - key: The entry's state key.
  ///   - row: The stored row of the key-value table.
  @inline(__always) package static func rowKey(key: UnsafeRawBufferPointer, row: UnsafeRawBufferPointer)
    -> UnsafeRawBufferPointer?
  {
    let value = KeyValueTable.value(in: row)
    guard value.count >= 2 else { return nil }
    guard value[0] == suffixMark else {
      var reader = ByteReader(value)
      return try? reader.readSized(limit: TableLimits.keyBytesMax)
    }
    let count = Int(value[1])
    guard count > 0, count <= key.count - StateKey.rowPrefixBytes else { return nil }
    return key.rest(key.count - count)
  }

  /// Like `rowKey`, for a loop that makes no call. It takes words of a block's arena, and returns offsets in it. It also returns nil if
  /// the reference has a size of several bytes.
  @inline(__always) static func shortRowKey(key: Int64, row: Int64, in arena: UnsafeRawPointer)
    -> (start: Int, end: Int)?
  {
    let rowStart = ByteSpan.offset(row)
    let rowEnd = rowStart &+ ByteSpan.length(row)
    let value = rowStart &+ KeyValueTable.valueOffset(flags: arena.load(fromByteOffset: rowStart, as: UInt8.self))
    guard value &+ 2 <= rowEnd else { return nil }
    let first = arena.load(fromByteOffset: value, as: UInt8.self)
    guard first == suffixMark else {
      let end = value &+ 1 &+ Int(first)
      return first < 0x80 && end <= rowEnd ? (value &+ 1, end) : nil
    }
    let count = Int(arena.load(fromByteOffset: value &+ 1, as: UInt8.self))
    guard count > 0, count &+ StateKey.rowPrefixBytes <= ByteSpan.length(key) else { return nil }
    let end = ByteSpan.offset(key) &+ ByteSpan.length(key)
    return (end &- count, end)
  }

  /// Returns what follows the reference. Throws if that is incomplete.
  package static func contents(of row: UnsafeRawBufferPointer) throws(DecodeError) -> UnsafeRawBufferPointer {
    let value = KeyValueTable.value(in: row)
    if value.count >= 2, value[0] == suffixMark { return value.rest(2) }
    var reader = ByteReader(value)
    _ = try reader.readSized(limit: value.count)
    return value.rest(reader.offset)
  }

  /// Whether the entry takes its row's key from the end of its own.
  package static func refersToSuffix(_ row: [UInt8]) -> Bool { KeyValueTable.value(in: row).first == suffixMark }
}
