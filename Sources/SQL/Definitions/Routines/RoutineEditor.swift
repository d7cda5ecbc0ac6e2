import FSAPI
import FSSQLCatalog
import FSSQLPlanner
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// CREATE, ALTER and DROP for functions, procedures and aggregates.
///
/// A call takes no lock on its routine, as in PostgreSQL. Only the objects that store a reference to it do, while they are created.
struct RoutineEditor {
  private let editor: SchemaEditor
  private var catalog: CatalogSnapshot { editor.names.catalog }

  init(_ editor: SchemaEditor) { self.editor = editor }

  func run(_ definition: Syntax.RoutineDefinition) throws {
    switch definition {
    case .create(let routine, let replaces): try create(routine, replaces: replaces)
    case .alter(let name, let change): try alter(lock(name, isDropping: false), change)
    case .drop(let list, let ifExists, let cascades):
      let missing: [SQLState] = [.undefinedFunction, .undefinedObject, .invalidSchemaName, .undefinedTable]
      var oids: [OID] = []
      for name in list {
        do { oids.append(try lock(name, isDropping: true).oid) } catch let error as SQLError
          where missing.contains(error.state)
        {
          try editor.skip(error, if: ifExists)
        }
      }
      for oid in oids { try AddOnEditor(editor).checkIsNoMember(oid) }
      try ObjectDropper(editor, cascades: cascades).remove(Set(oids).sorted())
    }
  }

  func securable(_ routine: RoutineDescriptor) -> Securable { Securable(routine, in: editor.transaction.database) }

  // MARK: - Creation

  private func create(_ syntax: Syntax.Routine, replaces: Bool) throws {
    let schema = try editor.creationSchema(for: syntax.name).oid
    let draft = try RoutineDeclaration(editor).descriptor(of: syntax, in: schema)
    if replaces, let old = catalog.routine(like: draft) { try editor.access.requireOwnership(of: securable(old)) }
    try editor.requireUsage(of: draft.types)
    if try TableRegistrar(editor).registerTables(among: draft.dependencies) {
      return try create(syntax, replaces: replaces)
    }
    try lockName(of: draft)
    try editor.depend(on: draft.dependencies)
    // The declaration is bound again once nothing that it uses can change.
    var routine = try RoutineDeclaration(editor).descriptor(of: syntax, in: schema)
    guard routine.dependencies == draft.dependencies else { throw SQLError.droppedConcurrently }
    if replaces, let old = catalog.routine(like: routine) { try editor.lock([.object(old.oid)]) }
    if let old = catalog.routine(like: routine) {
      guard replaces else { throw exists(old) }
      try editor.access.requireOwnership(of: securable(old))
      try editor.transaction.runningScript?.checkIsMember(old.oid, "function \(old.signature)")
      try checkReplacement(of: old, by: routine)
      routine.oid = old.oid
      routine.owner = old.owner
      routine.comment = old.comment
      routine.extensionOID = old.extensionOID
    } else {
      // A routine that uses a temporary object ends with the session, so the session stores it.
      let isLocal = routine.dependencies.contains(where: catalog.isTemporary)
      routine.oid = try editor.allocateOID(in: isLocal ? .temporarySchema : schema)
      try editor.objectAccess.created(
        securable(routine), schema: schema, owner: routine.owner)
    }
    try editor.save(.routine(routine))
    // The body may call the routine itself.
    try editor.refresh()
    if routine.kind != .aggregate { try editor.session.routines.validate(routine) }
  }

  /// Keeps the schema from being dropped, and other transactions from giving a routine this name.
  private func lockName(of routine: RoutineDescriptor) throws {
    let transaction = editor.transaction
    _ = try transaction.storage.lock([transaction.catalogTable().key(.object(routine.schema))], SessionLock(.share))
    try editor.lock([routine.nameKey])
    guard catalog.schema(routine.schema) != nil else { throw SQLError.droppedConcurrently }
  }

  private func exists(_ routine: RoutineDescriptor) -> SQLError {
    SQLError(SQLState("42723"), "function \"\(routine.name)\" already exists with same argument types")
  }

