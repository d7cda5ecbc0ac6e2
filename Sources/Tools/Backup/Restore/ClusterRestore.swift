import FSAdmin
import FSEncoding
import FSSchema

import enum FSAPI.ClientLeaseTable

/// Restores stored tables under their own definitions: all of them, or one whose restore was interrupted at cluster version 2.
///
/// The access policy and the catalogs are written after all rows. Until then, the only visible tables are those in named storage
/// without a fence, because the fences' markers are created first and dropped last.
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

  /// Returns whether to leave out the backup's catalog, because the cluster has objects of its own, and registration can take its place.
  func keepsCatalog() throws -> Bool {
    let names = plan.tables.map(\.name).filter { !$0.isFenceMarker }
    guard names.filter(\.isStoredBySQL) == [Name(KeyValueTable.catalogName)],
      try cluster.metadataRows(of: KeyValueTable.catalogName).objects != [.publicSchema] || obstacleToCatalog() != nil
    else { return false }
    let markers = plan.tables.filter(\.name.isFenceMarker).map(\.description)
    return try SQLMetadata(archive, plan)[KeyValueTable.catalogName].essentialObjects(markers: markers).isEmpty
  }

  /// Throws unless the restore would replace nothing but roles, and descriptors that registration writes again.
  func checkTarget(marker: String) throws {
    let names = Set(tables.map { Name($0.name) })
    guard !names.contains(Name(marker)) else {
      throw CommandError.usage(
        "the backup was taken during an incomplete restore", next: "Restore a later point, or single tables.")
    }
    let existing = try cluster.storedNames()
    let hasSQL = existing.contains { $0.isStoredBySQL }
    let objects = try hasSQL ? cluster.metadataRows(of: KeyValueTable.catalogName).objects : []
    let visible =
      existing.filter { !$0.isStoredBySQL } + objects.filter { $0.schema == NamedObject.publicSchema.oid }.map(\.name)
    if let taken = visible.first(where: names.contains) { throw Self.exists(taken) }
    guard catalog != nil else { return }
    if let obstacle = try obstacleToCatalog() {
      throw CommandError(
        outcome: .conditionFailed, message: "cannot restore a whole backup, because the cluster \(obstacle)",
        next:
          "Restore into a new cluster, which may have users. Or restore one object with --database, --schema or --table."
      )
    }
    try checkNothingIsHidden(by: Set(existing.filter { !$0.isStoredBySQL }))
  }

  /// The cluster's named storage would hide a restored object with its name.
  private func checkNothingIsHidden(by named: Set<Name>) throws {
    guard !named.isEmpty else { return }
    for object in try SQLMetadata(archive, plan)[KeyValueTable.catalogName].objects
    where object.schema == NamedObject.publicSchema.oid && named.contains(object.name) {
      throw Self.exists(object.name)
    }
  }

  private static func exists(_ table: Name) -> CommandError {
    CommandError(
      outcome: .conditionFailed, message: "table \(Pretty.printable(table.text)) already exists",
      next: "Drop it, restore into another cluster, or restore it under another name with --table and --as.")
  }

  /// Returns what the cluster has that the backup's catalog or access policy would replace or leave without a meaning.
  private func obstacleToCatalog() throws(CommandError) -> String? {
    let stored = try cluster.storedNamesInUse().filter { $0.isStoredBySQL && !$0.isFenceMarker }
    let own = try essentialObjects()
    if let first = own.first {
      let more = own.count > 1 ? " and \(Pretty.count(own.count - 1, "other object"))" : ""
      return "already has \(first.kind) \(Pretty.printable(first.name.text))" + more
    }
    if stored.contains(Name(SQLMetadata.auditName)) { return "already has an audit log" }
    if stored.contains(Name(KeyValueTable.leasesName)) { return "has already granted leases" }
    guard stored.allSatisfy({ [KeyValueTable.catalogName, SQLMetadata.policyName].contains($0.text) }) else {
      return "still has the storage of dropped or unfinished tables"
    }
    let lists = try cluster.metadataRows(of: SQLMetadata.policyName).rows(under: "acl/").values.keys
    return lists.allSatisfy { $0.text.hasPrefix(SQLMetadata.namedListPrefix) }
      ? nil : "already has privileges on a database or a schema, or default privileges"
  }

  private func essentialObjects() throws(CommandError) -> [NamedObject] {
    let markers = try cluster.catalogTables().filter { $0.state == "ready" && $0.name.isFenceMarker }.map(\.description)
    return try cluster.metadataRows(of: KeyValueTable.catalogName).essentialObjects(markers: markers)
  }

  /// `user` runs the restore, and keeps its role. Returns the number of the users' tables, and the warnings.
  func run(_ loader: TableLoader, from state: RestoreMarker.State, user: String) throws -> (
    tables: Int, warnings: [String]
  ) {
    if catalog != nil, state.tables == nil {
      try checkIsRestored(essentialObjects(), from: MetadataRows())
      try cluster.dropRetainedStorage()
      // The nodes may hold leases on the old catalog, which do not apply to a new table.
      try cluster.dropStoredTable(KeyValueTable.catalogName)
    }
    try loader.load(plan, as: tables, from: state)
    let metadata = try SQLMetadata(archive, plan)
    let count = BackupContents(plan, metadata).tableCount
    guard catalog != nil else { return (count, []) }
    try checkIsRestored(
      cluster.metadataRows(of: KeyValueTable.catalogName).objects, from: metadata[KeyValueTable.catalogName])
    let warnings = try restorePolicy(metadata[SQLMetadata.policyName], loader, keeping: user)
    // The default catalog lists the other databases, and an object needs its claims and counters.
    let others = tables.map(\.name).filter {
      SQLMetadata.includes(Name($0)) && $0 != SQLMetadata.policyName && $0 != KeyValueTable.catalogName
    }
    var expiry = RestoredExpiry(canPause: try cluster.clusterVersion() >= .fourth)
    for name in others + [KeyValueTable.catalogName] {
      let rows =
        name == ClientLeaseTable.name ? Self.markingRestored(metadata[name]) : expiry.stopping(in: metadata[name])
      let last = rows.rows(under: "object/", "version")
      try loader.write(MetadataRows(values: rows.values.filter { last.values[$0.key] == nil }), to: name)
      try loader.write(last, to: name)
    }
    return (count, warnings + expiry.warnings + Self.warnings(aboutConstantsIn: metadata[KeyValueTable.catalogName]))
  }

  /// A stored expression has only the OID of a table. That of an implicit table follows from an id which the backup lacks, so the
  /// server cannot correct it (Docs/Decisions/0301).
  private static func warnings(aboutConstantsIn catalog: MetadataRows) -> [String] {
    let firstImplicitOID: UInt64 = 0x7000_0000
    return catalog.objects.compactMap { (object: NamedObject) -> String? in
      let json = String(decoding: catalog.values[object.key] ?? [], as: UTF8.self)
      let lists = json.split(separator: #""objects":["#).dropFirst().map { list in list.prefix { $0 != "]" } }
      let oids = lists.flatMap { $0.split(separator: ",") }.compactMap { UInt64($0) }
      guard oids.contains(where: { $0 >= firstImplicitOID }) else { return nil }
      return
        "an expression of \(object.kind) \(Pretty.printable(object.name.text)) has a regclass constant that may now name "
        + "another table. Define that default, check or index again"
    }
  }

  /// Marks the claims of the leases' attached rows (Docs/Decisions/0223), and the epoch (Docs/Decisions/0316), as restored.
  private static func markingRestored(_ leases: MetadataRows) -> MetadataRows {
    var rows = leases
    let epoch = Name(ClientLeaseTable.epochKey)
    if let value = leases.values[epoch] { rows.values[epoch] = ClientLeaseTable.restoredEpoch(value) }
    for (key, value) in leases.rows(under: ClientLeaseTable.claimPrefix).values {
      rows.values[key] = ClientLeaseTable.restoredClaim(value)
    }
    return rows
  }

  private func checkIsRestored(_ objects: [NamedObject], from restored: MetadataRows) throws(CommandError) {
    for object in objects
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
      let objects = try essentialObjects()
      if !objects.isEmpty { try checkIsRestored(objects, from: SQLMetadata(archive, plan)[catalog.name]) }
      try cluster.dropStoredTable(catalog.name)
      try loader.create([catalog])
    }
    let names = Set(tables.map { Name($0.name) }).subtracting([
      Name(SQLMetadata.policyName), Name(KeyValueTable.catalogName),
    ])
    let created = try cluster.catalogTables().filter { $0.state == "ready" && names.contains($0.name) }
    for table in created.filter({ !$0.name.isFenceMarker }) + created.filter(\.name.isFenceMarker) {
      if table.id <= state.lastTable ?? .max { try cluster.dropStoredTable(table.name.text) }
    }
  }
}
