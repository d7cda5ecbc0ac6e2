extension SQLType {
  @inlinable package static var cidr: SQLType { SQLType(650) }
  @inlinable package static var macaddr8: SQLType { SQLType(774) }
  @inlinable package static var money: SQLType { SQLType(790) }
  @inlinable package static var macaddr: SQLType { SQLType(829) }
  @inlinable package static var inet: SQLType { SQLType(869) }
  @inlinable package static var timetz: SQLType { SQLType(1266) }
  @inlinable package static var bit: SQLType { SQLType(1560) }
  @inlinable package static var varbit: SQLType { SQLType(1562) }
  /// `pg_lsn`.
  @inlinable package static var lsn: SQLType { SQLType(3220) }
  @inlinable package static var jsonpath: SQLType { SQLType(4072) }
  @inlinable package static var hstore: SQLType { SQLType(15_502) }

  /// Whether `SpecialScalars` has the formats and casts of the type.
  package var isSpecialScalar: Bool {
    // The most common types have lower OIDs, as do the planar types and `tid`, `xid` and `cid`, which are consecutive.
    guard baseOID >= Self.cidr.baseOID else { return baseOID &- Self.tid.baseOID < 3 || isPlanar }
    switch self {
    case .xid8, .snapshot, .txidSnapshot: return true
    case .cidr, .macaddr8, .money, .macaddr, .inet, .timetz, .bit, .varbit, .lsn, .jsonpath, .hstore: return true
    case .aclitem, .cube: return true
    default: return baseOID >= Self.ltree.baseOID && (isExtensionScalar || isEmbedding)
    }
  }
}

