import FSEncoding
import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes
import FSSchema
import FSTables

/// The storage parameters that set a table's `Sharding` (Docs/Decisions/0175), and the moves between groups (0204).
///
/// They are not among its `StorageHints`, so pg_dump does not see them, and its output loads into PostgreSQL.
struct ShardingEditor: TableOptionEditor {
  private let editor: SchemaEditor

  init(_ editor: SchemaEditor) { self.editor = editor }

  static func owns(parameter name: String) -> Bool { Sharding.Option(rawValue: name) != nil }

  func columnIsDropped(from oid: OID) { preconditionFailure("no parameter of sharding names a column") }

  private static func lists(in changes: [Syntax.HintChange]) -> [[Syntax.StorageParameter]] {
    changes.compactMap { if case .parameters(let list) = $0 { list } else { nil } }
  }

  /// Returns the sharding of the table that is being created. Throws 22023 or 0A000.
  func sharding(ofNew name: String, in schema: OID, _ partitioning: Syntax.Partitioning?, parent: TableDescriptor?)
    throws -> Sharding
  {
    var sharding = try applying([editor.tableParameters], to: parent?.sharding ?? Sharding(), in: schema)
    if let parent, let values = partitioning?.parent?.bound {
      try GroupChooser(editor).place(&sharding, below: parent) {
        try PartitionClauses(editor).link(values, of: name, to: parent.oid)
      }
    } else {
      try GroupChooser(editor).place(&sharding, in: schema, isPartitioned: partitioning?.key != nil)
    }
    return sharding
  }

  /// Applies all SET and RESET clauses of a statement with at most one rewrite of each table. The relation must be locked exclusively,
  /// if it exists. A statement that mentions `colocation` also applies to the partitions, unless it says ONLY.
  func alter(_ name: Syntax.Name, _ changes: [Syntax.HintChange]) throws {
    let lists = Self.lists(in: changes)
    guard lists.joined().contains(where: { $0.shardingOption != nil }),
      case .table(let found)? = try editor.lockRelation(name)
    else { return }
    let regroups = lists.joined().contains { $0.shardingOption == .colocation }
    try alter(found, lists, regroups: regroups) { try editor.lockIndexableTable(name) }
    guard regroups, found.isPartitioned, !editor.names.catalog.stored.excludesChildren(of: found, named: name) else {
      return
    }
    // Each level follows the one above it, whose change `lockTable` makes visible.
    for oid in try editor.hierarchy.lockPartitions(below: found.oid).map(\.oid) {
      let partition = try editor.lockTable(oid)
      try editor.requireOwnership(of: partition)
      try alter(partition, lists, regroups: true) { partition }
    }
  }

  /// `lock` returns the table's own descriptor, and is called only if something changes.
  private func alter(
    _ table: TableDescriptor, _ lists: [[Syntax.StorageParameter]], regroups: Bool,
    lock: () throws -> TableDescriptor?
  ) throws {
    var sharding = try applying(lists, to: table.sharding, in: table.schema)
    if regroups, let link = table.partitionOf, let parent = editor.names.catalog.table(link.parent) {
      try GroupChooser(editor).place(&sharding, below: parent) { link }
    } else if regroups {
      try GroupChooser(editor).place(&sharding, in: table.schema, isPartitioned: table.isPartitioned)
    }
    let rejoins = try regroups && hasLeftGroup(table)
    guard sharding != table.sharding || rejoins, let old = try lock() else { return }
    try editor.transaction.triggers.checkHasNoEvents(.table(old), command: "ALTER TABLE")
    if !rejoins, try changeReplicasInPlace(of: old, to: sharding) { return }
    try move(old, to: sharding)
  }

  /// Moves a table that is about to become a partition, and its own partitions, to where they would have been created.
  ///
  /// Only a parent that `filestore.shard_by` has placed attracts them, and a group that a user has chosen is kept. pg_dump creates
  /// every partition as a table and attaches it, so without this a restored dump would be in one shard.
  func follow(_ parent: TableDescriptor, attaching oid: OID, by link: PartitionLink) throws {
    guard parent.sharding.groupsPartitions || parent.sharding.automaticGroup != nil else { return }
    let table = try editor.lockTable(oid)
    var sharding = table.sharding
    guard sharding.colocation == nil else { return }
    try GroupChooser(editor).place(&sharding, below: parent) { link }
    if sharding != table.sharding { try move(table, to: sharding) }
    let moved = try editor.lockTable(oid)
    for partition in editor.names.catalog.stored.partitions(of: oid) {
      if let link = partition.partitionOf { try follow(moved, attaching: partition.oid, by: link) }
    }
  }

