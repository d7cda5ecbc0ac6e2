import FSAPI
import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// Drops objects, columns and constraints. Whatever depends on them is dropped too with CASCADE, and is an error without.
///
/// Each drop asks the graph of dependencies what else has to go. An object is locked before its dependents are looked up, so no new one
/// can appear.
struct ObjectDropper {
  private let editor: SchemaEditor
  private let cascades: Bool
  /// Whether the client gets no notices about the cascade.
  private let isSilent: Bool
  private var catalog: CatalogSnapshot { editor.names.catalog }

  init(_ editor: SchemaEditor, cascades: Bool, isSilent: Bool = false) {
    self.isSilent = isSilent
    self.editor = editor
    self.cascades = cascades
  }

  func drop(_ kind: Syntax.ObjectKind, _ list: [Syntax.Name], ifExists: Bool) throws {
    var oids: [OID] = []
    for name in list {
      if kind == .table { try editor.hierarchy.lockTables(above: name, for: .drop) }
      if kind == .schema {
        guard let schema = try editor.lockSchema(name.name, ifExists: ifExists) else { continue }
        try AddOnEditor(editor).checkIsNoMember(schema.oid)
        try dropSchema(schema)
      } else if kind.isType {
        if let type = try TypeEditor(editor).lock(name, kind: kind, toDrop: true, ifExists: ifExists) {
          oids.append(type.oid)
        }
      } else if let relation = try editor.lockRelation(name, for: .drop) {
        guard relation.kind == kind else { throw SQLError.wrongKind(name, kind) }
        if case .index(let index, let table) = relation {
          try dropIndex(index, of: table)
        } else {
          oids.append(relation.identity.oid)
        }
      } else {
        let error = SQLError(
          kind == .index ? .undefinedObject : .undefinedTable, "\(kind.rawValue) \"\(name.description)\" does not exist"
        )
        try editor.skip(editor.names.missingSchema(of: name) ?? error, if: ifExists)
      }
    }
    for oid in oids { try AddOnEditor(editor).checkIsNoMember(oid) }
    try DistributionReaction(editor: editor).checkHasWholeTables(oids, to: "drop")
    try remove(oids)
  }

  // MARK: - Whole objects

  /// Removes tables, views, sequences, types, routines and add-ons. For a schema or an index, it removes only the definitions that name it.
  func remove(_ roots: [OID]) throws {
    let (oids, memberSchemas) = try lockDroppedObjects(roots)
    let dropped = Set(oids)
    for oid in oids { try removeFromParent(oid, outside: dropped) }
    for oid in oids {
      if let relation = catalog.relation(oid) {
        try editor.transaction.triggers.checkHasNoEvents(relation, command: "DROP")
      }
      try dropDependents(of: .object(oid), as: describe(oid), outside: dropped)
    }
    try delete(oids.filter { catalog.relation($0)?.kind != .index && catalog.schema($0) == nil })
    for schema in memberSchemas {
      try editor.lock([.name(schema: 0, schema.name), .object(schema.oid)])
      try catalog.schema(schema.oid).map(dropSchema)
    }
  }

  /// Locks the roots and all whole objects that have to go with them. The schemas that belong to an extension are returned separately.
  private func lockDroppedObjects(_ roots: [OID]) throws -> (objects: [OID], memberSchemas: [SchemaDescriptor]) {
    var oids = roots
    var known = Set(roots)
    var memberSchemas: [SchemaDescriptor] = []
    // A part of one root can depend on another root, as a multirange's constructor does on its range type.
    oids += roots.flatMap { catalog.parts(ofType: $0) }.filter { known.insert($0).inserted }
    var position = 0
    while position < oids.count {
      let oid = oids[position]
      try editor.lock([.object(oid)])
      if let registered = registeredTable(replacing: oid) {
        oids[position] = registered
        known.insert(registered)
        continue
      }
      position += 1
      let members = catalog.members(ofExtension: oid).filter { !known.contains($0) }
      memberSchemas += members.compactMap(catalog.schema(_:))
      let indexes: [OID] = catalog.stored.table(oid)?.allIndexes.map { $0.oid } ?? []
      let parts: [OID] = members.filter { catalog.schema($0) == nil } + catalog.parts(ofType: oid)
      oids += (parts + indexes.filter(catalog.stored.hasDependents)).filter { known.insert($0).inserted }
      // A part can only be dropped with the whole.
      for case let whole? in [catalog.owningType(of: oid), catalog.owningExtension(of: oid)]
      where known.insert(whole).inserted {
        try cascade(to: describe(whole), from: describe(oid))
        oids.append(whole)
      }
      for dependency in catalog.dependencies(on: .object(oid)) where dependency.dependent.isWholeObject {
        let other = dependency.dependent.object
        guard known.insert(other).inserted else { continue }
        if dependency.kind != .automatic { try cascade(to: describe(other), from: describe(oid)) }
        oids.append(other)
      }
    }
    return (oids, memberSchemas)
  }

