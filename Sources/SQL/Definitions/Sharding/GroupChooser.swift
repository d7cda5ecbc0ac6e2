import FSAPI
import FSSQLCatalog
import FSSQLSession
import FSSQLTypes
import FSSchema
import FSTables

/// Chooses the colocation group of a table whose user has named none (Docs/Decisions/0204).
///
///     table                     'database'    'partition'             'schema'
///     without a parent          database's    database's              schema's
///     partition of that table   database's    one for each bound      the parent's
///     partition of a partition  the parent's  the parent's            the parent's
///
/// The columns are the values of `filestore.shard_by` when the table without a parent was created.
///
/// A choice takes no lock. Two sessions that choose at the limit of groups can therefore give one source both its own group and a
/// shared one. That costs commits in two shards, and never affects a result.
struct GroupChooser {
  private let editor: SchemaEditor

  init(_ editor: SchemaEditor) { self.editor = editor }

  private var database: String { editor.transaction.database.colocationGroup }

  /// Places a table without a parent as the session's `filestore.shard_by` says.
  func place(_ sharding: inout Sharding, in schema: OID, isPartitioned: Bool) throws {
    sharding.automaticGroup = nil
    sharding.groupsPartitions = false
    let shardBy = editor.settings.current.shardBy
    guard sharding.colocation == nil, !schema.isTemporary, shardBy != .database else { return }
    if shardBy == .partition {
      sharding.groupsPartitions = isPartitioned
    } else {
      let name = editor.names.catalog.schema(schema)?.name ?? ""
      sharding.automaticGroup = try group(ofSchema: schema, named: name, for: sharding)
    }
  }

  /// Places a partition as its parent says. `link` is called only if the group depends on the bound.
  func place(_ sharding: inout Sharding, below parent: TableDescriptor, link: () throws -> PartitionLink) throws {
    sharding.automaticGroup = nil
    sharding.groupsPartitions = false
    guard sharding.colocation == nil else { return }
    let inherited = parent.sharding
    if inherited.groupsPartitions, let key = parent.partitionKey {
      let bound = try text(of: key.decode(link().bound), key)
      let source = AutomaticGroup.Source.bound(text: KeyValueTable.shortened(group: bound))
      sharding.automaticGroup = try group(of: source, for: sharding)
    } else {
      sharding.automaticGroup = inherited.automaticGroup
      if sharding.shards == 1 { sharding.colocation = inherited.colocation }
    }
  }

  /// A schema keeps the group of its tables when it is renamed. A table that was moved in from another schema is no precedent.
  /// The schema need not exist yet.
  func group(ofSchema oid: OID, named name: String, for sharding: Sharding) throws -> AutomaticGroup {
    let catalog = editor.names.catalog
    let own = AutomaticGroup(.schema(oid: oid, name: name))
    if exists(own, for: sharding) { return own }
    for case .table(let table) in catalog.relations(in: oid) {
      if let group = table.sharding.automaticGroup, group.schemaOID == oid { return group }
    }
    return try group(of: own.source, for: sharding)
  }

  /// Returns the group that the source already uses. A new source gets its own while the database is below `filestore.max_groups`.
  private func group(of source: AutomaticGroup.Source, for sharding: Sharding) throws -> AutomaticGroup {
    let own = AutomaticGroup(source)
    if exists(own, for: sharding) { return own }
    // The group may just have been created through another node.
    try editor.node.perform(.refreshDirectory)
    if exists(own, for: sharding) { return own }
    let shared = AutomaticGroup(source, isShared: true)
    let count = editor.node.directory.groupCount(withPrefix: KeyValueTable.prefixOfUnnamedGroups(in: database))
    guard count < editor.settings.current.groupsMax else { return shared }
    // Groups may have been dropped, or the limit raised, since the source was given a shared group.
    let usesShared =
      exists(shared, for: sharding) && editor.names.catalog.tables.contains { $0.sharding.automaticGroup == shared }
    return usesShared ? shared : own
  }

  private func exists(_ group: AutomaticGroup, for sharding: Sharding) -> Bool {
    var candidate = sharding.ofIndexes
    candidate.automaticGroup = group
    return KeyValueTable.group(for: candidate, in: database).map(editor.node.directory.hasGroup) ?? false
  }

  /// Equal bounds have equal text in every session, also if one key is `integer` and the other `bigint`.
  private func text(of bound: PartitionBound<Datum>, _ key: PartitionKey) throws -> String {
    let context = StandardStyleContext(editor.statement)
    let texts: PartitionBound<String> = try bound.map { (value: Datum, column: Int) -> String in
      String(decoding: try TextFormat.format(value, as: key.columns[column].type, context), as: UTF8.self)
    }
    switch texts {
    case .default: return "default partition"
    case .hash(let modulus, let remainder): return "hash \(remainder) of \(modulus)"
    case .list(let values):
      let names: [Name] = values.map { Name($0 ?? "null") }
      return "list " + names.sorted().map(\.text).joined(separator: ", ")
    case .range(let from, let to): return "range \(Self.text(of: from)) to \(Self.text(of: to))"
    }
  }

  private static func text(of limits: [PartitionLimit<String>]) -> String {
    let parts = limits.map { (limit: PartitionLimit<String>) -> String in
      switch limit {
      case .minimum: return "minvalue"
      case .finite(let value): return value
      case .maximum: return "maxvalue"
      }
    }
    return parts.joined(separator: ", ")
  }
}