  /// A stored table never changes its group, so the rows and the indexes are copied to new storage.
  private func move(_ old: TableDescriptor, to sharding: Sharding) throws {
    try editor.updateTable(old.oid) { table in
      table.typedStorage = nil
      table.sharding = sharding
      if !table.isPartitioned { try TableEditor(editor).rewrite(old, as: &table) }
    }
  }

  /// Whether the rows or an index have been detached from their group's shard, to which only a rewrite returns them.
  private func hasLeftGroup(_ table: TableDescriptor) throws -> Bool {
    guard table.typedStorage == nil, !table.isPartitioned, !table.oid.isTemporary else { return false }
    try editor.node.perform(.refreshDirectory)
    let directory = editor.node.directory
    let rows: [String] = table.sharding.shards == 1 ? [table.storage] : []
    return (rows + table.indexes.compactMap(\.storage)).contains { directory.detachedTable(named: $0) != nil }
  }

  /// Lets the scheduler add or remove replicas, if nothing else changes and the rows have shards of their own. Indexes that share
  /// a shard are rebuilt in the group for the new number. Returns false if the table has to be rewritten (Docs/Decisions/0198).
  private func changeReplicasInPlace(of table: TableDescriptor, to sharding: Sharding) throws -> Bool {
    var changed = table.sharding
    changed.replicas = sharding.replicas
    guard changed == sharding, sharding.colocation == nil, !table.isPartitioned, table.indexes.allSatisfy(\.isValid)
    else { return false }
    try editor.node.perform(.refreshDirectory)
    let directory = editor.node.directory
    func alone(_ storage: String?) -> Table? {
      storage.flatMap(directory.detachedTable(named:)).flatMap { directory.table($0) }
    }
    guard let rows = alone(table.storage),
      try ReplicaChoiceEditor(editor.session.access, editor.session.transaction, for: editor.transaction.database)
        .setCount(
          sharding.replicas, of: [rows] + table.indexes.compactMap { alone($0.storage) })
    else { return false }
    try editor.updateTable(table.oid) { $0.setReplicas(sharding.replicas) }
    for index in table.indexes where alone(index.storage) == nil {
      try IndexEditor(editor).rebuild(index.oid, of: table.oid)
    }
    return true
  }

  /// Returns the sharding of a table in `schema` after some lists of parameters. Throws 22023 or 0A000.
  private func applying(_ lists: [[Syntax.StorageParameter]], to original: Sharding, in schema: OID) throws -> Sharding
  {
    guard lists.joined().contains(where: { $0.shardingOption != nil }) else { return original }
    var sharding = original
    for list in lists { try Self.apply(list, to: &sharding) }
    do throws(Rejection) { try sharding.validate() } catch {
      throw SQLError(.invalidParameterValue, "conflicting options for sharding", detail: error.detail)
    }
    guard !schema.isTemporary || sharding.isDefault else {
      throw SQLError(.featureNotSupported, "a temporary table has no shards or replicas")
    }
    if sharding.replicas != original.replicas {
      try ReplicaChoiceEditor(editor.session.access, editor.session.transaction, for: editor.transaction.database)
        .checkMayChoose(
          sharding.replicas, forTable: true)
    }
    return sharding
  }

  private static func apply(_ list: [Syntax.StorageParameter], to sharding: inout Sharding) throws {
    var seen: [Sharding.Option] = []
    for parameter in list {
      guard let option = parameter.shardingOption else { continue }
      guard let text = parameter.value else {
        sharding.reset(option)
        continue
      }
      guard !seen.contains(option) else {
        throw SQLError.invalidParameter("parameter \"\(parameter.name)\" specified more than once")
      }
      seen.append(option)
      do throws(Rejection) {
        guard option != .colocation || !Sharding.isReserved(group: text) else { throw Sharding.reservedGroup }
        try sharding.set(option, to: value(text, of: option))
      } catch {
        throw SQLError(
          .invalidParameterValue, "invalid value for option \"\(parameter.name)\": \(text)", detail: error.detail)
      }
    }
  }

  private static func value(_ text: String, of option: Sharding.Option) -> JSONValue {
    switch option {
    case .partition: .string(text.asciiLowercased)
    case .shards, .replicas: .number(Array(text.utf8))
    case .autoSplit: TextFormat.boolean(text).map(JSONValue.bool) ?? .null
    case .colocation: .string(text)
    }
  }
}

extension Syntax.StorageParameter {
  fileprivate var shardingOption: Sharding.Option? { Sharding.Option(rawValue: name) }
}

extension [Syntax.StorageParameter] {
  var withoutSharding: [Syntax.StorageParameter] { filter { $0.shardingOption == nil } }
}
