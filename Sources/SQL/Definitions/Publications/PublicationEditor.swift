import FSAPI
import FSSQLCatalog
import FSSQLPlanner
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// Creates, changes and drops publications. A change locks the publication first, and then the tables that join or leave it.
struct PublicationEditor {
  private let editor: SchemaEditor
  /// Locks tables in a mode that lets their writers continue.
  private let tables: SchemaEditor
  private var catalog: CatalogSnapshot { editor.names.catalog }
  private var database: Securable { Securable(editor.transaction.database) }

  /// Planning a write examines every publication.
  private static let countMax = 1_000

  init(_ editor: SchemaEditor) {
    self.editor = editor
    tables = editor.locking(.besideWriters(removesStorage: false))
  }

  func run(_ command: Syntax.PublicationCommand) throws {
    switch command {
    case .create(let name, let objects, let options): try create(name, objects, options)
    case .alter(let name, let change):
      guard var publication = try lock(name) else { throw Publication.missing(name) }
      try apply(change, to: &publication)
      try save(publication)
    case .drop(let names, let ifExists):
      var found: [Publication] = []
      for name in names {
        if let publication = try lock(name) {
          found.append(publication)
        } else {
          try editor.skip(Publication.missing(name), if: ifExists)
        }
      }
      try found.forEach(drop)
    }
  }

  /// Implements REASSIGN OWNED.
  func reassign(ownedBy roles: [String], to owner: String) throws {
    for var publication in try lockAll(where: { roles.contains($0.owner) }) {
      try setOwner(of: &publication, to: owner)
      try save(publication)
    }
  }

  /// Implements DROP OWNED.
  func drop(ownedBy roles: [String]) throws { try lockAll { roles.contains($0.owner) }.forEach(drop) }

  // MARK: - Publications

  private func create(_ name: String, _ objects: Syntax.PublishedObjects?, _ options: [Syntax.Option]) throws {
    try editor.access.require(anyOf: .create, on: database)
    if objects == nil { try editor.access.require("must be superuser to publish all tables") { $0.isSuperuser } }
    guard catalog.stored.publications.count < Self.countMax else {
      throw SQLError(.programLimitExceeded, "a database can have at most \(Self.countMax) publications")
    }
    var publication = Publication(
      oid: try editor.allocateOID(), name: name, owner: editor.identity.user, hasAllTables: objects == nil)
    try claimName(of: publication)
    try Self.set(options, of: &publication)
    if let objects { try add(objects, to: &publication) } else { try awaitWriters(of: catalog.tables) }
    try save(publication)
  }

  private func apply(_ change: Syntax.PublicationChange, to publication: inout Publication) throws {
    switch change {
    case .add where publication.hasAllTables, .set where publication.hasAllTables,
      .remove where publication.hasAllTables:
      throw SQLError(.objectNotInPrerequisiteState, "publication \"\(publication.name)\" is defined as FOR ALL TABLES")
    case .add(let objects): try add(objects, to: &publication)
    case .remove(let objects): try remove(objects, from: &publication)
    case .set(let objects):
      publication.schemas = []
      try removeAllTables(from: publication)
      try add(objects, to: &publication)
    case .options(let options): try Self.set(options, of: &publication)
    case .rename(let name):
      publication.name = name
      try claimName(of: publication)
    case .setOwner(let role): try setOwner(of: &publication, to: role.name(in: editor.identity))
    case .comment(let text): publication.comment = text
    }
  }

  private func drop(_ publication: Publication) throws {
    try removeAllTables(from: publication)
    try editor.write(.object(publication.oid), nil)
    try editor.refresh()
  }

  /// Throws 22023 if a column list or a filter could not take effect.
  private func save(_ publication: Publication) throws {
    try editor.save(.publication(publication))
    try editor.refresh()
    for table in catalog.tables(using: publication.oid) {
      guard let membership = publication.membership(of: table), !membership.isWholeTable else { continue }
      guard membership.columns == nil || publication.schemas.isEmpty else {
        throw SQLError.invalidParameter(
          "a publication of schemas cannot have a column list, as table \"\(table.name)\" does")
      }
      guard publication.canPresent(table, in: catalog.stored) else {
        throw SQLError.invalidParameter(
          "a column list or a row filter for partitioned table \"\(table.name)\" requires publish_via_partition_root")
      }
    }
  }

  /// Requires ownership. Returns nil if there is no such publication.
  private func lock(_ name: String) throws -> Publication? {
    var locked: OID?
    while let publication = catalog.stored.publication(named: name) {
      try editor.access.require("must be owner of publication \(name)") { $0.inherits(publication.owner) }
      guard publication.oid != locked else { return publication }
      try editor.lock([.object(publication.oid)])
      locked = publication.oid
    }
    return nil
  }

