import FSSQLTypes

/// PostgreSQL's hash function of each type, with its values. Those of `text` are among the string functions.
///
/// Each returns an `integer`, and has a variant that takes a seed and returns a `bigint`.
package enum HashFunctions {
  private static let types: [(name: String, type: SQLType)] = [
    ("hashint2", .int2), ("hashint4", .int4), ("hashint8", .int8), ("hashfloat4", .float4), ("hashfloat8", .float8),
    ("hashoid", .oid), ("hashchar", .byte), ("hashname", .name), ("hashbpchar", .bpchar), ("hashoidvector", .oidvector),
    ("hashmacaddr", .macaddr), ("hashmacaddr8", .macaddr8), ("hashinet", .inet), ("hashtid", .tid),
    ("hashenum", .anyEnum), ("hash_numeric", .numeric), ("hash_array", .anyArray), ("hash_record", .record),
    ("hash_range", .anyRange), ("hash_multirange", .anyMultirange), ("time_hash", .time), ("timetz_hash", .timetz),
    ("interval_hash", .interval), ("timestamp_hash", .timestamp), ("uuid_hash", .uuid), ("pg_lsn_hash", .lsn),
    ("jsonb_hash", .jsonb),
    // PostgreSQL 18 has added these.
    ("hashbool", .bool), ("hashbytea", .bytea), ("hashdate", .date), ("hashxid", .xid), ("hashxid8", .xid8),
    ("hashcid", .cid), ("timestamptz_hash", .timestamptz),
  ]

  package static var names: [String] { types.flatMap { [$0.name, extended($0.name)] } }

  private static func extended(_ name: String) -> String { name + (name.contains("_") ? "_extended" : "extended") }

  static func add(to table: inout FunctionTable) {
    for (name, type) in types {
      table.add(name, [type], .int4) { .integer(Int32(truncatingIfNeeded: try hash($0, as: type, seed: 0))) }
      table.add(extended(name), [type, .int8], .int8) {
        .int(Int64(bitPattern: try hash($0, as: type, seed: UInt64(bitPattern: $0[1].int))))
      }
    }
  }

  private static func hash(_ call: Call, as parameter: SQLType, seed: UInt64) throws -> UInt64 {
    let hash = PortableHash(seed: seed)
    guard parameter != .oidvector else { return hash.hash(oids: call[0].array.elements) }
    try checkIsHashable(call[0], of: call.types[0])
    return hash.hash(call[0], of: call.types[0])
  }

  /// Throws 42883 if PostgreSQL cannot hash the type of a part, and 0A000 if only FileStore cannot. The fields of an anonymous record are
  /// known only from its value.
  private static func checkIsHashable(_ value: Datum, of type: SQLType) throws {
    if case .record(let record) = value {
      for (part, field) in zip(record.values, record.fields) { try checkIsHashable(part, of: field.type) }
    } else if let element = type.element {
      let parts: [Datum] = element.isRow && !value.isNull ? value.array.elements : [.null]
      for part in parts { try checkIsHashable(part, of: element) }
    } else if let subtype = type.rangeSubtype {
      try checkIsHashable(.null, of: subtype)
    } else if type == .hstore || type == .aclitem {
      throw SQLError.unsupported("hashing the type \(type.displayName)")
    } else if !PortableHash.supports(type), !type.isRow, ![SQLType.tid, .xid, .xid8, .cid].contains(type) {
      throw SQLError(.undefinedFunction, "could not identify a hash function for type \(type.displayName)")
    }
  }
}
