import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// What all kinds of types have in common, and CREATE TYPE and ALTER TYPE for composite types.
struct TypeEditor {
  private let editor: SchemaEditor
  private var catalog: CatalogSnapshot { editor.names.catalog }

  init(_ editor: SchemaEditor) { self.editor = editor }

  func run(_ definition: Syntax.TypeDefinition) throws {
    switch definition {
    case .createComposite(let name, let attributes):
      var type = try makeDescriptor(name, .composite)
      for attribute in attributes { try append(attribute, to: &type) }
      try check(type.columns)
      try add(.type(type), oid: type.oid)
    case .alterComposite(let name, let changes, let cascades):
      // A composite type counts as a relation.
      guard try editor.names.findType(name) != nil else { throw editor.names.missingRelation(name) }
      guard let type = try lock(name, kind: .type) else { return }
      guard catalog.typeDescriptor(type.oid)?.kind == .composite else {
        throw SQLError(.wrongObjectType, "\"\(name.name)\" is not a composite type")
      }
      // As in ALTER TABLE, attributes are dropped first.
      for case .dropColumn(let name, let ifExists, let cascades) in changes {
        try dropAttribute(name, of: type.oid, ifExists: ifExists, cascades: cascades)
      }
      for change in changes { try apply(change, to: type.oid) }
      try TypedTables(editor).changeTables(of: type, cascades: cascades) {
        try TableAlteration.run(changes, on: $0, ifExists: false, editor)
      }
    case .createDomain(let name, let value, let checks):
      try DomainEditor(editor).create(name, value: value, checks: checks)
    case .createRange(let range): try RangeEditor(editor).create(range)
    case .alterDomain(let name, let change): try DomainEditor(editor).alter(name, change)
    }
  }

  // MARK: - All kinds

  /// Types and relations share their names, as in PostgreSQL.
  func claim(_ name: Syntax.Name) throws -> SchemaDescriptor {
    do { if let schema = try editor.claim(name) { return schema } } catch let error as SQLError
      where error.state == .duplicateTable
    {}
    throw SQLError(.duplicateObject, "type \"\(name.name)\" already exists")
  }

  /// Claims a name and OIDs for a type that has no columns yet.
  func makeDescriptor(_ name: Syntax.Name, _ kind: TypeDescriptor.Kind) throws -> TypeDescriptor {
    let schema = try claim(name).oid
    return TypeDescriptor(
      oid: try editor.allocateOID(count: Int(TypeDescriptor.oidCount), in: schema), schema: schema, name: name.name,
      owner: editor.identity.user, kind: kind, columns: [])
  }

  /// Saves a new type, and applies its owner's default privileges.
  func add(_ entry: CatalogEntry, oid: OID) throws {
    try editor.save(entry)
    try editor.refresh()
    guard let type = catalog.stored.userType(oid) else { throw SQLError.droppedConcurrently }
    try editor.objectAccess.created(securable(type), schema: type.schema, owner: type.owner)
  }

  func securable(_ type: UserType) -> Securable { Securable(type, in: editor.transaction.database) }

  /// Returns nil if there is no such type and `ifExists` is set. The owner of its schema may also lock it, in order to drop it.
  func lock(_ name: Syntax.Name, kind: Syntax.ObjectKind, toDrop: Bool = false, ifExists: Bool = false) throws
    -> UserType?
  {
    if let provider = try editor.names.findType(name)?.provider {
      throw SQLError(
        toDrop ? .dependentObjectsStillExist : .featureNotSupported,
        "type \(name.name) belongs to extension \(provider.rawValue)", hint: "Change or drop the extension instead.")
    }
    var locked: OID?
    while let type = try editor.names.findType(name), let definition = type.definition {
      guard kind != .domain || type.isDomain else { throw SQLError.wrongKind(name, .domain) }
      guard !definition.isRowType, !type.isArrayOfDefinition else {
        throw SQLError(
          toDrop ? .dependentObjectsStillExist : .wrongObjectType,
          "type \(type.displayName) belongs to \(definition.isRowType ? "a relation" : "its element type")",
          hint: "\(toDrop ? "Drop" : "Change") that instead.")
      }
      let schema: Securable? = toDrop ? catalog.schema(definition.schema).map(editor.access.securable) : nil
      try editor.access.require("must be owner of type \(definition.name)") { principal in
        principal.inherits(definition.owner) || schema.map(principal.owns) == true
      }
      guard definition.oid != locked else { return definition }
      try editor.lock([.object(definition.oid)])
      locked = definition.oid
    }
    try editor.skip(missing(name), if: ifExists)
    return nil
  }

