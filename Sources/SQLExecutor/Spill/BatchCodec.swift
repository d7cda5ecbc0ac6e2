import FSPrimitives
import FSSQLTypes
import FSVectors

/// Encodes the rows of one `SpillFile`. The types within values stay in memory.
///
///     block  length (4 bytes), then the values of each row
///     value  a byte for its representation, then its contents
struct BatchCodec {
  /// The fields of records, and the element types of arrays as single fields.
  private var shapes: [[Field]] = []

  static let damaged = SQLError(.dataCorrupted, "a temporary file is damaged")

  /// Encodes the rows from `index` on until the block has `bytesMin` bytes, and advances `index` past them.
  mutating func encode(_ rows: Rows, of vectors: [Vector], from index: inout Int, bytesMin: Int) throws -> [UInt8] {
    var writer = ByteWriter(capacity: 4_096)
    writer.write(UInt32(0))
    repeat {
      // The marker gives a row without columns a size.
      writer.write(UInt8(0))
      for vector in vectors { try append(vector[rows[index]], to: &writer) }
      index += 1
    } while index < rows.count && writer.count < bytesMin
    var block = writer.bytes
    block.patch(UInt32(block.count - 4), at: 0)
    return block
  }

  private mutating func append(_ value: Datum, to writer: inout ByteWriter) throws {
    func write(_ tag: UInt8, _ bytes: [UInt8]) {
      writer.write(tag)
      writer.writeSized(bytes)
    }
    func write(_ tag: UInt8, _ word: UInt64) {
      writer.write(tag)
      writer.write(word)
    }
    func cell(_ type: SQLType) throws -> [UInt8] {
      var cell: [UInt8] = []
      try RowCodec.append(value, as: type, to: &cell)
      return cell
    }
    switch value {
    case .null: writer.write(UInt8(0))
    case .bool(let value): writer.write(UInt8(value ? 2 : 1))
    case .int(let value): write(3, UInt64(bitPattern: value))
    case .float(let value): write(4, value.bitPattern)
    case .bytes(let bytes): write(5, bytes)
    case .padded(let bytes): write(6, bytes)
    case .numeric: write(7, try cell(.numeric))
    case .interval: write(8, try cell(.interval))
    case .jsonb: write(9, try cell(.jsonb))
    case .array(let array):
      write(10, UInt64(truncatingIfNeeded: array.lowerBound))
      try append(array.elements, shape: [Field("", array.elementType)], to: &writer)
    case .record(let record):
      writer.write(UInt8(11))
      try append(record.values, shape: record.fields, to: &writer)
    }
  }

  private mutating func append(_ values: [Datum], shape: [Field], to writer: inout ByteWriter) throws {
    try StackGuard.check()
    if !shapes.contains(shape) { shapes.append(shape) }
    writer.writeVarint(UInt64(shapes.firstIndex(of: shape) ?? 0))
    writer.writeVarint(UInt64(values.count))
    for value in values { try append(value, to: &writer) }
  }

  /// Decodes a block without its length into as many vectors as were encoded, and returns the number of rows.
  func decode(_ block: [UInt8], appendingTo vectors: [Vector]) throws -> Int {
    var count = 0
    do {
      try block.withUnsafeBytes { bytes in
        var reader = ByteReader(bytes)
        while !reader.isAtEnd {
          guard try reader.read(UInt8.self) == 0 else { throw Self.damaged }
          for vector in vectors { vector.append(try value(&reader)) }
          count += 1
        }
      }
    } catch { throw Self.damaged }
    return count
  }

  private func value(_ reader: inout ByteReader) throws -> Datum {
    switch try reader.read(UInt8.self) {
    case 0: return .null
    case 1: return .bool(false)
    case 2: return .bool(true)
    case 3: return .int(Int64(bitPattern: try reader.read()))
    case 4: return .float(Double(bitPattern: try reader.read()))
    case 5: return .bytes(Array(try reader.readSized(limit: .max)))
    case 6: return .padded(Array(try reader.readSized(limit: .max)))
    case 7: return try RowCodec.value(reader.readSized(limit: .max), .numeric)
    case 8: return try RowCodec.value(reader.readSized(limit: .max), .interval)
    case 9: return try RowCodec.value(reader.readSized(limit: .max), .jsonb)
    case 10:
      let (lowerBound, (shape, elements)) = (Int(truncatingIfNeeded: try reader.read(UInt64.self)), try list(&reader))
      return .array(SQLArray(elements, of: shape.first?.type ?? .text, lowerBound: lowerBound))
    default:
      let (shape, values) = try list(&reader)
      return .record(try Record(shape, values))
    }
  }

  private func list(_ reader: inout ByteReader) throws -> ([Field], [Datum]) {
    let (shape, count) = (try reader.readVarint(), try reader.readVarint())
    guard shape < shapes.count, count <= Int32.max else { throw Self.damaged }
    return (shapes[Int(shape)], try (0..<count).map { _ in try value(&reader) })
  }
}
