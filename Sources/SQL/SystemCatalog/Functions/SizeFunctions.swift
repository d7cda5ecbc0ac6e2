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

/// Asks the nodes for the bytes of keys and values in stored tables. One replica of each shard counts.
private struct StoredSizes {
  private let session: SessionState

  /// Bounds the work of a node's event loop.
  private static let tablesPerRequest = 32

  init(_ session: SessionState) { self.session = session }

  /// Returns null if there is no relation with this OID.
  func bytes(of oid: Datum, storedIn storage: (Relation) -> [String]) throws -> Datum {
    guard let relation = try session.names().catalog.relation(OID(oid.int)) else { return .null }
    let names = storage(relation)
    guard !relation.identity.oid.isTemporary else {
      return .integer(names.compactMap { session.temporary.schema?.byteCount(of: $0) }.reduce(0, +))
    }
    if names.contains(where: { session.node.directory.table(named: $0) == nil }) {
      try session.node.perform(.refreshDirectory)
    }
    return .int(try bytes(in: names.compactMap { session.node.directory.table(named: $0) }))
  }

  /// Throws 42501.
  func bytes(ofDatabase database: DatabaseDescriptor) throws -> Datum {
    try session.access.require("permission denied for database \(database.name)") {
      $0.has(.monitor) || $0.privileges(on: Securable(database)).contains(.connect)
    }
    try session.node.perform(.refreshDirectory)
    let directory = session.node.directory
    var names = [database.catalogName]
    if let table = CatalogTable(database, in: directory) {
      let catalog = try session.node.autonomously {
        try CatalogReader(table, in: $0, session.node).loadCommitted(database)
      }
      names += catalog.relations.flatMap { $0.ownStorage }.filter(StorageName.isStored)
    }
    let named: [Table] = database == .standard ? directory.typedTables : []
    return .int(try bytes(in: names.compactMap { directory.table(named: $0) } + named))
  }

  /// Throws 40001 if no replica of some shard replies.
  func bytes(in tables: [Table]) throws -> Int64 {
    session.leaveLane()
    var total: Int64 = 0
    for start in stride(from: 0, to: tables.count, by: Self.tablesPerRequest) {
      try session.checkInterrupt()
      let ids = tables[start...].prefix(Self.tablesPerRequest).map { $0.id.rawValue }
      total += try session.node.retrying { try ClusterReport.sizes(ofTables: ids, session.node, session.notices) }
        .reduce(0, +)
    }
    return total
  }
}

extension Relation {
  /// A primary key has no storage besides the rows of its table.
  fileprivate var ownStorage: [String] {
    switch self {
    case .table(let table): [table.storage]
    case .index(let index, _): index.storage.map { [$0] } ?? []
    default: []
    }
  }

  fileprivate var indexStorage: [String] {
    guard case .table(let table) = self else { return [] }
    return table.indexes.compactMap { $0.storage }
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
