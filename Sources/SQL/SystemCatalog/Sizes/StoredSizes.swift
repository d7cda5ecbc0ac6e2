import FSAPI
import FSSQLCatalog
import FSSQLSession
import FSSQLTypes
import FSSchema
import FSTables

/// Asks the nodes for the bytes of the pages that hold stored tables (Docs/Decisions/0363). One replica of each shard counts.
struct StoredSizes {
  private let session: SessionState

  /// Bounds the work of a node's event loop.
  private static let tablesPerRequest = 16

  init(_ session: SessionState) { self.session = session }

  /// Returns null if there is no relation with this OID.
  func bytes(of oid: Datum, storedIn storage: (Relation) -> [String]) throws -> Datum {
    guard let relation = try session.names().catalog.relation(OID(oid.int)) else { return .null }
    let names = storage(relation)
    guard !relation.identity.oid.isTemporary else {
      return .integer(names.compactMap { session.temporary.schema?.byteCount(of: $0) }.reduce(0, +))
    }
    return .int(try sizes(ofStorage: names).reduce(0, +))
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

  func bytes(in tables: [Table]) throws -> Int64 { try sizes(of: tables).reduce(0, +) }

  /// Returns one size for each name of a stored table. It is 0 if the table no longer exists.
  func sizes(ofStorage names: [String]) throws -> [Int64] {
    if names.contains(where: { session.node.directory.table(named: $0) == nil }) {
      try session.node.perform(.refreshDirectory)
    }
    let directory = session.node.directory
    let tables: [Table?] = names.map { directory.table(named: $0) }
    var measured = try sizes(of: tables.compactMap { $0 }).makeIterator()
    return tables.map { (table: Table?) -> Int64 in table == nil ? 0 : measured.next() ?? 0 }
  }

  /// Throws 40001 if no replica of some shard replies.
  private func sizes(of tables: [Table]) throws -> [Int64] {
    session.leaveLane()
    var sizes: [Int64] = []
    for start in stride(from: 0, to: tables.count, by: Self.tablesPerRequest) {
      try session.checkInterrupt()
      let ids = tables[start...].prefix(Self.tablesPerRequest).map { $0.id.rawValue }
      sizes += try session.node.retrying { try ClusterReport.diskSizes(ofTables: ids, session.node, session.notices) }
    }
    return sizes
  }
}

extension Relation {
  /// A primary key has no storage besides the rows of its table.
  var ownStorage: [String] {
    switch self {
    case .table(let table): [table.storage]
    case .index(let index, _): index.storage.map { [$0] } ?? []
    default: []
    }
  }

  var indexStorage: [String] {
    guard case .table(let table) = self else { return [] }
    return table.indexes.compactMap { $0.storage }
  }
}
