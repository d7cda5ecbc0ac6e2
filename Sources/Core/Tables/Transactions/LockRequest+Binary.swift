import FSEncoding
import FSSchema

// The binary form of a `LockRequest` (Docs/Internals/Formats-tables.md, "Transactions").

extension LockRequest {
  func encode(into writer: inout ByteWriter) {
    writer.writeList(rows) { writer, row in
      writer.writeSized(row.key)
      let flags: UInt8 = row.options.rawValue << 1 | (row.isHeld ? 1 : 0)
      guard row.mode != nil || row.upgradedMode != nil else { return writer.write(flags) }
      writer.write(flags | 16)
      writer.write(row.mode?.rawValue ?? 0)
      writer.write(row.upgradedMode?.rawValue ?? 0)
    }
    writer.write(mode.rawValue)
    writer.write(generation)
    writer.writeTimestamp(since)
    let flags: UInt8 = (returnsRows ? 1 : 0) | (waits ? 0 : 2) | (ahead == nil ? 0 : 32)
    switch queueing {
    case .untilGranted: writer.write(flags)
    case .briefly(let milliseconds):
      writer.write(flags | 4)
      writer.write(milliseconds)
    case .outsideQueue: writer.write(flags | 8)
    case .never: writer.write(flags | 16)
    }
    if let ahead { writer.write(ahead.rawValue) }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    let rows = try reader.readList(1...TransactionLimits.keysMax) { (reader) throws(DecodeError) in
      let key = try reader.readKey()
      let flags = UInt8(try reader.readCount(0...31))
      var row = Row(key: key, isHeld: flags & 1 != 0, options: Row.Options(rawValue: flags >> 1 & 7))
      guard flags & 16 != 0 else { return row }
      row.mode = try LockMode.decode(try reader.read())
      row.upgradedMode = try LockMode.decode(try reader.read())
      return row
    }
    guard let mode = LockMode(rawValue: try reader.read()) else { throw .invalid("an unknown lock mode") }
    let (generation, since, flags) = (
      try reader.read(UInt32.self), try reader.readTimestamp(), try reader.read(UInt8.self)
    )
    guard flags & ~32 < 12 || flags & ~3 == 16 else { throw .invalid("unknown lock flags") }
    self.init(rows: rows, mode: mode, generation: generation, since: since, returnsRows: flags & 1 != 0)
    waits = flags & 2 == 0
    if flags & 4 != 0 { queueing = .briefly(milliseconds: try reader.read(UInt16.self)) }
    if flags & 8 != 0 { queueing = .outsideQueue }
    if flags & 16 != 0 { queueing = .never }
    if flags & 32 != 0 { ahead = TableID(try reader.read()) }
  }
}
