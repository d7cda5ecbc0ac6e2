import FSAPI
import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// What all add-ons share: names, owners, comments and DROP. `ExtensionEditor` and `TextSearchEditor` do the rest.
struct AddOnEditor {
  private let editor: SchemaEditor
  private var catalog: CatalogSnapshot { editor.names.catalog }

  init(_ editor: SchemaEditor) { self.editor = editor }

  func run(_ definition: Syntax.AddOnDefinition) throws {
    switch definition.action {
    case .create(let name, let options, let ifNotExists):
      if definition.kind == .extension {
        try ExtensionEditor(editor).create(name.name, options, ifNotExists: ifNotExists)
      } else if definition.kind == .collation {
        try CollationEditor(editor).create(name, options, ifNotExists: ifNotExists)
      } else {
        try TextSearchEditor(editor).create(definition.kind, name, options)
      }
    case .createStatistics(let statistics): try StatisticsEditor(editor).create(statistics)
    case .alter(let name, .statisticsTarget(_, ifExists: true))
    where (try? editor.names.addOn(.statistics, name)) == nil:
      editor.notices.add("statistics object \"\(name.description)\" does not exist, skipping")
    case .alter(let name, .setLanguageOwner(let role)):
      try confirmOwner(role.name(in: editor.identity), ofLanguage: name.name)
    case .alter(let name, .options(let options))
    where definition.kind == .extension && name.name == StoredHint.extensionName && options.isEmpty:
      try StoredHintEditor(editor).update()
    case .alter(let name, let change):
      // Old dumps set the comment that plpgsql already has.
      if case .comment(let text) = change,
        let builtIn = BuiltInAddOns.find(try editor.names.addOn(definition.kind, name).oid),
        builtIn.comment == text
      {
        return
      }
      // A predefined collation records no version.
      if case .refreshVersion = change, try editor.names.collation(name).dependency == nil {
        return editor.notices.add("version has not changed")
      }
      try alter(lock(definition.kind, name), change)
    case .drop(let names, let ifExists, let cascades):
      var oids: Set<OID> = []
      for name in names {
        do { oids.insert(try lock(definition.kind, name, isDropping: true).oid) } catch let error as SQLError
          where error.state == .undefinedObject || error.state == .invalidSchemaName
        {
          try editor.skip(error, if: ifExists)
        }
      }
      for oid in oids.sorted() { try checkIsNoMember(oid) }
      try ObjectDropper(editor, cascades: cascades).remove(oids.sorted())
    }
  }

  /// The languages are built in, and belong to all superusers. Old dumps give plpgsql to one of these.
  private func confirmOwner(_ role: String, ofLanguage name: String) throws {
    guard ["plpgsql", "sql", "c", "internal"].contains(name) else {
      throw SQLError(.undefinedObject, "language \"\(name)\" does not exist")
    }
    try editor.access.require("must be owner of language \(name)") { $0.isSuperuser }
    guard try PolicyEditor(editor.access, editor.transaction).role(named: role).isSuperuser else {
      throw SQLError.unsupported("a language whose owner is not a superuser")
    }
    editor.notices.add("language \"\(name)\" is built in and belongs to all superusers, so its owner was not changed")
  }

  /// Throws 2BP01 if the object can only be dropped with its extension.
  func checkIsNoMember(_ oid: OID) throws {
    guard let name = catalog.owningExtension(of: oid).flatMap({ catalog.addOn($0) })?.name else { return }
    throw SQLError(
      .dependentObjectsStillExist, "cannot drop this object because extension \(name) requires it",
      hint: "You can drop extension \(name) instead.")
  }

  /// Implements REASSIGN OWNED.
  func reassign(ownedBy roles: [String], to owner: String) throws {
    for old in catalog.stored.addOns where roles.contains(old.owner) {
      try editor.lock([.object(old.oid)])
      guard var addOn = catalog.addOn(old.oid), roles.contains(addOn.owner) else { continue }
      addOn.owner = owner
      try editor.save(.addOn(addOn))
    }
  }

  /// Reserves the name, and keeps the schema from being dropped. Throws `state` if the name is taken.
  func claimName(of addOn: AddOnDescriptor, orThrow state: SQLState = .duplicateObject) throws {
    try lock(addOn.nameKey, in: addOn.schema)
    guard catalog.addOn(addOn.kind, named: addOn.uniqueName, in: addOn.schema) != nil else { return }
    throw SQLError(state, "\(addOn.kind.rawValue) \"\(addOn.name)\" already exists")
  }

  func lock(_ name: CatalogKey, in schema: OID) throws {
    guard !schema.isTemporary else { throw SQLError.unsupported("a temporary extension or text search object") }
    let transaction = editor.transaction
    _ = try transaction.storage.lock([transaction.catalogTable().key(.object(schema))], SessionLock(.share))
    try editor.lock([name])
    guard catalog.schema(schema) != nil else { throw SQLError.droppedConcurrently }
  }