  private func lockAll(where matches: (Publication) -> Bool) throws -> [Publication] {
    let oids: [OID] = catalog.stored.publications.filter(matches).map { $0.oid }
    if !oids.isEmpty { try editor.lock(oids.map { CatalogKey.object($0) }) }
    return oids.compactMap { catalog.stored.publication($0) }.filter(matches)
  }

  private func claimName(of publication: Publication) throws {
    try editor.lock([publication.nameKey])
    guard catalog.stored.publication(named: publication.name) != nil else { return }
    throw SQLError(.duplicateObject, "publication \"\(publication.name)\" already exists")
  }

  private func setOwner(of publication: inout Publication, to owner: String) throws {
    guard owner != publication.owner else { return }
    try editor.access.requireMembership(in: owner)
    let needsSuperuser = publication.hasAllTables || !publication.schemas.isEmpty
    let hint: String =
      needsSuperuser ? "The new owner must be a superuser." : "The new owner needs CREATE on the database."
    try editor.access.require("permission denied to change owner of publication \(publication.name)", hint: hint) {
      current in
      let next = Principal(owner, in: current.policy)
      return current.isSuperuser
        || (needsSuperuser ? next.isSuperuser : next.privileges(on: database).contains(.create))
    }
    publication.owner = owner
  }

  private static func set(_ options: [Syntax.Option], of publication: inout Publication) throws {
    guard Set(options.map { $0.name }).count == options.count else {
      throw SQLError(.syntaxError, "conflicting or redundant options")
    }
    for option in options {
      switch option.name {
      case "publish": publication.events = try events(in: option.values.first)
      case "publish_via_partition_root":
        guard let isOn = TextFormat.boolean(option.values.first ?? "on") else {
          throw SQLError(.syntaxError, "\(option.name) requires a Boolean value")
        }
        publication.usesPartitionRoot = isOn
      default: throw SQLError(.syntaxError, "unrecognized publication parameter: \"\(option.name)\"")
      }
    }
  }

  private static func events(in list: String?) throws -> [TriggerEvent] {
    let known: [(word: String, event: TriggerEvent)] = [
      ("insert", .insert), ("update", .update), ("delete", .delete), ("truncate", .truncate),
    ]
    guard let list, let words = Quoting.identifiers(in: list, separator: ","),
      Set(words).isSubset(of: known.map { $0.word })
    else {
      throw SQLError(.syntaxError, "publish requires a list of insert, update, delete and truncate")
    }
    return known.filter { words.contains($0.word) }.map { $0.event }
  }

  // MARK: - Members

  private func add(_ objects: Syntax.PublishedObjects, to publication: inout Publication) throws {
    let addedSchemas = try schemas(objects.schemas)
    for schema in addedSchemas { try add(schema, to: &publication) }
    var roots: [TableDescriptor] = addedSchemas.flatMap { schema in catalog.tables.filter { $0.schema == schema.oid } }
    var indirect = roots
    var added: Set<OID> = []
    for item in try withInheritors(objects.tables) {
      var table = try lockTable(item.name)
      if let existing = publication.membership(of: table) {
        if added.contains(table.oid), existing.isWholeTable, item.columns.isEmpty, item.filter == nil { continue }
        throw SQLError(.duplicateObject, "table \"\(table.name)\" is already in publication \"\(publication.name)\"")
      }
      var membership = Publication.TableMembership(oid: try editor.allocateOID(), publication: publication.oid)
      if let condition = item.filter { membership.filter = try filter(condition, on: table) }
      if !item.columns.isEmpty { membership.columns = try Self.columns(item.columns, of: table) }
      table.publications.append(membership)
      try tables.save(.table(table))
      added.insert(table.oid)
      roots.append(table)
    }
    for root in roots where root.isPartitioned { indirect += catalog.stored.descendants(of: root.oid) }
    try awaitWriters(of: indirect.filter { !added.contains($0.oid) })
  }

  /// Gives the tables that are published without being named another revision. The commit then waits for their present writers, which
  /// have recorded nothing, and later ones notice the publication (Docs/Decisions/0238).
  private func awaitWriters(of published: [TableDescriptor]) throws {
    let oids = Set(published.filter { $0.isPublishable && !$0.isImplicit && !$0.isPartitioned }.map { $0.oid }).sorted()
    guard !oids.isEmpty else { return }
    try tables.lock(oids.map { CatalogKey.object($0) }, SessionLock(tables.schemaLock.mode))
    // A table may have been dropped meanwhile.
    for var table in oids.compactMap({ catalog.table($0) }) {
      table.revision &+= 1
      try tables.save(.table(table))
    }
  }

  /// Unless it has ONLY, an item also stands for the present inheritors of its table, with the same columns and filter.
  private func withInheritors(_ items: [Syntax.PublishedTable]) throws -> [Syntax.PublishedTable] {
    try items.flatMap { (item: Syntax.PublishedTable) -> [Syntax.PublishedTable] in
      guard !item.name.isOnly, case .table(let table)? = try editor.names.find(item.name) else { return [item] }
      return [item] + catalog.stored.inheritors(of: table).map { item.naming(editor.qualifiedName(.table($0))) }
    }
  }

