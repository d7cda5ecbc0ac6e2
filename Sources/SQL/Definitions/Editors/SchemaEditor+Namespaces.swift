import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes
import FSSchema

// Schemas and databases.

extension SchemaEditor {
  /// Reserves a name for a new schema. Returns false if it exists and `ifNotExists` is set.
  func claimSchema(_ name: String, ifNotExists: Bool = false) throws -> Bool {
    guard !name.hasPrefix("pg_"), name != KeyValueTable.storageSchema else {
      throw SQLError(
        .reservedName, "unacceptable schema name \"\(name)\"",
        detail: "The prefix \"pg_\" and the name \(KeyValueTable.storageSchema) are reserved.")
    }
    try access.require(anyOf: .create, on: Securable(transaction.database))
    try lock([.name(schema: 0, name)])
    guard let existing = names.catalog.schema(named: name) else { return true }
    if ifNotExists { try transaction.runningScript?.checkIsMember(existing.oid, "schema \(name)") }
    try skip(SQLError(.duplicateSchema, "schema \"\(name)\" already exists"), if: ifNotExists)
    return false
  }

  func createSchema(_ name: String, owner: String, _ elements: [Syntax.SchemaElement], ifNotExists: Bool) throws {
    try access.requireMembership(in: owner)
    guard try claimSchema(name, ifNotExists: ifNotExists) else { return }
    let isStandard = name == SchemaDescriptor.standard.name
    let schema = SchemaDescriptor(
      oid: try isStandard ? SchemaDescriptor.standard.oid : allocateOID(), name: name, owner: owner)
    try save(.schema(schema))
    try objectAccess.created(access.securable(schema), owner: owner)
    if !elements.isEmpty { try SchemaElements(schema: name, editor: self).create(elements, owner: owner) }
  }

  /// Returns nil if there is no such schema and `ifExists` is set.
  func lockSchema(_ name: String, ifExists: Bool) throws -> SchemaDescriptor? {
    if let schema = names.catalog.schema(named: name) {
      try access.requireOwnership(of: access.securable(schema))
      try lock([.name(schema: 0, name), .object(schema.oid)])
    }
    guard let schema = names.catalog.schema(named: name) else {
      try skip(SQLError(.invalidSchemaName, "schema \"\(name)\" does not exist"), if: ifExists)
      return nil
    }
    try access.requireOwnership(of: access.securable(schema))
    guard !schema.oid.isTemporary else {
      throw SQLError.unsupported("changing the temporary schema", hint: "DISCARD TEMP drops its objects.")
    }
    guard !schema.isBuiltIn else {
      throw SQLError(
        .dependentObjectsStillExist, "cannot change schema \(name) because it is required by the database system")
    }
    return schema
  }

  func lockDatabase(_ name: String) throws -> DatabaseDescriptor? {
    try lock([.databaseName(name)])
    return names.catalog.stored.database(named: name)
  }

  func createDatabase(_ new: Syntax.NewDatabase) throws {
    let name = new.name
    let owner = new.owner.name(in: identity)
    try access.require("permission denied to create database") {
      $0.isSuperuser || $0.role?.createsDatabases == true
    }
    try access.requireMembership(in: owner)
    guard try lockDatabase(name) == nil else {
      throw SQLError(.duplicateDatabase, "database \"\(name)\" already exists")
    }
    try PropertyEditor(session).check(new.options)
    let template = try new.template.flatMap { try DatabaseTemplate(named: $0, self) }
    let locale = try CollationEditor.locale(of: new, template: template?.source.locale ?? TextLocale())
    let customLocale = locale == TextLocale() ? nil : locale
    let database = DatabaseDescriptor(
      oid: try allocateOID(), name: name, token: randomToken(), customLocale: customLocale)
    if let template { try template.copy(to: database) } else { try node.createCatalog(of: database) }
    try save(.database(database))
    try objectAccess.created(Securable(database), owner: owner)
    try PropertyEditor(session).apply(new.options, to: database)
  }

  func dropDatabase(_ name: String, ifExists: Bool, forces: Bool) throws {
    if let known = names.catalog.stored.database(named: name) {
      try access.requireOwnership(of: Securable(known))
    }
    guard let database = try lockDatabase(name) else {
      return try skip(SQLError(.invalidCatalogName, "database \"\(name)\" does not exist"), if: ifExists)
    }
    try access.requireOwnership(of: Securable(database))
    guard let token = database.token, database != identity.database else {
      throw SQLError(.objectInUse, "cannot drop the default or the currently open database")
    }
    guard !DatabaseProperties(of: database, in: try access.currentPolicy()).isTemplate else {
      throw SQLError(
        .wrongObjectType, "cannot drop a template database", hint: "Use ALTER DATABASE … IS_TEMPLATE false.")
    }
    try node.perform(.refreshDirectory)
    for subscription in try SubscriptionStore(session)?.definitions(in: database.oid) ?? [] {
      throw SQLError(
        .objectInUse, "database \"\(name)\" has the subscription \"\(subscription.name)\"", hint: "Drop it first.")
    }
    let occupancy = DatabaseOccupancy(node, access, notices)
    try occupancy.requireNoSessions(of: database, terminates: forces)
    try occupancy.seal(database, in: transaction)
    let record = DroppedDatabase(database, in: try access.currentPolicy())
    try objectAccess.dropped(Securable(database))
    try write(.object(database.oid), nil)
    try write(.droppedDatabase(token), record.json)
  }
}
