import FSEncoding
import FSSQLStorage
import FSSQLTypes
import FSTables

extension RowTable {
  /// Returns the state key under which the idempotency record of an insert or of a range's deletion is stored. Such a write has no
  /// first row that is the same in every attempt.
  ///
  /// The key depends only on the idempotency key and the types of the key columns, and no row need have it. It is a valid key, so
  /// splits, rewrites and the standby treat the record like any other. Different idempotency keys spread over the shards of a hashed table.
  func anchor(for key: IdempotencyKey) throws -> [UInt8] { try Self.anchor(for: key, keyTypes: keyTypes, in: layout()) }

  static func anchor(for key: IdempotencyKey, keyTypes: [SQLType], in layout: TableLayout) throws -> [UInt8] {
    let name = key.name
    let number = Int64(name.withBytes { $0.littleEndian(0, as: UInt64.self) } >> 1)
    let values: [Datum] = keyTypes.map { type in
      switch type {
      case .bool: .bool(false)
      case .int8: .int(number)
      case .int2, .int4, .timestamptz: .int(number % Int64(Int16.max))
      case .numeric: .numeric(Numeric(number))
      case .uuid, .bytea: .bytes(name)
      case .text, .varchar: .bytes(Array(Hex.encode(name).utf8))
      default: .null
      }
    }
    var anchor: [UInt8] = []
    // The null that stands for any other type must end like a value, which it would not in the key of an index entry.
    guard layout.encodeUniqueKey(values, in: &anchor) else { return try layout.key(values) }
    return anchor
  }
}