  /// Requires ownership of the object, or for dropping one of text search also that of its schema.
  func lock(_ kind: AddOnKind, _ name: Syntax.Name, isDropping: Bool = false) throws -> AddOnDescriptor {
    var locked: OID?
    while true {
      let addOn = try editor.names.addOn(kind, name)
      let schema: Securable? = catalog.schema(addOn.schema).map { editor.access.securable($0) }
      try editor.access.require("must be owner of \(kind.rawValue) \(addOn.name)") {
        $0.inherits(addOn.owner) || isDropping && kind != .extension && schema.map($0.owns) == true
      }
      guard !addOn.oid.isBuiltIn else {
        throw SQLError.unsupported("changing the built-in \(kind.rawValue) \(addOn.name)")
      }
      guard addOn.oid != locked else { return addOn }
      try editor.lock([.object(addOn.oid)])
      locked = addOn.oid
    }
  }

  func alter(_ old: AddOnDescriptor, _ change: Syntax.AddOnChange) throws {
    var addOn = old
    switch change {
    case .comment(let text): addOn.comment = text
    case .member(let member, let isAdded): try ExtensionMembers(editor).change(member, isAdded: isAdded, of: &addOn)
    case .setLanguageOwner: preconditionFailure("a language is not stored")
    case .refreshVersion: try CollationEditor(editor).refreshVersion(of: &addOn)
    case .statisticsTarget(let target, _): try StatisticsEditor(editor).setTarget(target, of: &addOn)
    case .rename(let name):
      addOn.name = name
      _ = try editor.creationSchema(for: Syntax.Name(schema: catalog.schema(old.schema)?.name, name: name))
      try claimName(of: addOn)
    case .setSchema(let name) where old.kind == .extension: try ExtensionEditor(editor).move(&addOn, to: name)
    case .setSchema(let name):
      addOn.schema = try editor.creationSchema(for: Syntax.Name(schema: name, name: old.name)).oid
      if addOn.schema != old.schema { try claimName(of: addOn) }
    case .setOwner(let role):
      addOn.owner = role.name(in: editor.identity)
      try editor.access.requireMembership(in: addOn.owner)
      try ObjectEditor(editor).requireCreation(in: old.schema, by: addOn.owner)
    case .options(let options) where old.kind == .extension:
      try ExtensionEditor(editor).update(&addOn, to: options.last?.values.first)
    case .options(let options): try TextSearchEditor(editor).set(options, of: &addOn)
    case .mapping(let tokenTypes, let change, let dictionaries):
      try TextSearchEditor(editor).map(tokenTypes, change, to: dictionaries, in: &addOn)
    }
    try editor.save(.addOn(addOn))
    if addOn.mappings != old.mappings || addOn.dictionary != old.dictionary {
      try TextSearchEditor(editor).rebuildIndexes(using: addOn.oid)
    }
  }
}

extension AddOnDescriptor: RestorableObject {
  var entry: CatalogEntry { .addOn(self) }
  var noun: String { kind.rawValue }
  var asDependency: AddOnDescriptor? { contents == nil ? self : nil }
  var owningTable: OID? { statistics?.table }

  mutating func mapOIDs(_ map: (OID) -> OID) {
    oid = map(oid)
    contents?.mapOIDs(map)
    mappings = mappings?.map { $0.map(map) }
    if let old = statistics {
      statistics?.table = map(old.table)
      for position in old.expressions.indices { statistics?.expressions[position].mapOIDs(map) }
    }
    if let old = operation {
      operation?.types = old.types.map { $0.mappingOIDs(map) }
      if let function = old.function { operation?.function?.oid = map(function.oid) }
    }
    if let provider = dictionary?.template.provider { _ = map(provider.oid) }
    for required in BuiltInExtension(oid: oid)?.requirements ?? [] { _ = map(required.oid) }
  }

  /// Restored indexes contain lexemes, so the definitions must agree.
  func counterpart(in schema: OID, of live: CatalogSnapshot, isSame: (SQLType, SQLType) -> Bool) -> [(OID, OID)] {
    if let operation {
      let other = live.operatorsAndCasts.first { other in
        other.schema == schema && other.name === name && trusts(other)
          && other.operation?.function?.oid == operation.function?.oid
          && other.operation?.types.elementsEqual(operation.types, by: { isSame($1, $0) }) == true
      }
      return other.map { [(oid, $0.oid)] } ?? []
    }
    guard let other = live.addOn(kind, named: name, in: schema), other.dictionary == dictionary,
      other.mappings == mappings, other.collation?.locale == collation?.locale,
      other.collation?.isDeterministic == collation?.isDeterministic
    else { return [] }
    return [(oid, other.oid)]
  }
}
