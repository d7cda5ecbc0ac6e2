import FSEncoding
import FSSchema

/// Steps through the fields of one of SQL's rows where it lies in a page. The bytes are not trusted.
struct FieldCursor {
  /// The end of the last field that has been read, or the start of the first one.
  private(set) var offset: Int
  private let value: UnsafeRawBufferPointer

  /// Takes a stored value, or its start. Returns nil if the row has pointers or is invalid.
  @inline(__always) init?(_ value: UnsafeRawBufferPointer) {
    let start = StoredValue.rowOffset(value)
    guard start < value.count else { return nil }
    let format = start + KeyValueTable.valueOffset(flags: value[start])
    self.value = value
    offset = format + 1
    // The format is followed by the highest column id.
    guard format < value.count, value[format] == StoredCell.rowFormat, readVarint() != nil else { return nil }
  }

  var isAtEnd: Bool { offset == value.count }

  /// Returns the id of the next field, and where its cell starts. Returns nil if no whole field follows.
  @inline(__always) mutating func next() -> (id: Int, cell: Int)? {
    guard let id = readVarint(), let length = readVarint(), length <= value.count - offset else { return nil }
    offset += length
    return (id, offset - length)
  }

  /// Returns nil if the number is incomplete, or too large for an id or a length.
  @inline(__always) private mutating func readVarint() -> Int? {
    var number = 0
    var shift = 0
    while offset < value.count, shift <= 21 {
      let byte = value[offset]
      offset += 1
      number |= Int(byte & 0x7F) &<< shift
      if byte < 0x80 { return number }
      shift += 7
    }
    return nil
  }
}