  private func missing(_ name: Syntax.Name) -> SQLError {
    editor.names.missingSchema(of: name) ?? SQLError(.undefinedObject, "type \"\(name.description)\" does not exist")
  }

  /// Locks a composite type or a domain, and returns its current descriptor.
  func lock(_ oid: OID) throws -> TypeDescriptor {
    try editor.lock([.object(oid)])
    guard let type = catalog.typeDescriptor(oid) else { throw SQLError.droppedConcurrently }
    return type
  }

  /// Resolves the name in GRANT or REVOKE.
  func grantTarget(_ name: Syntax.Name, isDomain: Bool) throws -> (oid: OID?, object: Securable) {
    guard let type = try editor.names.findType(name) ?? SQLType(name: name.name) else { throw missing(name) }
    guard !type.isPlainArray else { throw SQLError(.invalidGrantOperation, "cannot set privileges of array types") }
    guard !isDomain || type.isDomain else { throw SQLError.wrongKind(name, .domain) }
    guard let definition = type.definition, !definition.isRowType else {
      throw SQLError.unsupported("changing the privileges of a built-in type or a row type")
    }
    return (definition.oid, securable(definition))
  }

  // MARK: - Attributes

  func append(_ attribute: Syntax.Column, to type: inout TypeDescriptor) throws {
    guard type.lastColumn < SQLLimits.columnsMax else {
      throw SQLError(.tooManyColumns, "composite types can have at most \(SQLLimits.columnsMax) attributes")
    }
    type.lastColumn += 1
    type.columns.append(
      try ColumnEditor(editor).descriptor(named: attribute.name.name, attribute.type, id: type.lastColumn))
  }

  func check(_ columns: [ColumnDescriptor]) throws {
    for column in columns where column.type.isPseudoType {
      throw SQLError(.invalidTableDefinition, "column \"\(column.name)\" has pseudo-type \(column.type.displayName)")
    }
    try ColumnEditor(editor).check(columns, areStored: false)
  }

  private func apply(_ change: Syntax.TableChange, to oid: OID) throws {
    var type = try lock(oid)
    switch change {
    case .addColumn(let attribute, _, _):
      try append(attribute, to: &type)
      try check(Array(type.columns.suffix(1)))
    case .alterColumn(let name, .setType(let new)):
      let position = try type.asTable.position(of: Syntax.Name(name: name))
      var column = try ColumnEditor(editor).descriptor(named: name, new.type, id: type.columns[position].id)
      column.comment = type.columns[position].comment
      type.columns[position] = column
      try check([column])
    default: return
    }
    try ColumnEditor(editor).check(type.columns, areStored: false, newCount: 0)
    try editor.save(.type(type))
  }

  func dropAttribute(_ name: String, of oid: OID, ifExists: Bool, cascades: Bool) throws {
    var type = try lock(oid)
    guard let position = type.columns.firstIndex(where: { $0.name === name }) else {
      return try editor.skip(
        SQLError(.undefinedColumn, "column \"\(name)\" of relation \"\(type.name)\" does not exist"), if: ifExists)
    }
    type.columns.remove(at: position)
    try TypeUsers(of: oid, editor).save(.type(type), columns: type.columns, cascades: cascades)
  }
}

extension SQLType {
  var isPseudoType: Bool { self == .unknown || (element ?? self).category == .pseudo }
}

extension SchemaEditor {
  /// Throws 42501 unless the current role may create objects that depend on these types.
  func requireUsage(of types: [SQLType]) throws {
    for type in types {
      guard let definition = type.definition, !definition.isRowType else { continue }
      try session.access.require(anyOf: .usage, on: TypeEditor(self).securable(definition))
    }
  }
}
