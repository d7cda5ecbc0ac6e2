import FSEncoding
import FSSchema

// The binary forms of `ScanProgram` and `ScanResult` (Docs/Internals/Formats-sql.md, "Scan programs").

extension ScanProgram {
  func encode(into writer: inout ByteWriter) {
    writer.write(source.rawValue)
    writer.writeList(columns) { writer, column in
      writer.write(column.id)
      column.missing.encode(into: &writer)
      guard source == .compactEntries else { return }
      writer.writeBool(column.keyPlace != nil)
      column.keyPlace?.encode(into: &writer)
    }
    writer.writeList(constants) { $1.encode(into: &$0) }
    writer.writeList(instructions) { writer, instruction in
      writer.write(instruction.opcode.rawValue)
      writer.writeVarint(UInt64(instruction.left))
      writer.writeVarint(UInt64(instruction.right))
    }
    writer.writeBool(grouping != nil)
    guard let grouping else { return }
    writer.writeList(grouping.keys) { $0.writeVarint(UInt64($1)) }
    writer.writeList(grouping.aggregates) { writer, aggregate in
      writer.write(aggregate.kind.rawValue)
      writer.writeVarint(UInt64(aggregate.register))
    }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    let counts = 0...Self.listMax
    source = try reader.readCase()
    let hasKeyPlaces = source == .compactEntries
    columns = try reader.readList(counts) { (reader) throws(DecodeError) in
      var column = Column(id: try reader.read(), missing: try Value(from: &reader))
      if hasKeyPlaces, try reader.readBool() { column.keyPlace = try ComponentPlace(from: &reader) }
      return column
    }
    guard zip(columns, columns.dropFirst()).allSatisfy({ $0.id < $1.id }) else {
      throw .invalid("columns that are out of order")
    }
    constants = try reader.readList(counts, Value.init(from:))
    var defined = columns.count + constants.count
    instructions = try reader.readList(counts) { (reader) throws(DecodeError) in
      defer { defined += 1 }
      return Instruction(
        try reader.readCase(), try reader.readIndex(below: defined), try reader.readIndex(below: defined))
    }
    guard hasSmallQueries, !columns.contains(where: { $0.missing.encoding == .query }) else {
      throw .invalid("a query that is too long or not a constant")
    }
    guard try reader.readBool() else { return }
    let width = columns.count
    let keys = try reader.readList(counts) { (reader) throws(DecodeError) in try reader.readIndex(below: width) }
    guard Set(keys).count == keys.count else { throw .invalid("a repeated key") }
    let aggregates = try reader.readList(counts) { (reader) throws(DecodeError) in
      Aggregate(try reader.readCase(), of: try reader.readIndex(below: defined))
    }
    grouping = Grouping(keys: keys, aggregates: aggregates)
  }
}

extension ScanProgram.Value {
  fileprivate func encode(into writer: inout ByteWriter) {
    writer.write(encoding.rawValue)
    writer.writeRow(cell)
  }

  fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
    encoding = try reader.readCase()
    cell = try reader.readBool() ? Array(try reader.readSized(limit: encoding.cellBytesMax)) : nil
  }
}

extension ComponentPlace {
  fileprivate func encode(into writer: inout ByteWriter) {
    writer.writeBool(isInRowKey)
    writer.writeList(preceding) { $1.encode(into: &$0) }
    component.encode(into: &writer)
  }

  fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
    let isInRowKey = try reader.readBool()
    let preceding = try reader.readList(0...ScanProgram.listMax, Component.init(from:))
    let component = try Component(from: &reader)
    guard component.kind.isReadable else { throw .invalid("a key component that has no decoder") }
    self.init(component, after: preceding, isInRowKey: isInRowKey)
  }
}

extension ComponentPlace.Component {
  fileprivate func encode(into writer: inout ByteWriter) {
    writer.write(kind.rawValue)
    writer.writeBool(isDescending)
  }

  fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
    self.init(try reader.readCase(), isDescending: try reader.readBool())
  }
}

extension ScanResult {
  /// A result is complete after the row that takes it beyond `responseBytes`.
  private static let bytesMax =
    TransactionLimits.responseBytes + TableLimits.rowBytesMax + 2 * ScanProgram.listMax * ScanProgram.cellBytesMax

  func encode(into writer: inout ByteWriter) {
    for (count, bytes) in [(rowCount, rows), (groupCount, groups)] {
      writer.writeVarint(UInt64(count))
      writer.writeSized(bytes)
    }
    writer.writeBool(hasInvalidRow)
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    (rowCount, rows) = (try reader.readCount(0...Self.countMax), Array(try reader.readSized(limit: Self.bytesMax)))
    (groupCount, groups) = (try reader.readCount(0...Self.countMax), Array(try reader.readSized(limit: Self.bytesMax)))
    hasInvalidRow = try reader.readBool()
  }
}

extension ByteReader {
  fileprivate mutating func readCase<Case: RawRepresentable<UInt8>>() throws(DecodeError) -> Case {
    guard let value = Case(rawValue: try read()) else { throw .invalid("an unknown part of a scan program") }
    return value
  }

  fileprivate mutating func readIndex(below count: Int) throws(DecodeError) -> Int {
    guard let index = Int(exactly: try readVarint()), index < count else { throw .invalid("an undefined register") }
    return index
  }
}
