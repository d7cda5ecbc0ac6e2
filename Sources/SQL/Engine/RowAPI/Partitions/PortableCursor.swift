import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// A range of keys without the prefix of a stored table. It applies to all storage with the same format of keys.
struct SuffixRange {
  var lower: [UInt8]
  /// Exclusive. Nil if there is no bound.
  var upper: [UInt8]?
  let isDescending: Bool

  var isEmpty: Bool { upper.map { !lower.lexicographicallyPrecedes($0) } ?? false }

  func contains(_ suffix: [UInt8]) -> Bool {
    !suffix.lexicographicallyPrecedes(lower) && upper.map(suffix.lexicographicallyPrecedes) ?? true
  }

  /// Whether a scan of the range starts after this key.
  func starts(after suffix: [UInt8]) -> Bool {
    guard isDescending else { return suffix.lexicographicallyPrecedes(lower) }
    return upper.map { !suffix.lexicographicallyPrecedes($0) } ?? false
  }

  /// Whether a scan of the range starts before one of another range in the same direction.
  func starts(before other: SuffixRange) -> Bool {
    guard isDescending else { return lower.lexicographicallyPrecedes(other.lower) }
    guard let later = other.upper else { return false }
    return upper.map(later.lexicographicallyPrecedes) ?? true
  }

  mutating func narrow(from bound: [UInt8]) { if lower.lexicographicallyPrecedes(bound) { lower = bound } }
  mutating func narrow(to bound: [UInt8]) { if upper.map(bound.lexicographicallyPrecedes) ?? true { upper = bound } }

  func intersection(_ other: SuffixRange) -> SuffixRange {
    var common = self
    common.narrow(from: other.lower)
    if let upper = other.upper { common.narrow(to: upper) }
    return common
  }

  /// Removes the part that a scan has covered when it has returned this key.
  mutating func advance(past suffix: [UInt8]) {
    if isDescending { narrow(to: suffix) } else { narrow(from: suffix + [0]) }
  }

  func keys(in layout: TableLayout) -> KeyRange {
    var range = layout.wholeRange
    let prefix = range.lower
    range.isDescending = isDescending
    range.narrow(from: prefix + lower)
    if let upper { range.narrow(to: prefix + upper) }
    return range
  }

  static func suffix(of stateKey: [UInt8]) -> [UInt8] { Array(stateKey.dropFirst(StateKey.rowPrefixBytes)) }
}

extension SuffixRange {
  /// `range` must be empty, or a part of the layout's whole range.
  init(_ range: KeyRange, in layout: TableLayout) {
    guard !range.isEmpty else {
      self.init(lower: [], upper: [], isDescending: range.isDescending)
      return
    }
    self.init(
      lower: Self.suffix(of: range.lower),
      upper: range.upper == layout.wholeRange.upper ? nil : Self.suffix(of: range.upper),
      isDescending: range.isDescending)
  }
}

/// The position of a scan of a partitioned table, or of a table that is being rewritten (Docs/Decisions/0338).
///
/// A `ScanCursor` names a stored table. This one names the table and the definition of its keys, so it stays valid when the rows get other
/// storage. Clients receive the letter `p`, with which no `ScanCursor` starts, and then in base64url:
///
///     signature 8 | flags 1 | tie 4 | lower | upper? | fixed values? | typed key? | CRC-32C 4
struct PortableCursor {
  /// What is left to scan.
  var range: SuffixRange
  /// See `PartitionScan.isOrdered`.
  var isOrdered = true
  /// Set if leaves with a higher OID than this one may have the last key that was returned, too.
  var tie: OID?
  /// The leading values that all keys of the scan have, as in a path. They select the hash partitions.
  var fixedValues: [UInt8]?
  /// The last key that has come from typed storage, in that format and without the prefix of its table.
  var typedKey: [UInt8]?

  private static let mark = UInt8(ascii: "p")
  private static let descendingFlag: UInt8 = 1
  private static let unorderedFlag: UInt8 = 2
  private static let checksumBytes = 4

  /// What is left in the leaves whose OIDs are higher than `tie`.
  var rangeWithTie: SuffixRange {
    guard tie != nil else { return range }
    var wider = range
    if range.isDescending { wider.upper?.append(0) } else { wider.lower = range.lower.dropLast() }
    return wider
  }

  static func isOne(_ text: UnsafeRawBufferPointer) -> Bool { text.first == mark }

  /// Returns a hash of all that decides the encoding of the keys. `types` are those of the layout's key columns.
  static func signature(of layout: TableLayout, types: [SQLType]) -> UInt64 {
    var writer = ByteWriter()
    writer.write(layout.table.oid)
    writer.write(layout.hasBuckets)
    // An entry of a secondary index can end with its row's key.
    let secondary = layout.index.flatMap { $0.storage == nil ? nil : $0 }
    let primary = layout.table.primaryKey?.columns ?? []
    writer.writeSized(secondary?.name ?? "")
    for column in (secondary?.columns ?? []) + primary {
      writer.write(column.id)
      writer.write(column.isDescending)
      writer.write(column.nullsFirst)
      writer.write(column.collator != nil)
    }
    for type in types + primary.map({ layout.table.column($0.id).type }) {
      // Integers of all widths have one encoding.
      writer.write([.int2, .int4].contains(type) ? SQLType.int8.oid : type.oid)
    }
    return writer.bytes.withBytes { stableHash($0) }
  }

  func encoded(signature: UInt64) -> [UInt8] {
    var writer = ByteWriter()
    writer.write(signature)
    writer.write((range.isDescending ? Self.descendingFlag : 0) | (isOrdered ? 0 : Self.unorderedFlag))
    writer.write(tie ?? 0)
    for part in [range.lower, range.upper, fixedValues, typedKey] { writer.writeOptional(part) }
    writer.write(crc32c(writer.bytes))
    return [Self.mark] + Base64.url.encode(writer.bytes)
  }

  /// Throws `invalid-argument` unless the cursor has this signature. `name` is the table's.
  static func decoding(_ text: UnsafeRawBufferPointer, signature: UInt64, of name: String) throws -> PortableCursor {
    guard isOne(text), let bytes = Base64.lenientURL.decode(text.rest(1)),
      let cursor = try? decode(bytes, { (reader) throws(DecodeError) in try read(&reader, bytes, signature) })
    else { throw ScanCursor.rejection(name) }
    return cursor
  }

  private static func read(_ reader: inout ByteReader, _ bytes: [UInt8], _ signature: UInt64) throws(DecodeError)
    -> PortableCursor
  {
    guard try reader.read(UInt64.self) == signature else { throw .invalid("a cursor for another table") }
    let flags: UInt8 = try reader.read()
    let tie: OID = try reader.read()
    let lower = try reader.readOptionalBytes() ?? []
    let upper = try reader.readOptionalBytes()
    let fixedValues = try reader.readOptionalBytes()
    let typedKey = try reader.readOptionalBytes()
    let checksum: UInt32 = try reader.read()
    guard checksum == crc32c(Array(bytes.dropLast(checksumBytes))), flags <= descendingFlag | unorderedFlag,
      [lower, upper ?? [], typedKey ?? []].allSatisfy({ StateKey.rowPrefixBytes + $0.count <= StateKey.bytesMax + 1 })
    else { throw .invalid("a damaged cursor") }
    return PortableCursor(
      range: SuffixRange(lower: lower, upper: upper, isDescending: flags & descendingFlag != 0),
      isOrdered: flags & unorderedFlag == 0, tie: tie == 0 ? nil : tie, fixedValues: fixedValues, typedKey: typedKey)
  }
}
