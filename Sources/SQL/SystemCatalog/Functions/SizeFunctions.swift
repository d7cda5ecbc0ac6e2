import FSAPI
import FSSQLCatalog
import FSSQLFunctions
import FSSQLSession
import FSSQLTypes
import FSSchema
import FSTables

extension FunctionTable {
  mutating func addSizeFunctions() {
    add("pg_table_size", [.regclass], .int8, .volatile) {
      try StoredSizes($0.session).bytes(of: $0[0]) { $0.ownStorage }
    }
    add("pg_indexes_size", [.regclass], .int8, .volatile) {
      try StoredSizes($0.session).bytes(of: $0[0]) { $0.indexStorage }
    }
    add("pg_total_relation_size", [.regclass], .int8, .volatile) { call in
      try StoredSizes(call.session).bytes(of: call[0]) { $0.ownStorage + $0.indexStorage }
    }
    add("pg_relation_filenode", [.regclass], .oid, .stable) { call in
      let oid = OID(call[0].int)
      guard let relation = try call.session.names().catalog.relation(oid), relation.kind != .view,
        !relation.hasPartitionKey
      else { return .null }
      return .integer(relation.storageID ?? oid)
    }
    add("pg_relation_size", [.regclass, .text], .int8, .volatile, optional: 1) { call in
      let fork = call.optional(1)?.string ?? "main"
      guard ["main", "fsm", "vm", "init"].contains(fork) else { throw SQLError.invalidParameter("invalid fork name") }
      return try StoredSizes(call.session).bytes(of: call[0]) { fork == "main" ? $0.ownStorage : [] }
    }
    for type in [SQLType.name, .oid] {
      add("pg_database_size", [type], .int8, .volatile) { call in
        let session = call.session
        let database: DatabaseDescriptor? =
          try type == .oid
          ? session.node.databases().first { $0.oid == call[0].int } : session.node.database(named: call[0].string)
        return try database.map(StoredSizes(session).bytes(ofDatabase:)) ?? .null
      }
      add("pg_tablespace_size", [type], .int8, .volatile) { call in
        guard type == .oid ? call[0].int == SystemTable.defaultTablespace : call[0].string == "pg_default" else {
          throw SQLError(.undefinedObject, "the tablespace does not exist")
        }
        return .int(try StoredSizes(call.session).bytes(in: call.session.node.directory.tables))
      }
    }
    // A value of variable length counts as its binary form with a length of four bytes.
    add("pg_column_size", [.any], .int4, .stable) { call in
      guard call.types[0].length < 0 else { return .integer(call.types[0].length) }
      var bytes: [UInt8] = []
      try BinaryFormat.appendSized(call[0], as: call.types[0], to: &bytes)
      return .integer(bytes.count)
    }
    add("pg_size_pretty", [.int8], .text) { .text(SizeText.format(Numeric($0[0].int))) }
    add("pg_size_pretty", [.numeric], .text) { .text(SizeText.format($0[0].numeric)) }
    add("pg_size_bytes", [.text], .int8) { .int(try SizeText.parse($0[0].bytes)) }
  }
}

/// Sizes such as `12 MB`. Each unit is 1,024 times the previous one.
private enum SizeText {
  private static let units = ["bytes", "kB", "MB", "GB", "TB", "PB"]

  /// Uses the smallest unit in which the rounded size is below 10,240.
  static func format(_ bytes: Numeric) -> String {
    // 1/1024 is a finite decimal, so multiplying by it is exact.
    let factor = Numeric(9_765_625, scale: 10)
    var exact = bytes
    var shown = bytes
    var unit = 0
    while unit < units.count - 1, shown.absolute.compare(Numeric(10_240)) >= 0 {
      exact = exact * factor
      shown = exact.rounded(to: 0)
      unit += 1
    }
    return "\(String(utf8: shown.text)) \(units[unit])"
  }

  /// Throws 22023 or 22003.
  static func parse(_ written: [UInt8]) throws -> Int64 {
    let text = Array(written.trimmed)
    let letterCount = text.reversed().prefix { $0.isLetter }.count
    let name = String(utf8: text.suffix(letterCount)).asciiLowercased
    guard let unit = name.isEmpty ? 0 : units.firstIndex(where: { $0.asciiLowercased == name }),
      let count = try? Numeric(text: Array(text.dropLast(letterCount))), count.isFinite
    else { throw SQLError.invalidParameter("invalid size: \"\(String(utf8: written))\"") }
    let size: Int64 = 1 << (10 * unit)
    guard let bytes = (count * Numeric(size)).rounded(to: 0).int64 else { throw SQLError.outOfRange(.int8) }
    return bytes
  }
}