  /// Every call that was valid must remain so, and keep its type.
  private func checkReplacement(of old: RoutineDescriptor, by new: RoutineDescriptor) throws {
    func invalid(_ message: String) -> SQLError {
      .invalidRoutine(message, hint: "Use DROP \(old.kind.rawValue.uppercased()) \(editor.names.signature(old)) first.")
    }
    guard old.kind == new.kind else { throw SQLError(.wrongObjectType, "cannot change routine kind") }
    guard old.result.oid == new.result.oid, old.returnsSet == new.returnsSet,
      old.resultFields.elementsEqual(new.resultFields, by: { $0.name === $1.name && $0.type.oid == $1.type.oid })
    else { throw invalid("cannot change return type of existing function") }
    let printer = DefinitionPrinter(editor.statement, names: editor.names)
    for (before, after) in zip(old.inputs, new.inputs) {
      if let name = before.name, name !== after.name {
        throw invalid("cannot change name of input parameter \"\(name)\"")
      }
      guard let oldDefault = before.defaultValue else { continue }
      guard let newDefault = after.defaultValue else {
        throw invalid("cannot remove parameter defaults from existing function")
      }
      guard before.type.isPolymorphic else { continue }
      let types = try [oldDefault, newDefault].map { try printer.bind($0, in: nil, isPretty: false).0.type.oid }
      guard types[0] == types[1] else { throw invalid("cannot change data type of existing parameter default value") }
    }
    // Stored calls are bound again whenever they are used, so they also rely on the notation and on the name of the result.
    let keepsNotation =
      old.inputs.map { $0.mode == .variadic } == new.inputs.map { $0.mode == .variadic }
      && old.outputs.map { $0.name } === new.outputs.map { $0.name }
    guard keepsNotation || !catalog.stored.hasDependents(old.oid) else {
      throw SQLError.unsupported("changing the VARIADIC or OUT parameter of a function that other objects use")
    }
  }

  // MARK: - Changes

  /// Implements REASSIGN OWNED.
  func reassign(ownedBy roles: [String], to owner: String) throws {
    for oid in catalog.routines.filter({ roles.contains($0.owner) }).map({ $0.oid }) {
      try editor.lock([.object(oid)])
      guard let routine = catalog.routine(oid), roles.contains(routine.owner) else { continue }
      try alter(routine, .setOwner(.named(owner)))
    }
  }

  func alter(_ old: RoutineDescriptor, _ change: Syntax.RoutineChange) throws {
    var routine = old
    switch change {
    case .attributes(let attributes):
      guard old.kind != .aggregate else { throw Self.isAggregate(old) }
      try RoutineDeclaration(editor).apply(attributes, to: &routine)
    case .comment(let text): routine.comment = text
    case .rename(let name):
      routine.name = name
      _ = try editor.creationSchema(for: Syntax.Name(schema: catalog.schema(old.schema)?.name, name: name))
      try claimName(of: routine)
    case .setSchema(let name):
      routine.schema = try editor.creationSchema(for: Syntax.Name(schema: name, name: old.name)).oid
      guard !routine.schema.isTemporary, !old.schema.isTemporary else {
        throw SQLError(.featureNotSupported, "cannot move objects into or out of temporary schemas")
      }
      if routine.schema != old.schema { try claimName(of: routine) }
    case .setOwner(let role):
      routine.owner = role.name(in: editor.identity)
      guard routine.owner != old.owner else { return }
      try editor.access.requireMembership(in: routine.owner)
      try ObjectEditor(editor).requireCreation(in: old.schema, by: routine.owner)
      try editor.objectAccess.transfer(securable(old), to: routine.owner)
    }
    try editor.save(.routine(routine))
    try editor.refresh()
  }

  /// Throws 0A000 if a standard body changes the table and names the column, which it finds by that name.
  func checkRenaming(of column: ColumnDescriptor, in table: OID) throws {
    for routine in catalog.routines(using: table) {
      guard routine.references.contains(where: { $0.oid == table && $0.use == .target }),
        Tokens.identifiers(in: routine.source).contains(exactly: column.name)
      else { continue }
      throw SQLError.unsupported(
        "renaming a column of a table that the unquoted body of \(routine.signature) changes",
        hint: "Drop the \(routine.kind.rawValue) and create it again afterwards.")
    }
  }

  func claimName(of routine: RoutineDescriptor) throws {
    try lockName(of: routine)
    if let other = catalog.routine(like: routine) { throw exists(other) }
  }

  // MARK: - Names

  /// Requires ownership of the routine, or for dropping it also that of its schema.
  func lock(_ name: Syntax.RoutineName, isDropping: Bool) throws -> RoutineDescriptor {
    var locked: OID?
    while true {
      let routine = try find(name)
      if isDropping, routine.kind == .aggregate, name.kind == .function { throw Self.isAggregate(routine) }
      let object = securable(routine)
      let schema: Securable? = isDropping ? catalog.schema(routine.schema).map { editor.access.securable($0) } : nil
      try editor.access.require("must be owner of \(routine.kind.rawValue) \(routine.name)") {
        $0.owns(object) || schema.map($0.owns) == true
      }
      guard routine.oid != locked else { return routine }
      try editor.lock([.object(routine.oid)])
      locked = routine.oid
    }
  }

  private static func isAggregate(_ routine: RoutineDescriptor) -> SQLError {
    SQLError(.wrongObjectType, "\"\(routine.name)\" is an aggregate function")
  }

