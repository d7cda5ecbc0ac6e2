import FSEncoding
import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes
import FSSchema
import FSTables

/// The storage parameters that set a table's `Sharding` (Docs/Decisions/0175).
///
/// They are not among its `StorageHints`, so pg_dump does not see them, and its output loads into PostgreSQL.
struct ShardingEditor {
  private let editor: SchemaEditor

  init(_ editor: SchemaEditor) { self.editor = editor }

  static func isNeeded(for changes: [Syntax.HintChange]) -> Bool {
    lists(in: changes).joined().contains { $0.shardingOption != nil }
  }

  private static func lists(in changes: [Syntax.HintChange]) -> [[Syntax.StorageParameter]] {
    changes.compactMap { if case .parameters(let list) = $0 { list } else { nil } }
  }

  /// Applies all SET and RESET clauses of a statement with at most one rewrite. The relation must be locked exclusively, if it exists.
  func alter(_ name: Syntax.Name, _ changes: [Syntax.HintChange]) throws {
    guard Self.isNeeded(for: changes), case .table(let found)? = try editor.lockRelation(name) else { return }
    let sharding = try applying(Self.lists(in: changes), to: found.sharding, in: found.schema)
    guard sharding != found.sharding, let old = try editor.lockIndexableTable(name) else { return }
    try editor.transaction.triggers.checkHasNoEvents(.table(old), command: "ALTER TABLE")
    if try changeReplicasInPlace(of: old, to: sharding) { return }
    try editor.updateTable(old.oid) { table in
      table.typedStorage = nil
      table.sharding = sharding
      if !table.isPartitioned { try TableEditor(editor).rewrite(old, as: &table) }
    }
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
      try ReplicaChoiceEditor(editor.session, for: editor.transaction.database).setCount(
        sharding.replicas, of: [rows] + table.indexes.compactMap { alone($0.storage) })
    else { return false }
    try editor.updateTable(table.oid) { $0.setReplicas(sharding.replicas) }
    for index in table.indexes where alone(index.storage) == nil {
      try IndexEditor(editor).rebuild(index.oid, of: table.oid)
    }
    return true
  }

  /// Returns the sharding of a table in `schema` after some lists of parameters. Throws 22023, 0A000 or 55000.
  func applying(_ lists: [[Syntax.StorageParameter]], to original: Sharding, in schema: OID) throws -> Sharding {
    guard let first = lists.joined().first(where: { $0.shardingOption != nil }) else { return original }
    try editor.node.require(.third, for: "the parameter \"\(first.name)\"")
    var sharding = original
    for list in lists { try Self.apply(list, to: &sharding) }
    do throws(Rejection) { try sharding.validate() } catch {
      throw SQLError(.invalidParameterValue, "conflicting options for sharding", detail: error.detail)
    }
    guard !schema.isTemporary || sharding.isDefault else {
      throw SQLError(.featureNotSupported, "a temporary table has no shards or replicas")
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
