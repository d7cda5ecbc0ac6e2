import FSAdmin
import FSEncoding
import FSSchema

/// Restores stored tables under their own definitions: all of them, or one table of the row API.
///
/// SQL's access policy and catalogs are written after all rows, so no table of SQL is visible before it is complete.
struct ClusterRestore {
  private let cluster: Cluster
  private let archive: BackupArchive
  private let plan: RestorePlan
  private let tables: [TableDescription]

  private var catalog: TableDescription? { tables.first { $0.name == KeyValueTable.catalogName } }

  init(_ cluster: Cluster, _ archive: BackupArchive, _ plan: RestorePlan, newName: Name?) throws {
    self.cluster = cluster
    self.archive = archive
    self.plan = plan
    tables = try plan.tables.map { table in
      var description = try TableDescription(backedUp: table.description)
      description.name = (newName ?? table.name).text
      return description
    }
  }

  /// Throws unless the restore would replace nothing but roles.
  func checkTarget(marker: String) throws(CommandError) {
    let names = Set(tables.map { Name($0.name) })
    guard !names.contains(Name(marker)) else {
      throw .usage(
        "the backup was taken during an incomplete restore", next: "Restore a later point, or single tables.")
    }
    let existing = try cluster.catalogTables().filter { $0.state == "ready" }.map(\.name)
    let hasSQL = existing.contains { $0.isStoredBySQL }
    let objects = try hasSQL ? cluster.metadataRows(of: KeyValueTable.catalogName).objects : []
    let visible =
      existing.filter { !$0.isStoredBySQL } + objects.filter { $0.schema == NamedObject.publicSchema.oid }.map(\.name)
    if let taken = visible.first(where: names.contains) { throw Self.exists(taken) }
    guard catalog != nil else { return }
    if let obstacle = try obstacleToSQL(objects, stored: existing.filter(\.isStoredBySQL)) {
      throw CommandError(
        outcome: .conditionFailed, message: "cannot restore a whole backup, because the cluster \(obstacle)",
        next:
          "Restore into a new cluster, which may have users. Or restore one object with --database, --schema or --table."
      )
    }
  }

  /// A table of the row API would hide a restored table of SQL with its name.
  func checkNativeTablesHideNothing() throws {
    guard catalog != nil else { return }
    let native = Set(try cluster.catalogTables().filter { $0.state == "ready" && !$0.name.isStoredBySQL }.map(\.name))
    guard !native.isEmpty else { return }
    for object in try SQLMetadata(archive, plan)[KeyValueTable.catalogName].objects
    where object.schema == NamedObject.publicSchema.oid && native.contains(object.name) {
      throw Self.exists(object.name)
    }
  }

  private static func exists(_ table: Name) -> CommandError {
    CommandError(
      outcome: .conditionFailed, message: "table \(Pretty.printable(table.text)) already exists",
      next: "Drop it, restore into another cluster, or restore it under another name with --table and --as.")
  }

  /// Returns what the cluster has that the backup's catalog or access policy would replace or leave without a meaning.
  private func obstacleToSQL(_ objects: [NamedObject], stored: [Name]) throws(CommandError) -> String? {
    let own = objects.filter { $0 != .publicSchema }
    if let first = own.first {
      let more = own.count > 1 ? " and \(Pretty.count(own.count - 1, "other object")) of SQL" : ""
      return "already has \(first.kind) \(Pretty.printable(first.name.text))" + more
    }
    if stored.contains(Name(SQLMetadata.auditName)) { return "already has an audit log" }
    guard stored.allSatisfy({ [KeyValueTable.catalogName, SQLMetadata.policyName].contains($0.text) }) else {
      return "still has the storage of dropped or unfinished tables of SQL"
    }
    let lists = try cluster.metadataRows(of: SQLMetadata.policyName).rows(under: "acl/").values.keys
    return lists.allSatisfy { $0.text.hasPrefix("acl/native/") }
      ? nil : "already has privileges on a database or a schema, or default privileges"
  }

  /// `user` runs the restore, and keeps its role. Returns the number of the users' tables, and the warnings.
  func run(_ loader: TableLoader, from state: RestoreMarker.State, user: String) throws -> (
    tables: Int, warnings: [String]
  ) {
    if catalog != nil, state.tables == nil {
      try checkCatalogIsUnused(expecting: MetadataRows())
      // The nodes may hold leases on the empty catalog, which do not apply to a new table.
      try cluster.dropStoredTable(KeyValueTable.catalogName)
    }
    try loader.load(plan, as: tables, from: state)
    let metadata = try SQLMetadata(archive, plan)
    let count = BackupContents(plan, metadata).tableCount
    guard catalog != nil else { return (count, []) }
    try checkCatalogIsUnused(expecting: metadata[KeyValueTable.catalogName])
    let warnings = try restorePolicy(metadata[SQLMetadata.policyName], loader, keeping: user)
    // The default catalog lists the other databases, and an object needs its claims and counters.
    let others = tables.map(\.name).filter {
      SQLMetadata.includes(Name($0)) && $0 != SQLMetadata.policyName && $0 != KeyValueTable.catalogName
    }
    for name in others + [KeyValueTable.catalogName] {
      let rows = metadata[name]
      let last = rows.rows(under: "object/", "version")
      try loader.write(MetadataRows(values: rows.values.filter { last.values[$0.key] == nil }), to: name)
      try loader.write(last, to: name)
    }
    return (count, warnings)
  }

  private func checkCatalogIsUnused(expecting restored: MetadataRows) throws(CommandError) {
    for object in try cluster.metadataRows(of: KeyValueTable.catalogName).objects
    where object != .publicSchema && object != NamedObject.parse(key: object.key, value: restored.values[object.key]) {
      throw .failed(
        "\(object.kind) \(Pretty.printable(object.name.text)) was created during the restore", next: "Drop it.")
    }
  }

  /// Adds the backup's roles, tokens and privileges to those of the cluster.
  private func restorePolicy(_ backedUp: MetadataRows, _ loader: TableLoader, keeping user: String) throws -> [String] {
    var rows = backedUp
    var warnings: [String] = []
    for (key, value) in try cluster.metadataRows(of: SQLMetadata.policyName).rows(under: "role/").values {
      guard let other = rows.values[key], other != value else { continue }
      let role = String(key.text.dropFirst("role/".count))
      if role == user {
        rows.values[key] = nil
        warnings.append("role \(role) runs this restore, and was not replaced by the backup's role of that name")
      } else {
        warnings.append(
          "role \(role) existed, and now has the password, the attributes and the memberships of the backup")
      }
    }
    try loader.write(rows, to: SQLMetadata.policyName)
    return warnings.sorted()
  }

  /// Drops what the restore has created. The roles remain, and they need a catalog.
  func discard(_ loader: TableLoader, _ state: RestoreMarker.State) throws {
    if let catalog {
      let isEmpty = try cluster.metadataRows(of: catalog.name).objects == [.publicSchema]
      if !isEmpty { try checkCatalogIsUnused(expecting: SQLMetadata(archive, plan)[catalog.name]) }
      try cluster.dropStoredTable(catalog.name)
      try loader.create([catalog])
    }
    let names = Set(tables.map { Name($0.name) }).subtracting([
      Name(SQLMetadata.policyName), Name(KeyValueTable.catalogName),
    ])
    for table in try cluster.catalogTables() where table.state == "ready" && names.contains(table.name) {
      if table.id <= state.lastTable ?? .max { try cluster.dropStoredTable(table.name.text) }
    }
  }
}
