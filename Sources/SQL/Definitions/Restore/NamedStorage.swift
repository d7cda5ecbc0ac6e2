import FSAPI
import FSSQLCatalog
import FSSQLSession
import FSSQLTypes
import FSSchema

/// The typed storage that a restore fills under its table's own name, so that the node can serve that table afterwards.
///
/// Such storage is an implicit table until the restore is published, and clients can reach it. So only a table that needs no fence
/// gets it. All others keep their format in hidden storage.
struct NamedStorage: Codable {
  /// Its names in the backup and in the cluster.
  let source: String
  let name: String

  /// Returns nil if a restored table of the default database has to stay in hidden storage.
  init?(for table: TableDescriptor, source: String, _ editor: SchemaEditor) {
    var named = table.stored(in: table.name)
    // The OIDs of a trial are those of implicit tables, which never have a fence.
    named.oid = 0
    let name = Name(table.name)
    guard table.typedStorage != nil, name.tableNameError == nil, !name.isReserved, !StorageName.isStored(table.name),
      !table.name.hasPrefix(StorageName.restoreMarker), editor.node.directory.table(named: table.name) == nil,
      named.requiredFence(editor.names.catalog.context) == .open
    else { return nil }
    self.source = source
    self.name = table.name
  }

  /// Keeps others from creating a table with this name. Returns false if one has got this storage already.
  func lock(_ editor: SchemaEditor) throws -> Bool {
    try editor.lock([.name(schema: .publicSchema, name)])
    return editor.names.catalog.stored.table(storedIn: name) == nil
  }

  func discard(_ editor: SchemaEditor) throws {
    if try lock(editor) { try editor.node.perform(.dropTable(name)) }
  }
}

extension TableDescriptor {
  /// Returns the key that the table's access list has unless its storage is named.
  func listKey(in database: DatabaseDescriptor) -> String {
    Securable(.table(stored(in: StorageName.prefix)), in: database).key
  }

  /// Returns the descriptor for a copy of the rows in another stored table, which has the same format.
  func stored(in name: String) -> TableDescriptor {
    var table = self
    table.storage = name
    if var description = typedStorage?.description {
      description.name = name
      table.typedStorage = Table(description)
    }
    return table
  }
}
