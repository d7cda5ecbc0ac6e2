import FSEncoding
import FSPrimitives
import FSSchema

/// The rows of one table among which a transaction has intents that are not listed one by one. It counts as one of the
/// participant's intents, so the participant outlives it.
///
///     state key                    value
///     38 | begin 8 | table id 4    the first and the last row's state key: sized
struct RunExtent {
  /// Resolution moves it forward.
  var first: [UInt8]
  var last: [UInt8]

  static let kind: UInt8 = 0x38

  /// Returns the prefix of the keys of a transaction's extents.
  static func prefix(_ begin: Timestamp) -> [UInt8] {
    var key = [kind]
    key.appendBigEndian(begin.rawValue)
    return key
  }

  static func key(_ begin: Timestamp, _ table: TableID) -> [UInt8] {
    var key = prefix(begin)
    key.appendBigEndian(table.rawValue)
    return key
  }

  static func isEntry(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Bool {
    key.count == 13 && RunExtent(value) != nil
  }

  /// Decodes the value of an entry of the tree.
  static func stored(_ value: [UInt8]) -> RunExtent {
    guard let extent = value.withBytes({ RunExtent($0) }) else { preconditionFailure("a stored extent is valid") }
    return extent
  }

  var encoded: [UInt8] {
    var writer = ByteWriter(capacity: first.count + last.count + 4)
    writer.writeSized(first)
    writer.writeSized(last)
    return writer.bytes
  }

  mutating func include(_ other: RunExtent) {
    if other.first.lexicographicallyPrecedes(first) { first = other.first }
    if last.lexicographicallyPrecedes(other.last) { last = other.last }
  }
}

extension RunExtent {
  /// Decodes an extent. Returns nil if the bytes are malformed.
  init?(_ value: UnsafeRawBufferPointer) {
    var reader = ByteReader(value)
    guard let first = try? reader.readKey(), let last = try? reader.readKey(), reader.isAtEnd else { return nil }
    self.init(first: first, last: last)
  }
}
