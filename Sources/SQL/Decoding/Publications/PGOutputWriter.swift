import FSEncoding
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes

/// Encodes the messages of `pgoutput` (PostgreSQL's manual, section 55.9). Values follow the session's settings.
struct PGOutputWriter {
  let settings: SessionSettings
  let statement: StatementContext
  let isBinary: Bool

  /// A consumer knows the types below this OID.
  static let firstCustomType: OID = 10_000

  func begin(_ transaction: DecodedTransaction) -> [UInt8] {
    var out = [UInt8(ascii: "B")]
    out.appendBigEndian(transaction.commitLSN.position)
    out.appendBigEndian(transaction.time)
    out.appendBigEndian(transaction.xid)
    return out
  }

  func commit(_ transaction: DecodedTransaction) -> [UInt8] {
    var out: [UInt8] = [UInt8(ascii: "C"), 0]
    out.appendBigEndian(transaction.commitLSN.position)
    out.appendBigEndian(transaction.endLSN.position)
    out.appendBigEndian(transaction.time)
    return out
  }

  /// A domain has its own OID, and the name of its base type.
  func type(_ type: SQLType, in catalog: CatalogSnapshot) throws -> [UInt8] {
    let base = type.base
    var out = [UInt8(ascii: "Y")]
    out.appendBigEndian(type.oid)
    try append(schema: base.definition?.schema ?? catalog.schema(providedBy: base.provider) ?? 0, in: catalog, to: &out)
    try append(name: base.name, to: &out)
    return out
  }

  func relation(_ table: PublishedTable, identity: ReplicaIdentity.Kind, in catalog: CatalogSnapshot) throws -> [UInt8]
  {
    var out = [UInt8(ascii: "R")]
    out.appendBigEndian(table.shown.oid)
    try append(schema: table.shown.schema, in: catalog, to: &out)
    try append(name: table.shown.name, to: &out)
    out.append(contentsOf: identity.rawValue.utf8)
    out.appendBigEndian(UInt16(table.positions.count))
    for position in table.positions {
      let column = table.shown.columns[position]
      out.append(identity == .full || table.isKey[position] ? 1 : 0)
      try append(name: column.name, to: &out)
      out.appendBigEndian(column.type.oid)
      out.appendBigEndian(column.modifier)
    }
    return out
  }

  /// Returns Insert, Update or Delete. Throws 54000 if the message would be too large.
  func change(from old: [Datum]?, to new: [Datum]?, of table: PublishedTable, identity: ReplicaIdentity.Kind) throws
    -> [UInt8]
  {
    var out: [UInt8] = []
    out.reserveCapacity(256)
    out.append(UInt8(ascii: old == nil ? "I" : new == nil ? "D" : "U"))
    out.appendBigEndian(table.shown.oid)
    if let old, identity == .full {
      try append("O", old, of: table, to: &out)
    } else if let old, table.positions.contains(where: { table.isKey[$0] && new?[$0].isIdentical(to: old[$0]) != true })
    {
      try append("K", old.indices.map { table.isKey[$0] ? old[$0] : Datum.null }, of: table, to: &out)
    }
    if let new { try append("N", new, of: table, to: &out) }
    return out
  }

  func truncate(_ tables: [PublishedTable], _ options: TruncateOptions) -> [UInt8] {
    var out = [UInt8(ascii: "T")]
    out.appendBigEndian(UInt32(tables.count))
    out.append(options.rawValue)
    for table in tables { out.appendBigEndian(table.shown.oid) }
    return out
  }

  func message(_ message: DecodedMessage) throws -> [UInt8] {
    var out: [UInt8] = [UInt8(ascii: "M"), message.isTransactional ? 1 : 0]
    out.appendBigEndian(message.lsn.position)
    try append(name: message.prefix, to: &out)
    out.appendBigEndian(UInt32(message.content.count))
    return out + message.content
  }

  private func append(_ marker: Unicode.Scalar, _ row: [Datum], of table: PublishedTable, to out: inout [UInt8]) throws
  {
    let columns = table.shown.columns
    let transcoder = settings.current.transcoder
    out.append(UInt8(ascii: marker))
    out.appendBigEndian(UInt16(table.positions.count))
    let first = out.count
    for position in table.positions {
      guard !row[position].isNull else {
        out.append(UInt8(ascii: "n"))
        continue
      }
      let type = columns[position].type
      // PostgreSQL cannot receive an `aclitem` in binary.
      let sendsBinary: Bool = isBinary && (type.element ?? type) != SQLType.aclitem
      out.append(UInt8(ascii: sendsBinary ? "b" : "t"))
      out.appendBigEndian(Int32(0))
      let start = out.count
      if sendsBinary {
        try BinaryFormat.send(row[position], as: type, to: &out)
      } else {
        try TextFormat.append(row[position], as: type, to: &out, statement)
      }
      statement.charge(work: 4 + (out.count - start) / 4)
      if let transcoder {
        let converted = try transcoder.convert(binary: Array(out[start...]), of: sendsBinary ? type : .text, .encoding)
        out.replaceSubrange(start..., with: converted)
      }
      guard out.count - first <= SQLLimits.messageBytesMax else {
        throw SQLError(
          .programLimitExceeded,
          "a row of table \"\(table.shown.name)\" is larger than \(SQLLimits.messageBytesMax) bytes",
          hint: "Use the option binary.")
      }
      out.patch(Int32(out.count - start).byteSwapped, at: start - 4)
    }
  }

  private func append(schema: OID, in catalog: CatalogSnapshot, to out: inout [UInt8]) throws {
    try append(name: schema == SchemaDescriptor.system.oid ? "" : catalog.schema(schema)?.name ?? "", to: &out)
  }

  private func append(name: String, to out: inout [UInt8]) throws {
    let text = Array(name.utf8)
    out += try settings.current.transcoder?.convert(text, .encoding) ?? text
    out.append(0)
  }
}
