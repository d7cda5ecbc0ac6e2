import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// Adds, removes and moves the members of an extension that is not built in.
struct ExtensionMembers {
  private let editor: SchemaEditor
  private var catalog: CatalogSnapshot { editor.names.catalog }

  init(_ editor: SchemaEditor) { self.editor = editor }

  /// A table with named storage belongs to the row API. A script merely gives it a descriptor.
  func canBeMember(_ oid: OID) -> Bool {
    if let addOn = catalog.addOn(oid) { return addOn.kind != .statistics && addOn.kind != .extension }
    guard !oid.isTemporary, oid < TableDescriptor.firstImplicitOID, catalog.table(oid)?.hasNamedStorage != true else {
      return false
    }
    return securable(oid) != nil
  }

  private func securable(_ oid: OID) -> Securable? {
    let database = editor.transaction.database
    if let routine = catalog.routine(oid) { return Securable(routine, in: database) }
    if let relation = catalog.relation(oid) { return relation.kind == .index ? nil : Securable(relation, in: database) }
    if let type = catalog.stored.userType(oid) { return Securable(type, in: database) }
    return catalog.schema(oid).map { Securable($0, in: database) }
  }

  /// Returns the access lists of those members that do not have the default privileges.
  func privileges(of members: [OID]) throws -> [ExtensionContents.InitialPrivileges] {
    let policy = try editor.access.currentPolicy()
    return members.compactMap { oid in
      securable(oid).flatMap(policy.storedList).map { ExtensionContents.InitialPrivileges(member: oid, list: $0) }
    }
  }

  /// Implements ALTER EXTENSION … ADD and DROP for an extension that is locked. The caller saves it.
  func change(_ member: Syntax.ExtensionMember, isAdded: Bool, of installed: inout AddOnDescriptor) throws {
    let script = editor.transaction.runningScript
    guard script?.extensionOID ?? installed.oid == installed.oid else {
      throw SQLError.unsupported("changing the members of another extension in the script of an extension")
    }
    guard installed.contents != nil else { throw SQLError.unsupported("changing the members of a built-in extension") }
    let oid = try lock(member)
    let description = editor.names.describe(object: oid)
    guard canBeMember(oid) else { throw SQLError.unsupported("\(description) as a member of an extension") }
    var contents = script?.contents ?? installed.contents ?? ExtensionContents()
    let owner: OID? = contents.members.contains(oid) ? installed.oid : catalog.owningExtension(of: oid)
    func invalid(_ message: String) -> SQLError { SQLError(.objectNotInPrerequisiteState, message) }
    if isAdded {
      if let name = owner.flatMap({ catalog.addOn($0) })?.name {
        throw invalid("\(description) is already a member of extension \"\(name)\"")
      }
      guard oid != installed.schema else { throw invalid("\(description) contains extension \"\(installed.name)\"") }
      contents.members.append(oid)
      contents.initialPrivileges += try privileges(of: [oid])
    } else {
      guard owner == installed.oid else {
        throw invalid("\(description) is not a member of extension \"\(installed.name)\"")
      }
      contents.removeMembers { $0 == oid }
    }
    if let script { script.contents = contents } else { installed.contents = contents }
  }

  /// Requires ownership of the object.
  private func lock(_ member: Syntax.ExtensionMember) throws -> OID {
    switch member {
    case .routine(let name): return try RoutineEditor(editor).lock(name, isDropping: false).oid
    case .operatorOrCast(let name): return try OperatorEditor(editor).lock(name).oid
    case .addOn(let kind, let name): return try AddOnEditor(editor).lock(kind, name).oid
    case .object(let object) where object.kind == .schema:
      guard let schema = try editor.lockSchema(object.name.name, ifExists: false) else {
        throw SQLError.droppedConcurrently
      }
      return schema.oid
    case .object(let object) where object.kind.isType:
      guard let type = try TypeEditor(editor).lock(object.name, kind: object.kind) else {
        throw SQLError.droppedConcurrently
      }
      return type.oid
    case .object(let object):
      guard let relation = try editor.lockRelation(object.name) else { throw editor.names.missingRelation(object.name) }
      guard relation.kind == object.kind else { throw SQLError.wrongKind(object.name, object.kind) }
      return relation.identity.oid
    }
  }

  /// Throws 0A000 unless the extension can get this schema.
  func checkCanMove(_ installed: AddOnDescriptor, _ contents: ExtensionContents) throws {
    guard contents.isRelocatable, editor.transaction.runningScript == nil else {
      throw SQLError(.featureNotSupported, "extension \"\(installed.name)\" does not support SET SCHEMA")
    }
    guard !contents.members.contains(installed.schema) else {
      throw SQLError(.objectNotInPrerequisiteState, "extension \"\(installed.name)\" cannot move into its own member")
    }
  }

  /// Moves the members that are in one schema to another. A table takes its sequences along.
  func move(_ members: [OID], from old: SchemaDescriptor, to new: String) throws {
    for oid in members {
      if let routine = catalog.routine(oid), routine.schema == old.oid {
        try editor.access.requireOwnership(of: RoutineEditor(editor).securable(routine))
        try RoutineEditor(editor).alter(routine, .setSchema(new))
      } else if let addOn = catalog.addOn(oid), addOn.schema == old.oid, addOn.kind != .cast {
        try editor.access.require("must be owner of \(addOn.kind.rawValue) \(addOn.name)") { $0.inherits(addOn.owner) }
        try AddOnEditor(editor).alter(addOn, .setSchema(new))
      } else if let relation = catalog.relation(oid) {
        if case .sequence(let sequence) = relation, sequence.column != nil { continue }
        guard relation.identity.schema == old.oid else { continue }
        try ObjectEditor(editor).move(Syntax.Object(kind: relation.kind, name: editor.qualifiedName(relation)), to: new)
      } else if let type = catalog.stored.userType(oid), type.schema == old.oid {
        let name = Syntax.Name(schema: old.name, name: type.name)
        try ObjectEditor(editor).move(Syntax.Object(kind: .type, name: name), to: new)
      }
      try editor.refresh()
    }
  }
}

extension Relation {
  /// An index belongs to an extension through its table.
  var owningOID: OID { if case .index(_, let table) = self { table.oid } else { identity.oid } }
}