  /// Throws 42883, 42725 or 42809, and 0A000 for a built-in function.
  func find(_ target: Syntax.RoutineName) throws -> RoutineDescriptor {
    let names = editor.names
    let noun = target.kind?.rawValue ?? "routine"
    let types = try target.parameters?.filter { $0.mode != .output }.map {
      try RoutineDeclaration(editor).resolve($0.type)
    }
    let list = types.map { "(" + $0.map(names.displayName(ofParameterType:)).joined(separator: ", ") + ")" }
    let signature = target.name.description + (list ?? "")
    let oids: [OID]? = types?.map { $0.oid }
    // Without modes, the list for a procedure may include its output parameters, as the SQL standard has it.
    let mayListOutputs = target.kind != .function && target.parameters?.allSatisfy { $0.mode == nil } == true
    let matches = try names.routines(named: target.name).filter { routine in
      guard target.name.schema != nil || names.isVisible(routine) else { return false }
      guard let oids else { return routine.kind.isMeant(by: target.kind) }
      return routine.inputOIDs == oids || mayListOutputs && routine.parameters.map { $0.type.oid } == oids
    }
    guard let routine = matches.first else {
      if names.routineSchemas(for: target.name).contains(SchemaDescriptor.system.oid),
        PostgresBuiltins.functions(named: target.name.name).contains(where: {
          oids == nil || $0.signature.inputs == oids
        })
      {
        throw SQLError.unsupported("changing the built-in function \(signature)")
      }
      throw names.missingSchema(of: target.name) ?? SQLError(.undefinedFunction, "\(noun) \(signature) does not exist")
    }
    guard matches.count == 1 else {
      throw SQLError(
        .ambiguousFunction, "\(noun) name \"\(target.name.description)\" is not unique",
        hint: "Specify the argument list to select the \(noun) unambiguously.")
    }
    guard routine.kind.isMeant(by: target.kind) else {
      throw SQLError(.wrongObjectType, "\(signature) is not \(target.kind == .aggregate ? "an" : "a") \(noun)")
    }
    try editor.access.authorize(
      names.requirements(toCall: routine, in: editor.transaction.database).filter { $0.object.kind == .schema })
    return routine
  }

  /// Returns nil unless the name and its parameters are those of one of `RevocableFunctions`.
  func findRevocableBuiltIn(_ target: Syntax.RoutineName) throws -> PostgresFunction? {
    guard RoutineKind.function.isMeant(by: target.kind), let parameters = target.parameters,
      RevocableFunctions.all.contains(where: { $0.name == target.name.name }),
      editor.names.routineSchemas(for: target.name).contains(SchemaDescriptor.system.oid)
    else { return nil }
    let types = try parameters.filter { $0.mode != .output }.map { try RoutineDeclaration(editor).resolve($0.type) }
    return RevocableFunctions.find(target.name.name, parameters: types.map { $0.oid })
  }
}

extension RoutineKind {
  /// Whether a statement with this keyword applies to the kind. Nil stands for ROUTINE.
  func isMeant(by keyword: RoutineKind?) -> Bool {
    keyword == nil || keyword == self || keyword == .function && self == .aggregate
  }
}

extension RoutineDescriptor {
  /// All signatures with one name share the lock.
  var nameKey: CatalogKey { .name(schema: schema, name + "()") }
}

extension RoutineDescriptor: RestorableObject {
  var entry: CatalogEntry { .routine(self) }
  var noun: String { kind.rawValue }
  var asDependency: RoutineDescriptor? { self }

  mutating func mapOIDs(_ map: (OID) -> OID) {
    self = mappingTypes { $0.mappingOIDs(map) }
    oid = map(oid)
    extensionOID = extensionOID.map(map)
    for position in parameters.indices { parameters[position].defaultValue?.mapOIDs(map) }
    for position in references.indices { references[position].oid = map(references[position].oid) }
    resolution?.mapOIDs(map)
    aggregate?.mapOIDs(map)
    movingAggregate?.mapOIDs(map)
  }

  /// Restored indexes contain the results of immutable functions, so those must also have the same body.
  func counterpart(in schema: OID, of live: CatalogSnapshot, isSame: (SQLType, SQLType) -> Bool) -> [(OID, OID)] {
    for other in live.routines(named: name) where other.schema == schema && other.kind == kind {
      let acceptsSameCalls = parameters.elementsEqual(other.parameters) { old, new in
        old.name === new.name && old.mode == new.mode && (old.defaultValue == nil || new.defaultValue != nil)
      }
      guard language == .c && other.language == .c || trusts(other) else { continue }
      guard acceptsSameCalls, returnsSet == other.returnsSet, types.elementsEqual(other.types, by: isSame),
        volatility != .immutable || source === other.source && isStrict == other.isStrict
      else { continue }
      return [(oid, other.oid)]
    }
    return []
  }
}
