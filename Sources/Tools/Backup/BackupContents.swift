import FSSchema

import struct FSAPI.RestoreCall

/// The databases, schemas and tables at one point of the backups, under their users' names.
package struct BackupContents: Encodable {
  package struct Item: Encodable {
    package var database: String
    package var schema: String?
    package var name: String?
    /// `row-api table`, or SQL's word, such as `table`, `function` or `extension`.
    package var kind: String
  }

  package var timestamp: String
  package var objects: [Item] = []

  private static let nativeKind = "row-api table"

  var tableCount: Int { objects.count { $0.kind == "table" || $0.kind == Self.nativeKind } }

  package init(of archive: BackupArchive, at target: RestoreTarget) throws {
    let plan = try archive.plan(target, table: nil, checksFiles: false)
    self.init(plan, try SQLMetadata(archive, plan))
  }

  init(_ plan: RestorePlan, _ metadata: SQLMetadata) {
    timestamp = String(plan.timestamp)
    for database in metadata.databases {
      let name = database.name.text
      let all = metadata[database.catalogName].objects
      let bySchema = Dictionary(grouping: all) { $0.schema }
      objects.append(Item(database: name, kind: database.kind))
      for schema in all where schema.kind == "schema" {
        objects.append(Item(database: name, schema: schema.name.text, kind: schema.kind))
        for object in bySchema[schema.oid] ?? [] where !object.belongsToExtension {
          objects.append(Item(database: name, schema: schema.name.text, name: object.name.text, kind: object.kind))
        }
      }
      for table in plan.tables where database == .defaultDatabase && !table.name.isStoredBySQL {
        objects.append(
          Item(database: name, schema: NamedObject.publicSchema.name.text, name: table.name.text, kind: Self.nativeKind)
        )
      }
    }
  }
}

extension BackupArchive {
  /// Plans the restore of one object. If it does not exist at the latest point, that stands for the last point at which it did.
  ///
  /// - Returns: For a table of the row API, its plan. For an object of SQL, the plan of all tables, and its definitions.
  func locate(_ object: RestoreCall.Object, at target: RestoreTarget) throws -> (RestorePlan, MetadataRows?) {
    var native: RestorePlan?
    var failure = BackupError.notFound(object.label)
    if let name = object.nativeTable, !name.isStoredBySQL {
      do { native = try plan(target, table: name, checksFiles: false) } catch let error as BackupError {
        // That search reads old manifests, whose damage does not matter for a table of SQL.
        failure = error
      }
    }
    var point: RestoreTarget? = target
    while let next = point {
      let whole = try plan(next, table: nil, checksFiles: false)
      if let native, native.timestamp >= whole.timestamp { break }
      let metadata = try SQLMetadata(self, whole)
      if let definitions = metadata.definitions(for: object) { return (whole, definitions) }
      guard target == .latest else { break }
      // The object can have disappeared only when it, its schema or its database lost a name, or before this full backup.
      let end = object.names.compactMap { metadata.lastRemovals[Name($0)] }.max() ?? whole.snapshot
      let window = RestorePlanner(manifests: try survey().manifests).windows.last { $0.from.timestamp < end }
      point = window.map { .timestamp(min($0.to.timestamp, end - 1)) }
    }
    guard let native else { throw failure }
    try Self.checkPresence(of: native.files, in: entries())
    return (native, nil)
  }
}

extension RestoreCall.Object {
  /// Whether this is, or is in, the part of the cluster that also has the tables of the row API.
  var overlapsNativeTables: Bool {
    Name(database) == NamedObject.defaultDatabase.name
      && schema.map { Name($0) == NamedObject.publicSchema.name } != false
  }

  /// Nil unless a table of the row API could have this name.
  var nativeTable: Name? { overlapsNativeTables ? table.map(Name.init) : nil }

  /// A phrase such as `table orders` or `schema shop.sales`.
  package var label: String { "\(kind) \(nativeTable?.text ?? description)" }
}

extension Name {
  var isStoredBySQL: Bool { text.utf8.starts(with: KeyValueTable.namePrefix.utf8) }
}