  /// Returns the new OID of an implicit table that was registered while the drop waited for its lock.
  private func registeredTable(replacing oid: OID) -> OID? {
    guard oid >= TableDescriptor.firstImplicitOID, let storage = catalog.directoryEntry(withPart: oid) else {
      return nil
    }
    return catalog.stored.table(storedIn: storage.name)?.oid
  }

  /// A foreign key to a partitioned table depends on each partition, so that no referenced row disappears unnoticed.
  private func removeFromParent(_ oid: OID, outside dropped: Set<OID>) throws {
    guard let table = catalog.table(oid) else { return }
    try InheritanceEditor(editor).prepareDrop(of: table, outside: dropped)
    guard let link = table.partitionOf, !dropped.contains(link.parent) else { return }
    try PartitionEditor(editor).prepareDrop(of: link)
    for (child, key) in catalog.stored.ancestors(of: table).flatMap({ catalog.references(to: $0) })
    where !dropped.contains(child.oid) {
      try cascade(to: "constraint \(key.name) on table \(child.name)", from: describe(oid))
      try dropForeignKey(key.oid, of: child.oid)
    }
  }

  /// Deletes the descriptors of objects on which nothing else depends, with their privileges and their storage.
  private func delete(_ oids: [OID]) throws {
    for oid in oids {
      try catalog.relation(oid).map { try editor.objectAccess.dropped(editor.access.securable($0)) }
      try catalog.routine(oid).map { try editor.objectAccess.dropped(RoutineEditor(editor).securable($0)) }
      try catalog.type(oid)?.definition.map { try editor.objectAccess.dropped(TypeEditor(editor).securable($0)) }
      switch catalog.relation(oid) {
      case .table(let table)?:
        if !table.isImplicit { try editor.retireStorage(of: table) }
        if table.hasNamedStorage { try NamedStorageEditor(editor).drop(table) }
      case .sequence(let sequence)?: try editor.write(.claim(sequence.counter), nil)
      default: break
      }
    }
    // A table may have been analyzed since an old snapshot.
    let hasOldSnapshot = editor.transaction.storage.isolation != .readCommitted
    for oid in oids {
      if hasOldSnapshot || catalog.stored.statistics(of: oid) != nil { try editor.write(.statistics(oid), nil) }
      if oid < TableDescriptor.firstImplicitOID { try editor.write(.object(oid), nil) }
    }
    try editor.refresh()
  }

  private func dropSchema(_ dropped: SchemaDescriptor) throws {
    let relations = catalog.relations(in: dropped.oid).filter { $0.kind != .index }.map(\.identity.oid)
    let routines: [OID] = catalog.routines(in: dropped.oid).map { $0.oid }
    let addOns: [OID] = catalog.addOns(in: dropped.oid).map { $0.oid }
    let contents: [OID] = relations + routines + addOns + catalog.stored.types(in: dropped.oid).map(\.oid)
    if !contents.isEmpty {
      try cascade(
        to: contents.count == 1 ? describe(contents[0]) : "\(contents.count) other objects",
        from: "schema \(dropped.name)")
    }
    try remove(contents + [dropped.oid])
    try editor.objectAccess.dropped(editor.access.securable(dropped), schema: dropped.oid)
    var schema = dropped
    schema.isDropped = true
    try editor.write(
      .object(schema.oid), schema.oid == SchemaDescriptor.standard.oid ? CatalogEntry.schema(schema).json : nil)
    try editor.refresh()
  }

  // MARK: - Dependents

