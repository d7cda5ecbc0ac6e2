import FSEncoding
import FSSQLTypes
import FSVectors

/// Encodes the blocks of one `SpillFile`, a column at a time. The types within values stay in memory.
///
///     block           one column for each vector
///     typed column    its type, its scale, whether it has marks; its words, or each string with its length; its marks
///     other column    255, then for each value a byte for its representation, and its contents
struct BatchCodec {
  /// The fields of records, and the element types of arrays as single fields.
  private var shapes: [[Field]] = []

  static let damaged = SQLError(.dataCorrupted, "a temporary file is damaged")

  private static let untypedTag: UInt8 = 255

  /// Encodes vectors that have `count` rows.
  mutating func encode(_ vectors: [Vector], count: Int) throws -> [UInt8] {
    var writer = ByteWriter(capacity: SpillFile.blockBytes)
    for vector in vectors {
      if let column = vector.typed {
        Self.append(column, to: &writer)
      } else {
        writer.write(Self.untypedTag)
        for row in 0..<count { try append(vector[row], to: &writer) }
      }
    }
    return writer.bytes
  }

  private static func append(_ column: ColumnView, to writer: inout ByteWriter) {
    writer.write(column.type.rawValue)
    writer.write(UInt8(column.scale))
    writer.write(UInt8(column.marks == nil ? 0 : 1))
    if column.type.hasBytes {
      for row in 0..<column.count { writer.writeSized(column.bytes(at: row)) }
    } else {
      writer.writeBytes(UnsafeRawBufferPointer(start: column.words, count: column.count * MemoryLayout<Int64>.stride))
    }
    if let marks = column.marks { writer.writeBytes(UnsafeRawBufferPointer(start: marks, count: column.count)) }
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
      try RowCodec.append(value, as: type, documents: .binary, to: &cell)
      return cell
    }
    switch value {
    case .null: writer.write(UInt8(0))
    case .bool(let value): writer.write(UInt8(value ? 2 : 1))
    case .int(let value): write(3, UInt64(bitPattern: value))
    case .float(let value): write(4, value.bitPattern)
    case .bytes(let bytes): write(5, bytes)
    case .padded(let bytes): write(6, bytes)
    case .caseless(let bytes): write(12, bytes)
    case .collated(let original, let key):
      writer.write(UInt8(20))
      try append([original, key], shape: [], to: &writer)
    case .numeric: write(7, try cell(.numeric))
    case .interval: write(8, try cell(.interval))
    case .jsonb: write(9, try cell(.jsonb))
    case .array(let array):
      writer.write(UInt8(10))
      writer.write(UInt8(array.dimensions.count))
      for dimension in array.dimensions {
        writer.write(UInt32(dimension.count))
        writer.write(UInt32(truncatingIfNeeded: dimension.lowerBound))
      }
      try append(array.elements, shape: [Field("", array.elementType)], to: &writer)
    case .embedding(let embedding): write(15, embedding.bytes)
    case .cube(let cube): write(16, cube.binary)
    case .ranges(let list):
      write(14, list.cuts.map { $0.side.rawValue })
      for cut in list.cuts { try append(cut.value, to: &writer) }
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

  /// Decodes a block of `count` rows, and at least one, into as many empty vectors as were encoded. Throws XX001.
  func decode(_ block: UnsafeRawBufferPointer, count: Int, into vectors: [Vector]) throws {
    var reader = ByteReader(block)
    do {
      for vector in vectors {
        precondition(vector.count == 0, "a block is read into empty vectors")
        if let type = VectorType(rawValue: try reader.read(UInt8.self)) {
          try Self.readColumn(type, count: count, &reader, into: vector)
        } else {
          for _ in 0..<count { vector.append(try value(&reader)) }
        }
      }
    } catch { throw Self.damaged }
    guard reader.isAtEnd else { throw Self.damaged }
  }

  private static func readColumn(_ type: VectorType, count: Int, _ reader: inout ByteReader, into vector: Vector) throws
  {
    let scale = Int(try reader.read(UInt8.self))
    let hasMarks = try reader.read(UInt8.self) != 0
    guard scale <= (type == .decimal ? ScaledDecimal.scaleMax : 0) else { throw damaged }
    let column = vector.beginTyped(type, scale: scale)
    if type.hasBytes {
      column.reserve(count)
      for _ in 0..<count { column.append(bytes: try reader.readSized(limit: SQLLimits.typedValueBytesMax)) }
    } else {
      let words = try reader.readBytes(count * MemoryLayout<Int64>.stride)
      UnsafeMutableRawBufferPointer(start: column.extend(by: count), count: words.count).copyMemory(from: words)
    }
    guard hasMarks else { return }
    let marks = try reader.readBytes(count)
    guard marks.allSatisfy({ $0 == ColumnView.nullMark || Int($0) <= scale }) else { throw damaged }
    UnsafeMutableRawBufferPointer(start: column.mutableMarks(), count: count).copyMemory(from: marks)
    // The word of a null must be 0, but that of an empty string has an offset.
    for row in 0..<count where marks[row] == ColumnView.nullMark { column.setNull(at: row) }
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
    case 12: return .caseless(Array(try reader.readSized(limit: .max)))
    case 20:
      let (_, pair) = try list(&reader)
      return .collated(pair[0], key: pair[1])
    case 7: return try RowCodec.value(reader.readSized(limit: .max), .numeric)
    case 8: return try RowCodec.value(reader.readSized(limit: .max), .interval)
    case 9: return try RowCodec.value(reader.readSized(limit: .max), .jsonb)
    case 15: return .embedding(try Embedding(cell: reader.readSized(limit: .max)))
    case 16: return try RowCodec.value(reader.readSized(limit: .max), .cube)
    case 14:
      let sides: [RangeList.Cut.Side] = try reader.readSized(limit: .max).compactMap { .init(rawValue: $0) }
      guard sides.count.isMultiple(of: 2) else { throw Self.damaged }
      return .ranges(RangeList(cuts: try sides.map { RangeList.Cut($0, try value(&reader)) }))
    case 10:
      var dimensions: [SQLArray.Dimension] = []
      for _ in 0..<(try reader.read(UInt8.self)) {
        let count = Int(try reader.read(UInt32.self))
        dimensions.append(SQLArray.Dimension(count: count, lowerBound: Int(Int32(bitPattern: try reader.read()))))
      }
      let (shape, elements) = try list(&reader)
      return .array(try SQLArray(elements, of: shape.first?.type ?? .text, dimensions: dimensions))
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