/// The formats and casts of the special-purpose types (Docs/Decisions/0146).
///
/// Only the embeddings and `cube` have a case of `Datum` to themselves. `money`, `xid` and `cid` are integers, and each of the others is a string of bytes that
/// compares as the values do. Sorting, hashing, keys and spilling therefore need not know these types.
package enum SpecialScalars {
  // MARK: Formats

  static func parse(_ text: [UInt8], as type: SQLType, _ context: any TypeContext) throws -> Datum {
    context.charge(work: text.count)
    if let kind = type.embeddingKind { return .embedding(try Embedding(text: text, kind)) }
    switch type {
    case .inet, .cidr: return try IPAddress(text: text, as: type).datum
    case .macaddr, .macaddr8: return .bytes(try MACAddress.parse(text, as: type))
    case .money: return .int(try Money.parse(text))
    case .aclitem: return .text(try AccessItem(text: text, context).text)
    case .timetz: return try DateTimeParser.parseZonedTime(text, context).datum
    case .bit, .varbit: return .bytes(try BitString.parse(text))
    case .lsn: return try LogSequenceNumber(text: text).datum
    case _ where type.isTransactionType: return try TransactionTypes.parse(text, as: type)
    case .hstore: return try HStore(text: text).datum()
    case .point: return try PlanePoint(text: text).datum
    case .polygon: return try Polygon(text: text).datum
    case .cube: return .cube(try Cube(text: text))
    case _ where type.isExtensionScalar: return try ExtensionScalars.parse(text, as: type)
    default:
      let canonical = try JSONPath(text: text).text()
      context.noteValue(bytes: canonical.count)
      return .bytes(canonical)
    }
  }

  /// The datum must consist of bytes, as for `appendBinary`.
  static func text(_ value: Datum, as type: SQLType) throws -> [UInt8] {
    switch type {
    case .inet, .cidr: Array(IPAddress(value).text(forcingPrefix: type == .cidr).utf8)
    case .macaddr, .macaddr8: MACAddress.text(value.bytes)
    case .timetz: ZonedTime(value).text()
    case .lsn: Array(LogSequenceNumber(value).text.utf8)
    case _ where type.isTransactionType: try TransactionTypes.text(value, as: type)
    case .hstore: try HStore(value).text()
    case .ltree: ExtensionScalars.text(value, as: type)
    default: value.bytes
    }
  }

  /// Returns the text of the untrusted bytes of a key, or nil if they are not a whole value.
  static func text(ofKey bytes: [UInt8], as type: SQLType) -> [UInt8]? {
    let isWhole: Bool =
      switch type {
      case .inet, .cidr: IPAddress.isEncoding(bytes)
      case .bit, .varbit: bytes.allSatisfy(\.isDigit)
      case .macaddr, .macaddr8, .lsn, .timetz, .tid, .xid8: bytes.count == Int(type.length)
      default: false
      }
    return isWhole ? try? text(.bytes(bytes), as: type) : nil
  }

  static func appendBinary(_ value: Datum, as type: SQLType, to out: inout [UInt8]) {
    switch type {
    case .inet, .cidr: IPAddress(value).appendBinary(as: type, to: &out)
    case .timetz: ZonedTime(value).appendBinary(to: &out)
    case .bit, .varbit: BitString.appendBinary(value.bytes, to: &out)
    case .jsonpath: out += [JSONPath.binaryVersion] + value.bytes
    case _ where type.isExtensionScalar: ExtensionScalars.appendBinary(value, as: type, to: &out)
    default: out += value.bytes
    }
  }

  static func read(_ type: SQLType, from reader: inout BinaryReader) throws -> Datum {
    if let kind = type.embeddingKind { return .embedding(try Embedding(from: &reader, kind)) }
    switch type {
    case .inet, .cidr: return try IPAddress(from: &reader, as: type).datum
    case .money: return .int(try reader.read(Int64.self))
    case .aclitem: return .text(try AccessItem(text: reader.readRest().validatedText()).text)
    case .timetz: return try ZonedTime(from: &reader).datum
    case .bit, .varbit: return .bytes(try BitString.read(from: &reader))
    case _ where type.isTransactionType: return try TransactionTypes.read(type, from: &reader)
    case .hstore: return try HStore(from: &reader).datum()
    case .polygon: return try Polygon(from: &reader).datum
    case .cube: return .cube(try Cube(from: &reader))
    case _ where type.isExtensionScalar: return try ExtensionScalars.read(type, from: &reader)
    case .jsonpath:
      guard try reader.read(UInt8.self) == JSONPath.binaryVersion else { throw BinaryReader.invalid }
      return .bytes(try JSONPath(text: reader.readRest().validatedText()).text())
    default:
      let bytes = type == .macaddr8 ? MACAddress.widened(reader.readRest()) : reader.readRest()
      guard bytes.count == Int(type.length) else { throw BinaryReader.invalid }
      return .bytes(bytes)
    }
  }

  // MARK: Casts

  /// Returns the first context that allows a cast from or to one of the types, apart from those through the text form.
  static func castContext(from source: SQLType, to target: SQLType) -> Cast.Context? {
    guard source.isSpecialScalar || target.isSpecialScalar else { return nil }
    if source.isEmbedding || target.isEmbedding { return Embedding.castContext(from: source, to: target) }
    switch (source, target) {
    case (.cidr, .inet), (.bit, .varbit), (.varbit, .bit), (.macaddr, .macaddr8), (.macaddr8, .macaddr),
      (.time, .timetz):
      return .implicit
    // The system tables have their access lists as `text[]`.
    case (.aclitem, .text): return .implicit
    case (.inet, .cidr), (.money, .numeric), (.numeric, .money), (.int4, .money), (.int8, .money),
      (.timestamptz, .timetz), (.timetz, .time), (.inet, .text), (.inet, .varchar), (.inet, .bpchar), (.inet, .citext):
      return .assignment
    case (.int4, .bit), (.int8, .bit), (.bit, .int4), (.bit, .int8), (.textArray, .hstore), (.hstore, .json),
      (.hstore, .jsonb), (.xid8, .xid):
      return .explicit
    default: return nil
    }
  }

  /// Performs a cast that has a `castContext` and does not preserve values.
  static func convert(
    _ value: Datum, from source: SQLType, to target: SQLType, modifier: Int32, _ context: any TypeContext
  ) throws -> Datum {
    if source == .aclitem { return value }
    if source.isEmbedding || target.isEmbedding { return try Embedding.convert(value, to: target, context) }
    switch target {
    case .xid: return .integer(UInt32(truncatingIfNeeded: TransactionTypes.number(value)))
    case .cidr: return IPAddress(value).network.datum
    case .macaddr8: return .bytes(MACAddress.widened(value.bytes))
    case .macaddr: return .bytes(try MACAddress.narrowed(value.bytes))
    case .numeric: return .numeric(Numeric(value.int, scale: 2))
    case .money:
      let amount: Numeric = source == .numeric ? value.numeric : Numeric(value.int)
      return try Cast.convert(amount * Numeric(100), to: .int8)
    case .time: return .int(ZonedTime(value).time)
    case .timetz where source == .time: return try ZonedTime(today: value.int, in: context.timeZone, context).datum
    case .timetz:
      guard !value.int.isInfiniteTime else { return .null }
      return ZonedTime(time: value.int, offset: 0).moved(toOffset: context.timeZone.offset(at: value.int)).datum
    case .bit:
      context.charge(work: Int(modifier) / 64 + 1)
      return .bytes(try BitString.digits(of: value.int, count: max(1, Int(modifier))))
    case .int4, .int8: return .int(try BitString.integer(value.bytes, as: target))
    case .hstore: return try HStore(alternating: value.array).datum()
    case .json: return .bytes(try HStore(value).json.text)
    case .jsonb: return .jsonb(try HStore(value).json)
    default: return try TextFormat.parse(Array(IPAddress(value).text(forcingPrefix: true).utf8), as: target, context)
    }
  }
}
