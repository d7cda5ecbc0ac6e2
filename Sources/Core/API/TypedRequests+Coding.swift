import FSEncoding
import FSSchema
import FSTables

// The wire format of typed requests (Docs/Internals/Formats.md, "Operation").

extension TableReference {
  fileprivate func encode(into writer: inout ByteWriter) {
    writer.writeSized(name)
    writer.write(layoutHash)
  }

  fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
    self.init(name: try reader.readText(limit: TableLimits.nameBytesMax), layoutHash: try reader.read())
  }
}

extension TypedRead {
  func encode(into writer: inout ByteWriter) {
    table.encode(into: &writer)
    writer.writeVarint(UInt64(columns?.count ?? 0))
    for id in columns ?? [] { writer.write(id) }
    switch target {
    case .row(let key):
      writer.write(UInt8(1))
      writer.writeSized(key)
    case .rows(let keys):
      writer.write(UInt8(2))
      writer.writeVarint(UInt64(keys.count))
      for key in keys { writer.writeSized(key) }
    case .page(let scan):
      writer.write(UInt8(3))
      for part in [scan.start, scan.end, scan.prefix, scan.cursor] { writer.writeOptional(part) }
      writer.write(scan.isDescending)
      writer.writeVarint(UInt64(scan.limit))
    }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    let table = try TableReference(from: &reader)
    let columns = try reader.readList(0...TableLimits.columnsMax) { (reader) throws(DecodeError) in
      try reader.read(UInt16.self)
    }
    self.init(table, columns: columns.isEmpty ? nil : columns, try Target(from: &reader))
  }
}

extension TypedRead.Target {
  fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
    switch try reader.read(UInt8.self) {
    case 1: self = .row(try reader.readOwned(limit: TableLimits.keyBytesMax))
    case 2:
      self = .rows(
        try reader.readList(0...TableLimits.lookupKeysMax) { (reader) throws(DecodeError) in
          try reader.readOwned(limit: TableLimits.keyBytesMax)
        })
    case 3:
      var scan = TypedRead.Scan()
      (scan.start, scan.end) = (try reader.readOptionalBytes(), try reader.readOptionalBytes())
      (scan.prefix, scan.cursor) = (try reader.readOptionalBytes(), try reader.readOptionalBytes())
      (scan.isDescending, scan.limit) = (try reader.readFlag(), Int(try reader.readNumber()))
      self = .page(scan)
    default: throw .invalid("unknown kind of typed read")
    }
  }
}

extension TypedWrite {
  func encode(into writer: inout ByteWriter) {
    writer.write(isBatch)
    writer.writeVarint(UInt64(changes.count))
    for change in changes {
      writer.write(change.kind.rawValue)
      change.table.encode(into: &writer)
      writer.writeSized(change.key)
      change.condition.encode(into: &writer)
      writer.writeSized(change.body)
    }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    let isBatch = try reader.readFlag()
    let changes = try reader.readList(1...(isBatch ? TableLimits.batchOperationsMax : 1)) {
      (reader) throws(DecodeError) in
      guard let kind = OperationKind(rawValue: try reader.read()) else { throw .invalid("unknown row operation") }
      return Change(
        kind, try TableReference(from: &reader), key: try reader.readOwned(limit: TableLimits.keyBytesMax),
        condition: try Condition(from: &reader), body: try reader.readOwned(limit: TableLimits.rowBytesMax))
    }
    if isBatch { self.init(batch: changes) } else { self.init(changes[0]) }
  }
}
