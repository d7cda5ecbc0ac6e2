import FSEncoding
import FSSchema

// The binary forms of `SnapshotRead` and `SnapshotResponse` (Docs/Internals/Formats-tables.md, "Transactions").

extension SnapshotRead {
  func encode(into writer: inout ByteWriter) {
    writer.writeList(tables) { $0.write($1.rawValue) }
    writer.writeBool(indexedTable != nil)
    if let indexedTable { writer.write(indexedTable.rawValue) }
    switch target {
    case .nothing: writer.write(0 as UInt8)
    case .rows(let keys):
      writer.write(1 as UInt8)
      writer.writeKeys(keys)
    case .range(let range, let limit):
      writer.write(2 as UInt8)
      range.encode(into: &writer)
      writer.writeVarint(UInt64(limit))
    case .program(let range, let program, let limit):
      writer.write(3 as UInt8)
      range.encode(into: &writer)
      program.encode(into: &writer)
      writer.writeVarint(UInt64(limit))
    case .changes(let since):
      writer.write(4 as UInt8)
      writer.writeTimestamp(since)
    }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    tables = try reader.readList(1...Self.tablesMax) { (reader) throws(DecodeError) in TableID(try reader.read()) }
    indexedTable = try reader.readBool() ? TableID(try reader.read()) : nil
    switch try reader.read(UInt8.self) {
    case 0: target = .nothing
    case 1: target = .rows(try reader.readKeys(1...TransactionLimits.keysMax))
    case 2: target = .range(try KeyRange(from: &reader), limit: try reader.readCount(1...TableLimits.scanRowsMax))
    case 3:
      target = .program(
        try KeyRange(from: &reader), try ScanProgram(from: &reader),
        limit: try reader.readCount(1...ScanResult.countMax))
    case 4: target = .changes(since: try reader.readTimestamp() ?? .zero)
    default: throw .invalid("an unknown read at a local snapshot")
    }
  }
}

extension SnapshotResponse {
  /// The kinds of `ShardResponse` that it can contain: rows, page, done, evaluated and declined.
  private static let kinds: [UInt8] = [1, 2, 7, 15, 90]

  func encode(into writer: inout ByteWriter) {
    writer.writeTimestamp(snapshot)
    writer.writeRows(indexedRows)
    response.encode(into: &writer)
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    snapshot = try reader.readTimestamp() ?? .zero
    indexedRows = try reader.readRows()
    var ahead = reader
    let kind: UInt8 = try ahead.read()
    guard Self.kinds.contains(kind) else { throw .invalid("an unknown response at a local snapshot") }
    response = try ShardResponse(from: &reader)
  }
}
