import FSEncoding

/// A value of `pg_snapshot` or `txid_snapshot`: the transactions that had not ended when a snapshot was taken.
///
/// Invariants: `0 < xmin <= xmax`, and `running` ascends strictly within `xmin..<xmax`.
package struct TransactionSnapshot: Equatable {
  /// All transactions with lower IDs had ended.
  package let xmin: UInt64
  /// No transaction with this ID or a higher one had ended.
  package let xmax: UInt64
  package let running: [UInt64]

  /// Returns nil unless the values satisfy the invariants. An element of `ascending` may be repeated.
  package init?(xmin: UInt64, xmax: UInt64, running ascending: [UInt64]) {
    guard xmin > 0, xmin <= xmax else { return nil }
    var distinct: [UInt64] = []
    for id in ascending where id != distinct.last {
      guard id >= distinct.last ?? xmin, id < xmax else { return nil }
      distinct.append(id)
    }
    self.xmin = xmin
    self.xmax = xmax
    running = distinct
  }

  package init(_ value: Datum) throws {
    var reader = BinaryReader(value.bytes)
    try self.init(from: &reader)
  }

  /// Parses `xmin:xmax:id,id`. Throws 22P02.
  init(text: [UInt8]) throws {
    var scanner = TextScanner(text)
    func number() throws -> UInt64 {
      scanner.skipSpaces()
      let digits = scanner.take(while: \.isDigit)
      guard !digits.isEmpty else { throw SQLError.invalidText(.snapshot, text) }
      return UInt64(String(utf8: digits)) ?? .max
    }
    var bounds: [UInt64] = []
    while bounds.count < 2 {
      bounds.append(try number())
      guard scanner.take(":") else { throw SQLError.invalidText(.snapshot, text) }
    }
    var ids: [UInt64] = []
    while !scanner.isAtEnd {
      ids.append(try number())
      guard scanner.take(",") || scanner.isAtEnd else { throw SQLError.invalidText(.snapshot, text) }
    }
    // PostgreSQL 15 also rejects a bound that is not a valid ID of 32 bits.
    guard bounds.allSatisfy({ UInt32(truncatingIfNeeded: $0) != 0 }),
      let valid = Self(xmin: bounds[0], xmax: bounds[1], running: ids)
    else { throw SQLError.invalidText(.snapshot, text) }
    self = valid
  }

  /// Reads the number of running transactions in 4 bytes, and then the bounds and the IDs in 8 bytes each. Throws 22P03.
  init(from reader: inout BinaryReader) throws {
    let count = try reader.read(UInt32.self)
    let xmin = try reader.read(UInt64.self)
    let xmax = try reader.read(UInt64.self)
    var ids: [UInt64] = []
    for _ in 0..<count { ids.append(try reader.read(UInt64.self)) }
    guard UInt32(truncatingIfNeeded: xmin) != 0, UInt32(truncatingIfNeeded: xmax) != 0,
      let valid = Self(xmin: xmin, xmax: xmax, running: ids)
    else { throw BinaryReader.invalid }
    self = valid
  }

  package var datum: Datum {
    var bytes: [UInt8] = []
    bytes.appendBigEndian(UInt32(running.count))
    for id in [xmin, xmax] + running { bytes.appendBigEndian(id) }
    return .bytes(bytes)
  }

  var text: [UInt8] { Array("\(xmin):\(xmax):\(running.map { String($0) }.joined(separator: ","))".utf8) }

  /// Whether a transaction had ended, by a commit or a rollback.
  package func hasEnded(_ id: UInt64) -> Bool { id < xmax && !running.contains(id) }
}
