import FSSchema

import struct FSAPI.RestoreCall
import struct FSTables.FenceMarker

/// The databases, schemas and tables at one point of the backups, under their users' names.
package struct BackupContents: Encodable {
  package struct Item: Encodable {
    package var database: String
    package var schema: String?
    package var name: String?
    /// SQL's word, such as `table`, `function` or `extension`.
    package var kind: String
  }

  package var timestamp: String
  package var objects: [Item] = []

  var tableCount: Int { objects.count { $0.kind == "table" } }

  package init(of archive: BackupArchive, at target: RestoreTarget) throws {
    let plan = try archive.plan(target, table: nil, checksFiles: false)
    self.init(plan, try SQLMetadata(archive, plan))
  }

  init(_ plan: RestorePlan, _ metadata: SQLMetadata) {
    timestamp = String(plan.timestamp)
    for database in metadata.databases {
      let name = database.name.text
      var all = metadata[database.catalogName].objects
      for table in metadata.implicitTables where database == .defaultDatabase {
        all.append(NamedObject(kind: "table", oid: 0, schema: NamedObject.publicSchema.oid, name: table.name))
      }
      all.sort { $0.name < $1.name }
      let bySchema = Dictionary(grouping: all) { $0.schema }
      objects.append(Item(database: name, kind: database.kind))
      for schema in all where schema.kind == "schema" {
        objects.append(Item(database: name, schema: schema.name.text, kind: schema.kind))
        for object in bySchema[schema.oid] ?? [] where !object.belongsToExtension {
          objects.append(Item(database: name, schema: schema.name.text, name: object.name.text, kind: object.kind))
        }
      }
    }
  }
}

extension BackupArchive {
  /// Plans the restore of one object. If it does not exist at the latest point, that stands for the last point at which it did.
  ///
  /// - Returns: The plan of all tables at that point, and its metadata.
  func locate(_ object: RestoreCall.Object, at target: RestoreTarget) throws -> (RestorePlan, SQLMetadata) {
    var point: RestoreTarget? = target
    while let next = point {
      let whole = try plan(next, table: nil, checksFiles: false)
      let metadata = try SQLMetadata(self, whole)
      if metadata.definitions(for: object) != nil {
        return (whole, metadata)
      }
      guard target == .latest else { break }
      // The object can have disappeared only when it, its schema or its database lost a name, when its storage was dropped, or
      // before this full backup.
      let lastStored = object.defaultTable.flatMap { try? plan(.latest, table: $0, checksFiles: false).timestamp }
      let removals = object.names.compactMap { metadata.lastRemovals[Name($0)] } + (lastStored.map { [$0 + 1] } ?? [])
      let end = removals.filter { $0 <= whole.timestamp }.reduce(whole.snapshot, max)
      let window = RestorePlanner(manifests: try survey().manifests).windows.last { $0.from.timestamp < end }
      point = window.map { .timestamp(min($0.to.timestamp, end - 1)) }
    }
    throw BackupError.notFound(object.label)
  }
}

extension RestoreCall.Object {
  /// Whether this is the default database, its schema `public`, or a table there.
  var overlapsDefaultSchema: Bool {
    Name(database) == NamedObject.defaultDatabase.name
      && schema.map { Name($0) == NamedObject.publicSchema.name } != false
  }

  /// Nil unless this is a table in the default schema.
  var defaultTable: Name? { overlapsDefaultSchema ? table.map(Name.init) : nil }

  /// A phrase such as `table orders` or `schema shop.sales`.
  package var label: String { "\(kind) \(defaultTable?.text ?? description)" }
}

extension Name {
  var isStoredBySQL: Bool { text.utf8.starts(with: KeyValueTable.namePrefix.utf8) }
  var isFenceMarker: Bool { FenceMarker.isName(text) }
}