  /// Drops whatever depends on a locked referent, unless it belongs to one of the `dropped` objects. Throws 2BP01.
  private func dropDependents(of referent: Referent, as description: String, outside dropped: Set<OID> = []) throws {
    let dependencies = catalog.dependencies(on: referent).filter { !dropped.contains($0.dependent.object) }
    for dependency in dependencies where dependency.kind == .required || dependency.kind == .normal && !cascades {
      let dependent = describe(dependency.dependent)
      guard dependency.kind == .required else { throw Self.needsCascade(to: dependent, from: description) }
      throw SQLError(.dependentObjectsStillExist, "cannot drop \(description) because \(dependent) requires it")
    }
    for dependency in dependencies {
      try editor.lock([.object(dependency.dependent.object)], SessionLock(editor.schemaLock.mode))
      // An earlier drop may have removed the dependent, or the holder of the lock may have changed it.
      guard catalog.has(dependency) else { continue }
      if dependency.kind == .normal { try cascade(to: describe(dependency.dependent), from: description) }
      try drop(dependency, as: description)
    }
    if !dependencies.isEmpty { try editor.refresh() }
  }

  /// Drops the dependent of an edge, whose object is locked. `description` names the referent.
  private func drop(_ dependency: Dependency, as description: String) throws {
    let oid = dependency.dependent.object
    switch dependency.dependent.part {
    case .partitionKey, .partition, .child, .typedTable, .addOn, .view, .routine, .type, .statistics, .ownedSequence:
      try remove([oid])
    case .attribute(let id):
      let name = try TypeEditor(editor).lock(oid).asTable.column(id).name
      try TypeEditor(editor).dropAttribute(name, of: oid, ifExists: false, cascades: true)
    case .domainCheck(let check):
      var domain = try TypeEditor(editor).lock(oid)
      domain.checks.removeAll { $0.oid == check }
      try editor.save(.type(domain))
    case .policy(let policy): try RowPolicyEditor(editor).drop(policy, of: oid)
    case .trigger(let trigger):
      guard let relation = catalog.relation(oid) else { preconditionFailure("a trigger belongs to a relation") }
      try TriggerEditor(editor).save(relation.triggers.filter { $0.oid != trigger }, of: relation)
    case .foreignKey(let key): try dropForeignKey(key, of: oid)
    case .column(let id): try dropColumn(editor.lockTable(oid).column(id).name, of: oid, ifExists: false)
    case .generatedColumn(let id):
      let table = try editor.lockTable(oid)
      try InheritanceEditor(editor).checkCascadeCanDrop(table.column(id), of: table, with: dependency.referent)
      try dropColumn(table.column(id).name, of: oid, ifExists: false)
    case .parameter(let name): try TableOptions.reset(name, of: oid, editor)
    case .publishedTable(let member): try editor.updateTable(oid) { $0.publications.removeAll { $0.oid == member } }
    case .publishedSchema(let member):
      guard var publication = catalog.stored.publication(oid) else { preconditionFailure("the publication is locked") }
      publication.schemas.removeAll { $0.oid == member }
      try editor.save(.publication(publication))
    case .index(let index), .primaryKey(let index): try removeIndex(index, of: oid, as: description)
    case .columnDefault(let id): try dropDefault(ofColumn: id, of: oid)
    case .check(let check): try editor.updateTable(oid) { $0.checks.removeAll { $0.oid == check } }
    case .rewrite: try RewriteReaction(editor: editor).checkIsNotMarked(editor.lockTable(oid))
    }
  }

  /// Throws 2BP01 unless the drop cascades.
  private func cascade(to dependent: String, from object: String) throws {
    guard cascades else { throw Self.needsCascade(to: dependent, from: object) }
    if !isSilent { editor.notices.add("drop cascades to \(dependent)") }
  }

  private static func needsCascade(to dependent: String, from object: String) -> SQLError {
    SQLError(
      .dependentObjectsStillExist, "cannot drop \(object) because other objects depend on it",
      detail: "\(dependent) depends on \(object)", hint: "Use DROP ... CASCADE to drop the dependent objects too.")
  }

  private func describe(_ oid: OID) -> String { editor.names.describe(object: oid) }
  private func describe(_ dependent: Dependent) -> String { editor.names.describe(dependent) }

  // MARK: - Parts of tables

