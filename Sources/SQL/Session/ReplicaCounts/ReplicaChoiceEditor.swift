import FSSQLCatalog
import FSSQLTypes
import FSSchema
import FSTables

/// Changes the `ReplicaChoices` of a database within the session's transaction. The caller has checked the ownership.
package struct ReplicaChoiceEditor {
  private let access: SessionAccess
  private let transaction: SQLTransaction
  private let database: DatabaseDescriptor
  private var node: NodeClient { transaction.node }

  package init(_ access: SessionAccess, _ transaction: SQLTransaction, for database: DatabaseDescriptor) {
    self.access = access
    self.transaction = transaction
    self.database = database
  }

  /// Throws 42501 unless the role may choose this number for the database, or for one of its tables. A shard that loses its quorum
  /// blocks backups and the removal of nodes, so only a superuser may make that more likely.
  package func checkMayChoose(_ count: UInt32?, forTable: Bool = false) throws {
    guard let count, count < TableDescription.defaultReplicas else { return }
    let counts = node.directory.replicaCounts
    guard count < (forTable ? counts.count(ofDatabase: database.colocationGroup) : counts.ofCluster) else { return }
    try access.require(
      "permission denied to set the number of replicas to \(count)",
      hint: "Only a superuser can lower it below \(TableDescription.defaultReplicas)."
    ) { $0.isSuperuser }
  }

  /// Like `setCount`, for a number that the session's role has chosen. Also throws 42501.
  package func chooseCount(_ count: UInt32?) throws {
    try checkMayChoose(count)
    try setCount(count)
  }

  /// With nil, the database follows the cluster.
  package func setCount(_ count: UInt32?) throws {
    try update { $0.count = count }
  }

  /// Gives stored tables that have shards of their own another number. Returns false, and changes nothing, if the database has too
  /// many such tables.
  package func setCount(_ count: UInt32?, of tables: [Table]) throws -> Bool {
    try node.perform(.refreshDirectory)
    let directory = node.directory
    var fits = true
    try update { choices in
      let names = tables.map { Name($0.name) }
      // The entry of a dropped index stays until here. Its name is never used again.
      let others = choices.storage.filter { !names.contains(Name($0.name)) && directory.table(named: $0.name) != nil }
      let own = tables.filter { $0.description.ownReplicas != count }
      fits = others.count + own.count <= ReplicaChoices.storageMax
      if fits { choices.storage = others + own.map { ReplicaChoices.Storage(name: $0.name, count: count) } }
    }
    return fits
  }

  /// Removes the entry of a table's storage that is being dropped or replaced, because named storage leaves its name to others.
  package func forgetStorage(of table: TableDescriptor) throws {
    guard let stored = table.storedTable(in: node.directory),
      stored.description.ownReplicas != table.shardingOfStorage.replicas
    else { return }
    try update { choices in choices.storage.removeAll { Name($0.name) == Name(stored.name) } }
  }

  private func update(_ change: (inout ReplicaChoices) -> Void) throws {
    let editor = try PolicyEditor(access, transaction)
    let old = DatabaseProperties(of: database, in: editor.policy)
    var choices = old.replicas ?? ReplicaChoices(of: database)
    change(&choices)
    var entry = AccessPolicy.Entry()
    entry.database = old
    entry.database?.replicas = choices.isEmpty ? nil : choices
    guard entry.database != old else { return }
    try editor.write(DatabaseProperties.key(of: database.oid), entry, isRestrictive: false)
  }
}
