import FSEncoding

// A table description in the catalog and in commands. Layout: Docs/Internals/Formats-tables.md, "Table description".

extension TableDescription {
  private static let formatVersion: UInt8 = 1

  package func encoded() -> [UInt8] {
    var writer = ByteWriter()
    encode(into: &writer)
    return writer.bytes
  }

  package func encode(into writer: inout ByteWriter) {
    writer.write(TableDescription.formatVersion)
    writer.write(id.rawValue)
    writer.writeSized(name)
    writer.write(schema)
    writer.write(nextColumn)
    let parts: UInt8 = (ownsDefaultReplicas ? 8 : 0) | (database == nil ? 0 : 4) | (colocation == nil ? 0 : 2)
    writer.write(UInt8((autoSplits ? 0 : 0x80) | parts | (isHashed ? 1 : 0)))
    writer.write(shards)
    writer.write(replicas)
    if let colocation {
      writer.writeSized(colocation.group)
      writer.write(colocation.parent.rawValue)
    }
    if let database { writer.writeSized(database) }
    writer.writeVarint(UInt64(columns.count))
    for column in columns {
      writer.write(column.id)
      writer.writeSized(column.name)
      writer.write(column.type.rawValue)
      writer.write(UInt8(column.nullable ? 1 : 0) | (column.defaultValue == .null ? 0 : 2))
      if column.defaultValue != .null {
        var cell: [UInt8] = []
        column.defaultValue.appendCell(to: &cell)
        writer.writeSized(cell)
      }
    }
    writer.writeVarint(UInt64(primaryKey.count))
    for id in primaryKey { writer.write(id) }
  }

  package init(from reader: inout ByteReader) throws(DecodeError) {
    let start = reader.offset
    let version: UInt8 = try reader.read()
    guard version == TableDescription.formatVersion else { throw .invalid("an unsupported table description format") }
    id = TableID(try reader.read())
    name = try reader.readText(limit: TableLimits.nameBytesMax)
    schema = try reader.read()
    nextColumn = try reader.read()
    let partition: UInt8 = try reader.read()
    (autoSplits, isHashed) = (partition & 0x80 == 0, partition & 1 != 0)
    guard partition & 0x70 == 0 else { throw .invalid("an unknown partition") }
    shards = try reader.read()
    replicas = try reader.read()
    ownsDefaultReplicas = partition & 8 != 0
    guard !ownsDefaultReplicas || replicas == Self.defaultReplicas else {
      throw .invalid("an invalid number of replicas")
    }
    if partition & 2 != 0 {
      colocation = Colocation(
        group: try reader.readText(limit: TableLimits.nameBytesMax), parent: TableID(try reader.read()))
    }
    if partition & 4 != 0 { database = try reader.readText(limit: TableLimits.nameBytesMax) }
    columns = []
    let count = try reader.readVarint()
    guard count >= 1, count <= TableLimits.columnsMax else { throw .invalid("an invalid number of columns") }
    for _ in 0..<count { columns.append(try Column(from: &reader)) }
    primaryKey = []
    let keyCount = try reader.readVarint()
    guard keyCount >= 1, keyCount <= count else { throw .invalid("an invalid number of key columns") }
    for _ in 0..<keyCount { primaryKey.append(try reader.read()) }
    guard reader.offset - start <= TableLimits.descriptionBytesMax else {
      throw .invalid("a description that exceeds the size limit")
    }
    try validate()
  }

  /// Checks the type's invariants after decoding untrusted bytes.
  private func validate() throws(DecodeError) {
    guard Name(name).tableNameError == nil else { throw .invalid("an invalid table name") }
    if let colocation, !Name(colocation.group).isValid || shards != 1 { throw .invalid("an invalid colocation") }
    var ids: Set<UInt16> = []
    var names: Set<Name> = []
    for column in columns {
      guard Name(column.name).isValid, names.insert(Name(column.name)).inserted, ids.insert(column.id).inserted,
        column.id < nextColumn, column.nullable || column.defaultValue == .null
      else { throw .invalid("an invalid column") }
    }
    for id in primaryKey {
      guard ids.remove(id) != nil, let index = index(ofColumn: id), columns[index].type.canBeKey,
        !columns[index].nullable
      else { throw .invalid("an invalid key column") }
    }
  }
}

extension Column {
  fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
    id = try reader.read()
    name = try reader.readText(limit: TableLimits.nameBytesMax)
    guard let type = ColumnType(rawValue: try reader.read()) else { throw .invalid("an unknown column type") }
    self.type = type
    let flags: UInt8 = try reader.read()
    guard flags < 4 else { throw .invalid("unknown column flags") }
    nullable = flags & 1 != 0
    defaultValue = .null
    if flags & 2 != 0 {
      let cell = try reader.readSized(limit: TableLimits.rowBytesMax)
      guard isValidCell(type, cell) else { throw .invalid("a default that does not match its column's type") }
      defaultValue = Value(type, cell: cell)
    }
  }
}