  func dropColumn(_ name: String, of oid: OID, ifExists: Bool) throws {
    let table = try editor.lockTable(oid)
    try table.checkIsNoSystemColumn(name)
    guard let id = table.columns.first(where: { $0.name === name })?.id else {
      return try editor.skip(
        SQLError(.undefinedColumn, "column \"\(name)\" of relation \"\(table.name)\" does not exist"), if: ifExists)
    }
    try dropDependents(ofColumn: name, of: oid)
    try editor.objectAccess.dropped(column: id, of: editor.access.securable(.table(table)))
    try editor.updateTable(oid) { try ColumnEditor(editor).remove(id, from: &$0) }
    try editor.refresh()
  }

  /// Drops everything that uses a column, but not the column itself.
  func dropDependents(ofColumn name: String, of oid: OID) throws {
    let table = try editor.lockTable(oid)
    let id = table.columns[try table.position(of: Syntax.Name(name: name))].id
    try table.checkIsOutsidePartitionKey(name)
    try editor.transaction.triggers.checkHasNoEvents(.table(table), command: "ALTER TABLE")
    try dropDependents(of: .column(id, of: oid), as: "column \(name) of table \(table.name)")
  }

  private func dropDefault(ofColumn id: UInt16, of oid: OID) throws {
    if case .view(var view)? = catalog.relation(oid) {
      view.columns[view.asTable.position(ofColumn: id)].defaultValue = nil
      return try editor.save(.view(view))
    }
    try editor.updateTable(oid) { table in
      let position = table.position(ofColumn: id)
      table.columns[position].defaultValue = nil
      table.columns[position].identity = nil
    }
  }

  func dropConstraint(_ name: String, of oid: OID, ifExists: Bool) throws {
    let table = try editor.lockTable(oid)
    if let key = table.foreignKeys.first(where: { $0.name === name }) {
      try dropForeignKey(key.oid, of: oid)
    } else if let index = table.allIndexes.first(where: { $0.name === name && $0.constraint != nil }) {
      try removeIndex(index.oid, of: oid, as: "constraint \(name) on table \(table.name)")
    } else if table.checks.contains(where: { $0.name === name }) {
      try editor.updateTable(oid) { $0.checks.removeAll { $0.name === name } }
    } else if let trigger = table.triggers.first(where: { $0.constraint?.name === name }) {
      throw SQLError(
        .dependentObjectsStillExist,
        "cannot drop constraint \(name) on table \(table.name) because trigger \(trigger.name) requires it",
        hint: "Use DROP TRIGGER.")
    } else {
      try editor.skip(ConstraintEditor.missing(name, in: table), if: ifExists)
    }
  }

  private func dropIndex(_ index: IndexDescriptor, of table: TableDescriptor) throws {
    if let parent = index.inheritedFrom {
      throw SQLError(
        .dependentObjectsStillExist, "cannot drop index \(index.name) because \(describe(parent)) requires it")
    }
    guard index.constraint == nil else {
      throw SQLError(
        .dependentObjectsStillExist,
        "cannot drop index \(index.name) because constraint \(index.name) on table \(table.name) requires it")
    }
    try removeIndex(index.oid, of: table.oid, as: "index \(index.name)")
  }

  /// The rows are stored by their primary key, so removing it rewrites the table.
  private func removeIndex(_ indexOID: OID, of oid: OID, as description: String) throws {
    guard let index = try editor.lockTable(oid).allIndexes.first(where: { $0.oid == indexOID }) else { return }
    if catalog.stored.hasDependents(indexOID) { try remove([indexOID]) }
    try dropDependents(of: .index(indexOID, of: oid), as: description)
    if let constraint = index.constraint { try dropDependents(of: .object(constraint), as: description) }
    try editor.updateTable(oid) { table in
      if let position = table.indexes.firstIndex(where: { $0.oid == indexOID }) {
        try editor.releaseStorage(table.indexes.remove(at: position).storage)
      } else if table.primaryKey?.oid == indexOID {
        let old = table
        table.primaryKey = nil
        try TableEditor(editor).rewrite(old, as: &table)
      }
    }
    try editor.refresh()
  }

  private func dropForeignKey(_ key: OID, of oid: OID) throws {
    try editor.updateTable(oid) { $0.foreignKeys.removeAll { $0.oid == key } }
    try PartitionCopies(editor).updateCopies(ofKey: key, below: oid) { $0 = nil }
  }
}
