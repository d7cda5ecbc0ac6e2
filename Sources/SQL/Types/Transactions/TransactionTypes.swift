import FSEncoding

extension SQLType {
  @inlinable package static var tid: SQLType { SQLType(27) }
  @inlinable package static var xid: SQLType { SQLType(28) }
  @inlinable package static var cid: SQLType { SQLType(29) }
  @inlinable package static var txidSnapshot: SQLType { SQLType(2970) }
  /// `pg_snapshot`.
  @inlinable package static var snapshot: SQLType { SQLType(5038) }
  @inlinable package static var xid8: SQLType { SQLType(5069) }
  @inlinable package static var tidArray: SQLType { SQLType(1010) }

  /// Whether `TransactionTypes` has the formats of the type.
  package var isTransactionType: Bool {
    switch self {
    case .tid, .xid, .cid, .xid8, .snapshot, .txidSnapshot: true
    default: false
    }
  }

  /// Whether values have an equality, but no order.
  package var isUnordered: Bool { self == .xid || self == .cid }
}

/// The formats of the types of system columns and of transaction IDs (Docs/Decisions/0229).
///
/// | Type | Datum |
/// |---|---|
/// | `xid`, `cid` | An integer from 0 to 2³² − 1 |
/// | `tid`, `xid8` | The 6 or 8 bytes of the binary format, which compare as the values do |
/// | `pg_snapshot`, `txid_snapshot` | The binary format of a `TransactionSnapshot` |
package enum TransactionTypes {
  /// The value of `datfrozenxid` and similar columns. No transaction has this ID or a lower one, and its age is always zero.
  package static var frozenID: UInt32 { 3 }

  /// Returns an `xid` that is above `frozenID` and fits a signed 32-bit integer, for a version that is not a transaction's ID.
  package static func id(fromHash hash: UInt64) -> Datum {
    .integer(frozenID + 1 + UInt32(hash % UInt64(UInt32(Int32.max) - frozenID)))
  }

  package static func xid8(_ number: UInt64) -> Datum { .bytes(withUnsafeBytes(of: number.bigEndian) { Array($0) }) }

  /// Returns a `tid` whose block is `number >> 16`, and whose offset is the lowest 16 bits.
  package static func tid(_ number: UInt64) -> Datum {
    .bytes(withUnsafeBytes(of: number.bigEndian) { Array($0.suffix(6)) })
  }

  /// The inverse of `xid8` and of `tid`.
  package static func number(_ value: Datum) -> UInt64 { value.bytes.reduce(0) { $0 << 8 | UInt64($1) } }

  /// Throws 22P02.
  static func parse(_ text: [UInt8], as type: SQLType) throws -> Datum {
    switch type {
    case .tid: try parseTuple(text)
    case .xid, .cid: .integer(UInt32(truncatingIfNeeded: leadingNumber(text)))
    case .xid8: xid8(leadingNumber(text))
    default: try TransactionSnapshot(text: text).datum
    }
  }

  /// The datum must consist of bytes.
  static func text(_ value: Datum, as type: SQLType) throws -> [UInt8] {
    switch type {
    case .tid: Array("(\(number(value) >> 16),\(number(value) & 0xFFFF))".utf8)
    case .xid8: Array(String(number(value)).utf8)
    default: try TransactionSnapshot(value).text
    }
  }

  /// Throws 22P03.
  static func read(_ type: SQLType, from reader: inout BinaryReader) throws -> Datum {
    switch type {
    case .xid, .cid: return .integer(try reader.read(UInt32.self))
    case .xid8: return xid8(try reader.read(UInt64.self))
    case .tid:
      let block = UInt64(try reader.read(UInt32.self))
      return tid(block << 16 | UInt64(try reader.read(UInt16.self)))
    default: return try TransactionSnapshot(from: &reader).datum
    }
  }

  /// PostgreSQL 15 reads these IDs as C reads an unsigned number. The prefixes `0x` and `0` select a base, a minus wraps around,
  /// and whatever follows the digits is ignored, so no text is invalid.
  private static func leadingNumber(_ text: [UInt8]) -> UInt64 {
    var scanner = TextScanner(text)
    scanner.skipSpaces()
    let isNegative = scanner.takeSign()
    var base: UInt8 = 10
    if scanner.take("0") { base = scanner.take("x") || scanner.take("X") ? 16 : 8 }
    var magnitude: UInt128 = 0
    for byte in text[scanner.offset...] {
      guard let digit = Hex.value(byte), digit < base else { break }
      magnitude = magnitude * UInt128(base) + UInt128(digit)
      if magnitude > UInt64.max { return .max }
    }
    return isNegative ? 0 &- UInt64(magnitude) : UInt64(magnitude)
  }

  /// Parses `(block,offset)`. As in PostgreSQL 15, the text outside the parentheses is ignored, and a missing number is zero.
  private static func parseTuple(_ text: [UInt8]) throws -> Datum {
    var scanner = TextScanner(text)
    func component(endingWith end: Unicode.Scalar) -> Int? {
      if scanner.take(end) { return 0 }
      scanner.skipSpaces()
      let isNegative = scanner.takeSign()
      guard let magnitude = scanner.takeNumber(), scanner.take(end) else { return nil }
      return isNegative ? -magnitude : magnitude
    }
    _ = scanner.take { !$0.is("(") && !$0.is(")") }
    guard scanner.take("("), let block = component(endingWith: ","), let offset = component(endingWith: ")"),
      (Int(Int32.min)...Int(UInt32.max)).contains(block), (0...0xFFFF).contains(offset)
    else { throw SQLError.invalidText(.tid, text) }
    return tid(UInt64(UInt32(truncatingIfNeeded: block)) << 16 | UInt64(offset))
  }
}
