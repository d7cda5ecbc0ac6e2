import FSEncoding
import FSSchema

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
