import FSAdmin
import FSEncoding
import FSSchema

import struct FSAPI.RestoreCall
import struct FSTables.FenceMarker

/// The members that all objects in a catalog of SQL have, whatever their kind. Only the server reads the rest.
struct NamedObject: Equatable {
  /// The word for its kind in SQL.
  var kind: String
  var oid: UInt64
  var schema: UInt64?
  var name: Name
  /// Set for a database other than the default one.
  var token: String?
  var belongsToExtension = false
  /// Set for a table whose stored table has a user's name.
  var namedStorage: Name?

  static let defaultDatabase = NamedObject(kind: "database", oid: 5, name: Name("filestore"))
  static let publicSchema = NamedObject(kind: "schema", oid: 2_200, name: Name("public"))

  var key: Name { Name("object/\(oid)") }
  var catalogName: String { KeyValueTable.namePrefix + (token.map { $0 + "." } ?? "") + "catalog" }

  func hasSameName(as other: NamedObject?) -> Bool { other?.schema == schema && other?.name == name }

  /// Returns nil for any other row of a catalog, and for the row that stands for a dropped schema `public`.
  static func parse(key: Name, value: [UInt8]?) -> NamedObject? {
    guard key.text.hasPrefix("object/"), let oid = UInt64(key.text.dropFirst("object/".count)) else { return nil }
    guard let value else { return oid == publicSchema.oid ? publicSchema : nil }
    return value.withBytes { json in
      guard let (kind, definition) = JSONPart(json).members.first else { return nil }
      let members = Dictionary(definition.members.map { ($0.name, $0.value) }) { first, _ in first }
      guard let name = members["name"]?.string, members["isDropped"]?.text.elementsEqual("true".utf8) != true else {
        return nil
      }
      return NamedObject(
        kind: noun(forStoredKind: kind, members), oid: oid, schema: members["schema"]?.unsigned, name: Name(name),
        token: members["token"]?.string, belongsToExtension: members["extensionOID"]?.unsigned != nil,
        namedStorage: members["storage"]?.string.map(Name.init).flatMap { $0.isStoredBySQL ? nil : $0 })
    }
  }

  private static func noun(forStoredKind kind: String, _ members: [String: JSONPart]) -> String {
    switch kind {
    case "enumeration": "type"
    case "type" where members["kind"]?.string == "domain": "domain"
    case "routine": members["kind"]?.string ?? kind
    case "addOn" where members["mappings"] != nil: "text search configuration"
    case "addOn" where members["dictionary"] != nil: "text search dictionary"
    case "addOn" where members["collation"] != nil: "collation"
    case "addOn" where members["statistics"] != nil: "statistics object"
    case "addOn" where members["operation"]?["castContext"] != nil: "cast"
    case "addOn" where members["operation"] != nil: "operator"
    case "addOn": "extension"
    default: kind
    }
  }
}

/// The rows of a catalog or of the access policy, by their keys (Docs/Internals/Formats-sql.md).
struct MetadataRows {
  var values: [Name: [UInt8]] = [:]

  /// Sorted by name.
  var objects: [NamedObject] {
    Set(values.keys).union([NamedObject.publicSchema.key])
      .compactMap { NamedObject.parse(key: $0, value: values[$0]) }.sorted { $0.name < $1.name }
  }

  /// The objects that would be lost with this catalog. The others are `public`, and the tables whose descriptors registration would
  /// derive again from their storage. `markers` has the descriptions of the fences' markers.
  func essentialObjects(markers: [String]) throws(CommandError) -> [NamedObject] {
    let descriptions = try markers.map(TableDescription.init(backedUp:))
    let fenced = Set(descriptions.compactMap(FenceMarker.init).map { Name($0.storage) })
    return objects.filter {
      $0 != .publicSchema && (fenced.contains($0.name) || !DerivedDescriptor.matches(values[$0.key] ?? [], of: $0))
    }
  }

  func rows(under prefixes: String...) -> MetadataRows {
    MetadataRows(values: values.filter { row in prefixes.contains { row.key.text.utf8.starts(with: $0.utf8) } })
  }

  /// Decodes a key and a row from JSON. The value is nil if the row is empty, which is a deletion.
  static func decode(key: JSONPart?, row: JSONPart) throws(CommandError) -> (key: Name, value: [UInt8]?) {
    let value = row.text.isEmpty ? nil : row["value"]?.withContent(Base64.standard.decode)
    guard let key = key?.withContent(Base64.standard.decode), value != nil || row.text.isEmpty else {
      throw .failed("cannot parse a row of SQL's catalog")
    }
    return (Name(String(decoding: key, as: UTF8.self)), value)
  }
}

/// SQL's catalogs and access policy at one point of the backups.
struct SQLMetadata {
  private var tables: [String: MetadataRows] = [:]
  /// For each name, the last timestamp since the full backup at which an object with it was dropped, renamed or moved.
  private(set) var lastRemovals: [Name: UInt64] = [:]
  /// The typed storage that has no descriptor, as in the backups of cluster versions 1 and 2.
  private(set) var implicitTables: [RestorePlan.Table] = []