  private func add(_ schema: SchemaDescriptor, to publication: inout Publication) throws {
    try editor.access.require("must be superuser to publish a schema") { $0.isSuperuser }
    guard !schema.isBuiltIn, !schema.oid.isTemporary else {
      throw SQLError.invalidParameter("cannot publish the system or temporary schema \"\(schema.name)\"")
    }
    guard !publication.includes(schema: schema.oid) else {
      throw SQLError(.duplicateObject, "schema \"\(schema.name)\" is already in publication \"\(publication.name)\"")
    }
    try AddOnEditor(editor).lock(publication.nameKey, in: schema.oid)
    publication.schemas.append(Publication.SchemaMembership(oid: try editor.allocateOID(), schema: schema.oid))
  }

  private func remove(_ objects: Syntax.PublishedObjects, from publication: inout Publication) throws {
    for schema in try schemas(objects.schemas) {
      guard publication.includes(schema: schema.oid) else {
        throw SQLError(.undefinedObject, "schema \"\(schema.name)\" is not in publication \"\(publication.name)\"")
      }
      publication.schemas.removeAll { $0.schema == schema.oid }
    }
    var oids: [OID] = []
    for item in try withInheritors(objects.tables) {
      guard item.columns.isEmpty, item.filter == nil else {
        throw SQLError(.syntaxError, "DROP TABLE of a publication takes neither a column list nor WHERE")
      }
      guard case .table(let table) = try editor.names.relation(item.name), publication.membership(of: table) != nil
      else {
        throw SQLError(.undefinedObject, "relation \"\(item.name.name)\" is not in publication \"\(publication.name)\"")
      }
      oids.append(table.oid)
    }
    try remove(tables: oids, from: publication)
  }

  private func removeAllTables(from publication: Publication) throws {
    try remove(tables: catalog.tables(using: publication.oid).map { $0.oid }, from: publication)
  }

  private func remove(tables oids: [OID], from publication: Publication) throws {
    for oid in oids {
      try tables.updateTable(oid) { table in table.publications.removeAll { $0.publication == publication.oid } }
    }
  }

  /// Returns the distinct schemas of a list. Throws 3F000.
  private func schemas(_ names: [String?]) throws -> [SchemaDescriptor] {
    let found = try names.map { (given: String?) -> SchemaDescriptor in
      guard let name = given ?? editor.names.existingSchemas.first?.name, let schema = catalog.schema(named: name)
      else {
        throw SQLError(.invalidSchemaName, "schema \"\(given ?? "CURRENT_SCHEMA")\" does not exist")
      }
      return schema
    }
    var seen: Set<OID> = []
    return found.filter { seen.insert($0.oid).inserted }
  }

  /// Requires ownership, and registers an implicit table.
  private func lockTable(_ name: Syntax.Name) throws -> TableDescriptor {
    if case .table = try editor.names.relation(name), case .table(let table)? = try tables.lockRelation(name),
      table.isPublishable
    {
      return table
    }
    throw SQLError(
      .invalidParameterValue, "cannot add relation \"\(name.name)\" to a publication",
      detail: "Only user tables that are neither temporary nor unlogged can be published.")
  }

  private static func columns(_ names: [Syntax.Name], of table: TableDescriptor) throws -> [UInt16] {
    var ids: Set<UInt16> = []
    for name in names {
      let column = table.columns[try table.position(of: name)]
      guard column.generation == nil else {
        throw SQLError(.invalidColumnReference, "cannot publish generated column \"\(name.name)\"")
      }
      guard ids.insert(column.id).inserted else {
        throw SQLError(.duplicateObject, "column \"\(name.name)\" is listed twice")
      }
    }
    return ids.sorted()
  }

  /// A filter runs long after the commit, in the consumer's session, so it may depend on nothing but the row.
  private func filter(_ syntax: Syntax.Expression, on table: TableDescriptor) throws -> StoredExpression {
    let binder = Binder(editor.statement, names: editor.names)
    let value = try binder.bind(syntax, in: binder.scope(for: table).scope, clause: .publication)
    let condition = try binder.require(value, toBe: .bool, in: "WHERE")
    let stored = try binder.stored(condition)
    guard condition.isImmutable, stored.objects.isEmpty,
      stored.columns.allSatisfy({ table.column($0).typeAndCollation.isEmpty })
    else {
      throw SQLError(
        .featureNotSupported, "invalid row filter for table \"\(table.name)\"",
        detail: "Its types, collations, operators and functions must be built in and immutable.")
    }
    // A stored expression must be readable again.
    _ = try binder.condition(stored, in: table, columns: binder.scope(for: table).columns)
    return stored
  }
}
