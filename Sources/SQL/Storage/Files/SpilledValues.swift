import FSEncoding
import FSSQLTypes

/// Values of a foreign key that wait for their check or action in a part of a temporary file.
///
/// The part is never changed and can be read again, so savepoints share it. The file is deleted with its last part.
///
///     for each value of each list: its length as a varint, and its `RowCodec` cell
package struct SpilledValues {
  /// The number of lists, and the memory that they take once they have been read, in bytes.
  package let count: Int
  package let memoryBytes: Int
  private let types: [SQLType]
  private let file: TemporaryFile
  private let place: Range<Int>

  /// Appends lists of values to a file. Each has one value of each type, and no null. Throws 53100.
  package init(_ lists: [[Datum]], types: [SQLType], memoryBytes: Int, to file: TemporaryFile) throws {
    var writer = ByteWriter(capacity: 16 * lists.count)
    var cell: [UInt8] = []
    for values in lists {
      for (value, type) in zip(values, types) {
        cell.removeAll(keepingCapacity: true)
        try RowCodec.append(value, as: type, to: &cell)
        writer.writeSized(cell)
      }
    }
    var bytes = writer.bytes
    let start = file.size
    try bytes.withUnsafeMutableBytes { try file.append($0) }
    count = lists.count
    self.memoryBytes = memoryBytes
    self.types = types
    self.file = file
    place = start..<file.size
  }

  /// Throws 58030 or XX001.
  package func read() throws -> [[Datum]] {
    var bytes = [UInt8](repeating: 0, count: place.count)
    try bytes.withUnsafeMutableBytes { try file.read(at: place.lowerBound, into: $0) }
    do {
      return try bytes.withUnsafeBytes { bytes in
        var reader = ByteReader(bytes)
        return try (0..<count).map { _ in try types.map { try RowCodec.value(reader.readSized(limit: .max), $0) } }
      }
    } catch is DecodeError { throw SQLError(.dataCorrupted, "a temporary file is damaged") }
  }
}
