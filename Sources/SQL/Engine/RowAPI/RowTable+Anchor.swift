import FSEncoding
import FSSQLCatalog
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes
import FSTables

extension RowTable {
  /// Returns the state key under which the idempotency record of an insert or of a range's deletion is stored. Such a write has no
  /// first row that is the same in every attempt.
  ///
  /// The key depends only on the idempotency key and the types of the key columns, and no row need have it. It is a valid key, so
  /// splits, rewrites and the standby treat the record like any other. Different idempotency keys spread over the shards of a hashed table.
  static func anchor(for key: IdempotencyKey, keyTypes: [SQLType], in layout: TableLayout) throws -> [UInt8] {
    let values = anchorValues(for: key, keyTypes: keyTypes)
    var anchor: [UInt8] = []
    // The null that stands for any other type must end like a value, which it would not in the key of an index entry.
    guard layout.encodeUniqueKey(values, in: &anchor) else { return try layout.key(values) }
    return anchor
  }

  /// Returns the partition that stores such a record. It must be the same in every attempt, so only the request may decide.
  ///
  /// The values that the request gives lead to the leaf that it writes. The anchor's own values choose among hash partitions and generated
  /// ones. In another list or range they could belong to a partition that is created between two attempts, so that partitioned table then
  /// takes the record. A table above it must not, because a split can turn the same values to a leaf while that table keeps its storage.
  func anchorPartition(for key: IdempotencyKey, given: Assignments, _ routes: RowRoutes) throws -> RowPartition {
    let values = Self.anchorValues(for: key, keyTypes: keyTypes)
    return try routes.partition { number, level in
      if let known = given.first(where: { $0.position == keyPositions[number] }) { return known.value }
      return level.partitionKey?.strategy == .hash || level.isGeneratedPartition ? values[number] : nil
    }
  }

  private static func anchorValues(for key: IdempotencyKey, keyTypes: [SQLType]) -> [Datum] {
    let name = key.name
    let number = Int64(name.withBytes { $0.littleEndian(0, as: UInt64.self) } >> 1)
    return keyTypes.map { type in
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
  }
}