  static let policyName = KeyValueTable.namePrefix + "access"
  static let auditName = KeyValueTable.namePrefix + "audit"
  /// The start of the keys of the access lists of named storage.
  static let namedListPrefix = "acl/native/"

  /// The audit log is left out, because it can be large.
  static func includes(_ table: Name) -> Bool {
    KeyValueTable.isMetadata(table.text) && table.text != auditName && !table.isFenceMarker
  }

  /// `tables` has the rows of catalogs and of the access policy, by the names of their stored tables.
  init(tables: [String: MetadataRows], implicitTables: [RestorePlan.Table] = []) {
    self.tables = tables
    self.implicitTables = implicitTables
  }

  /// Reads these tables' files of the full backup, and all later changes.
  init(_ archive: BackupArchive, _ whole: RestorePlan) throws {
    let plan = whole.restricted(to: Self.includes)
    let filter = ChangeFilter(plan)
    for file in plan.files {
      try archive.withRecords(of: file) { records in
        for record in records {
          guard let table = file.table ?? filter.table(of: record).map({ plan.tables[$0].name.text }) else { continue }
          try apply(record, to: table)
        }
      }
    }
    let described = Set(self[KeyValueTable.catalogName].objects.compactMap(\.namedStorage))
    implicitTables = whole.tables.filter {
      !$0.name.isStoredBySQL && !described.contains($0.name) && !RestoreMarker.isName($0.name)
    }
  }

  private mutating func apply(_ record: BackupRecord, to table: String) throws(CommandError) {
    let (key, value) = try MetadataRows.decode(key: JSONPart(record.key), row: JSONPart(record.row))
    if let change = record.change {
      let new = NamedObject.parse(key: key, value: value)
      let old = NamedObject.parse(key: key, value: self[table].values[key])
      // One transaction can register a table and rename it.
      if let name = old?.name ?? new?.namedStorage, old.map({ !$0.hasSameName(as: new) }) ?? (name != new?.name) {
        lastRemovals[name] = max(lastRemovals[name] ?? 0, change.at.timestamp)
      }
    }
    tables[table, default: MetadataRows()].values[key] = value
  }

  subscript(table: String) -> MetadataRows { tables[table] ?? MetadataRows() }

  var databases: [NamedObject] {
    [.defaultDatabase] + self[KeyValueTable.catalogName].objects.filter { $0.kind == "database" }
  }

  private func isImplicit(_ object: RestoreCall.Object) -> Bool {
    implicitTables.contains { $0.name == object.defaultTable }
  }

  /// Returns the rows that the server needs in order to restore an object, or nil if there is no such object.
  func definitions(for wanted: RestoreCall.Object) -> MetadataRows? {
    guard let database = databases.first(where: { $0.name == Name(wanted.database) }) else { return nil }
    let catalog = self[database.catalogName]
    var selected = catalog.objects
    if let name = wanted.schema {
      guard let schema = selected.first(where: { $0.kind == "schema" && $0.name == Name(name) }) else { return nil }
      selected.removeAll { $0.schema != schema.oid }
    }
    if let name = wanted.table {
      selected.removeAll { $0.kind != "table" || $0.name != Name(name) }
      guard !selected.isEmpty || isImplicit(wanted) else { return nil }
    }
    let statistics = Set(selected.map { Name($0.key.text + "/statistics") })
    var rows = catalog.rows(under: "object/", "counter/", "allocator").values.filter {
      !$0.key.text.hasSuffix("/statistics") || statistics.contains($0.key)
    }
    let lists = self[Self.policyName].rows(under: "acl/\(database.oid)/", "acl/default/\(database.oid)/")
    rows.merge(lists.values) { first, _ in first }
    rows[Name("database")] = self[KeyValueTable.catalogName].values[database.key]
    rows[Name("properties")] = self[Self.policyName].values[Name("database/\(database.oid)")]
    rows[Name("defaults")] = self[Self.policyName].values[Name("settings/\(database.oid)/")]
    guard database == .defaultDatabase else { return MetadataRows(values: rows) }
    rows.merge(self[Self.policyName].rows(under: Self.namedListPrefix).values) { first, _ in first }
    for table in implicitTables { rows[Name("implicit/" + table.name.text)] = Array(table.description.utf8) }
    return MetadataRows(values: rows)
  }
}

extension Cluster {
  /// Returns the rows of a catalog or of the access policy; none if the table does not exist. See `page` for `bounds`.
  func metadataRows(of table: String, at snapshot: UInt64? = nil, bounds: String = "") throws(CommandError)
    -> MetadataRows
  {
    var rows = MetadataRows()
    var cursor: String?
    repeat {
      guard let body = try page(of: table, snapshot: snapshot, cursor: cursor, bounds: bounds) else { break }
      try body.withBytes { (body) throws(CommandError) in
        let page = try RowPage(body)
        for row in page.rows {
          let (key, value) = try MetadataRows.decode(key: row["key"], row: row)
          rows.values[key] = value
        }
        cursor = page.cursor
      }
    } while cursor != nil
    return rows
  }
}
