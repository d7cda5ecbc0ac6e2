import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// Drops objects, columns and constraints. Whatever depends on them is dropped too with CASCADE, and is an error without.
///
/// An object is locked before its dependents are looked up, so no new one can appear.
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
      if kind == .table {
        try PartitionEditor(editor).lockAncestors(of: name, for: .drop)
        try InheritanceEditor(editor).lockTables(above: name, for: .drop)
      }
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
    try remove(oids)
  }

  /// Throws 2BP01 unless the drop cascades.
  private func cascade(to dependent: String, from object: String) throws {
    guard cascades else {
      throw SQLError(
        .dependentObjectsStillExist, "cannot drop \(object) because other objects depend on it",
        detail: "\(dependent) depends on \(object)",
        hint: "Use DROP ... CASCADE to drop the dependent objects too.")
    }
    if !isSilent { editor.notices.add("drop cascades to \(dependent)") }
  }

  func describe(_ oid: OID) -> String {
    if let schema = catalog.schema(oid) { return "schema \(schema.name)" }
    if let addOn = catalog.addOn(oid) { return "\(addOn.kind.rawValue) \(editor.names.displayName(addOn))" }
    return catalog.relation(oid).map { "\($0.kind.rawValue) \(editor.names.displayName($0))" }
      ?? catalog.routine(oid).map { "function " + editor.names.signature($0) }
      ?? "type \(catalog.type(oid)?.displayName ?? "")"
  }

  /// Removes tables, views, sequences and types. For a schema or an index, it removes only the definitions that name it in a constant.
  func remove(_ roots: [OID]) throws {
    var oids = roots
    var dropped = Set(roots)
    // A part of one root can depend on another root, as a multirange's constructor does on its range type.
    oids += roots.flatMap { catalog.parts(ofType: $0) }.filter { dropped.insert($0).inserted }
    var memberSchemas: [SchemaDescriptor] = []
    var position = 0
    while position < oids.count {
      let oid = oids[position]
      try editor.lock([.object(oid)])
      if let registered = registeredTable(replacing: oid) {
        oids[position] = registered
        dropped.insert(registered)
        continue
      }
      oids += catalog.sequences(ownedBy: oid).map(\.oid).filter { dropped.insert($0).inserted }
      let indexes: [OID] = catalog.stored.table(oid)?.allIndexes.map { $0.oid } ?? []
      oids += indexes.filter { catalog.stored.hasDependents($0) && dropped.insert($0).inserted }
      oids += catalog.stored.partitions(of: oid).map { $0.oid }.filter { dropped.insert($0).inserted }
      for table in catalog.tables(using: oid)
      where table.isPartitioned(using: oid) && dropped.insert(table.oid).inserted {
        try cascade(to: describe(table.oid), from: describe(oid))
        oids.append(table.oid)
      }
      for child in catalog.table(oid)?.children ?? [] where dropped.insert(child).inserted {
        try cascade(to: describe(child), from: describe(oid))
        oids.append(child)
      }
      oids += catalog.statisticsObjects(of: oid).map { $0.object.oid }.filter { dropped.insert($0).inserted }
      for member in catalog.members(ofExtension: oid) where !dropped.contains(member) {
        if let schema = catalog.schema(member) {
          memberSchemas.append(schema)
        } else {
          dropped.insert(member)
          oids.append(member)
        }
      }
      oids += catalog.parts(ofType: oid).filter { dropped.insert($0).inserted }
      if let whole = catalog.owningType(of: oid), dropped.insert(whole).inserted {
        try cascade(to: describe(whole), from: describe(oid))
        oids.append(whole)
      }
      let addOns: [OID?] = catalog.addOns(using: oid).map { $0.oid } + [catalog.owningExtension(of: oid)]
      for case let addOn? in addOns where dropped.insert(addOn).inserted {
        try cascade(to: describe(addOn), from: describe(oid))
        oids.append(addOn)
      }
      for view in catalog.views(using: oid) where dropped.insert(view.oid).inserted {
        try cascade(to: describe(view.oid), from: describe(oid))
        oids.append(view.oid)
      }
      for table in catalog.tables(using: oid) where table.ofType == oid && dropped.insert(table.oid).inserted {
        try cascade(to: describe(table.oid), from: describe(oid))
        oids.append(table.oid)
      }
      for routine in catalog.routines(using: oid) where dropped.insert(routine.oid).inserted {
        try cascade(to: describe(routine.oid), from: describe(oid))
        oids.append(routine.oid)
      }
      for domain in catalog.types(using: oid) where domain.requires(oid) && dropped.insert(domain.oid).inserted {
        try cascade(to: describe(domain.oid), from: describe(oid))
        oids.append(domain.oid)
      }
      position += 1
    }
    for oid in oids { try removeFromParent(oid, outside: dropped) }
    for oid in oids { try removeUses(of: oid, outside: dropped) }
    oids.removeAll { catalog.relation($0)?.kind == .index }
    for oid in oids {
      try catalog.relation(oid).map { try editor.objectAccess.dropped(editor.access.securable($0)) }
      try catalog.routine(oid).map { try editor.objectAccess.dropped(RoutineEditor(editor).securable($0)) }
      try catalog.type(oid)?.definition.map {
        try editor.objectAccess.dropped(TypeEditor(editor).securable($0))
      }
      switch catalog.relation(oid) {
      case .table(let table)?:
        for key in table.foreignKeys where !dropped.contains(key.parent) && key.inheritedFrom == nil {
          try editor.updateTable(key.parent) { $0.referencedBy.removeAll { $0 == oid } }
        }
        if !table.isImplicit { try editor.retireStorage(of: table) }
        if table.hasNamedStorage { try NamedStorageEditor(editor).drop(table) }
      case .sequence(let sequence)?: try editor.write(.claim(sequence.counter), nil)
      default: break
      }
    }
    // A table may have been analyzed since an old snapshot.
    let hasOldSnapshot = editor.transaction.storage.isolation != .readCommitted
    for oid in oids where catalog.schema(oid) == nil {
      if hasOldSnapshot || catalog.stored.statistics(of: oid) != nil { try editor.write(.statistics(oid), nil) }
      if oid < TableDescriptor.firstImplicitOID { try editor.write(.object(oid), nil) }
    }
    try editor.refresh()
    for schema in memberSchemas {
      try editor.lock([.name(schema: 0, schema.name), .object(schema.oid)])
      try catalog.schema(schema.oid).map(dropSchema)
    }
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

  /// Removes the parts of other tables that use an object.
  private func removeUses(of oid: OID, outside dropped: Set<OID>) throws {
    let object = describe(oid)
    for type in catalog.types(using: oid) where !dropped.contains(type.oid) {
      try TypeEditor(editor).removeUses(of: oid, from: type) { try cascade(to: $0, from: object) }
    }
    if let relation = catalog.relation(oid) {
      try editor.transaction.triggers.checkHasNoEvents(relation, command: "DROP")
    }
    for view in catalog.views(withDefaultsUsing: oid) where !dropped.contains(view.oid) {
      try ViewEditor(editor).removeDefaults(using: oid, of: view.oid) { try cascade(to: $0, from: object) }
    }
    try RowPolicyEditor(editor).dropPolicies(using: oid, outside: dropped) { try cascade(to: $0, from: object) }
    for relation in catalog.relations(withTriggersUsing: oid) where !dropped.contains(relation.identity.oid) {
      try TriggerEditor(editor).removeTriggers(of: relation.identity.oid) { trigger in
        guard trigger.usedObjects.contains(oid) else { return false }
        if trigger.constraint?.referencedTable != oid {
          try cascade(to: "trigger \(trigger.name) on \(describe(relation.identity.oid))", from: object)
        }
        return true
      }
    }
    for table in catalog.tables(using: oid) where !dropped.contains(table.oid) {
      for key in table.foreignKeys where key.parent == oid && key.inheritedFrom == nil {
        try cascade(to: "constraint \(key.name) on table \(table.name)", from: object)
        try dropForeignKey(key.oid, of: table.oid)
      }
      for column in table.columns
      where column.generation?.objects.contains(oid) == true || column.typeAndCollation.contains(oid) {
        try cascade(to: "column \(column.name) of table \(table.name)", from: object)
        if !column.typeAndCollation.contains(oid) {
          try InheritanceEditor(editor).checkCascadeCanDrop(column, of: table) { expression, _ in
            expression.objects.contains(oid)
          }
        }
        try dropColumn(column.name, of: table.oid, ifExists: true)
      }
      for index in catalog.table(table.oid)?.indexes ?? [] where index.usedObjects.contains(oid) {
        try cascade(to: "index \(index.name)", from: object)
        try removeIndex(index, of: table.oid, as: object)
      }
      guard catalog.table(table.oid)?.storedExpressions.contains(where: { $0.objects.contains(oid) }) == true else {
        continue
      }
      try editor.updateTable(table.oid) { try removeExpressions(using: oid, object, from: &$0) }
      try editor.refresh()
    }
  }

  private func removeExpressions(using oid: OID, _ object: String, from table: inout TableDescriptor) throws {
    for (position, column) in table.columns.enumerated() where column.defaultValue?.objects.contains(oid) == true {
      guard column.identity == nil else {
        throw SQLError(
          .dependentObjectsStillExist,
          "cannot drop \(object) because column \(column.name) of table \(table.name) requires it")
      }
      try cascade(to: "default value for column \(column.name) of table \(table.name)", from: object)
      table.columns[position].defaultValue = nil
    }
    for check in table.checks where check.expression.objects.contains(oid) {
      try cascade(to: "constraint \(check.name) on table \(table.name)", from: object)
      table.checks.removeAll { $0.oid == check.oid }
    }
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
    try PublicationEditor(editor).remove(schema: dropped.oid)
    try editor.objectAccess.dropped(editor.access.securable(dropped), schema: dropped.oid)
    var schema = dropped
    schema.isDropped = true
    try editor.write(
      .object(schema.oid), schema.oid == SchemaDescriptor.standard.oid ? CatalogEntry.schema(schema).json : nil)
    try editor.refresh()
  }

  // MARK: - Parts of tables

  func dropColumn(_ name: String, of oid: OID, ifExists: Bool) throws {
    let table = try editor.lockTable(oid)
    try table.checkIsNoSystemColumn(name)
    guard let id = table.columns.first(where: { $0.name == name })?.id else {
      return try editor.skip(
        SQLError(.undefinedColumn, "column \"\(name)\" of relation \"\(table.name)\" does not exist"), if: ifExists)
    }
    try dropDependents(ofColumn: name, of: oid)
    try editor.objectAccess.dropped(column: id, of: editor.access.securable(.table(table)))
    try editor.updateTable(oid) { try ColumnEditor(editor).remove(id, from: &$0) }
    try editor.refresh()
    try remove(catalog.sequences(ownedBy: oid).filter { $0.column?.column == id }.map(\.oid))
  }

  /// Drops the views, constraints and indexes that use a column.
  func dropDependents(ofColumn name: String, of oid: OID) throws {
    var table = try editor.lockTable(oid)
    let id = table.columns[try table.position(of: Syntax.Name(name: name))].id
    try table.checkIsOutsidePartitionKey(name)
    try editor.transaction.triggers.checkHasNoEvents(.table(table), command: "ALTER TABLE")
    for column in table.columns where column.generation?.columns.contains(id) == true {
      try cascade(to: "column \(column.name) of table \(table.name)", from: "column \(name) of table \(table.name)")
      try InheritanceEditor(editor).checkCascadeCanDrop(column, of: table) { expression, parent in
        parent.columns.contains { $0.name == name && expression.columns.contains($0.id) }
      }
      try dropColumn(column.name, of: oid, ifExists: false)
      // That may have removed some of the other dependents.
      table = try editor.lockTable(oid)
    }
    if table.expiryColumn == id {
      try cascade(to: "the expiry of rows in table \(table.name)", from: "column \(name) of table \(table.name)")
      try ExpiryEditor(editor).setColumn(nil, of: oid)
    }
    try TriggerEditor(editor).removeTriggers(of: oid) { trigger in
      guard trigger.usedColumns.contains(id) else { return false }
      try cascade(to: "trigger \(trigger.name) on table \(table.name)", from: "column \(name) of table \(table.name)")
      return true
    }
    try RowPolicyEditor(editor).dropPolicies(using: oid, column: id) {
      try cascade(to: $0, from: "column \(name) of table \(table.name)")
    }
    for membership in table.publications where membership.usedColumns.contains(id) {
      let publication: String = catalog.stored.publication(membership.publication)?.name ?? ""
      try cascade(
        to: "table \(table.name) in publication \(publication)", from: "column \(name) of table \(table.name)")
      try editor.updateTable(oid) { $0.publications.removeAll { $0.oid == membership.oid } }
    }
    let views = catalog.views(using: oid).filter { $0.uses(column: id, of: oid) }.map(\.oid)
    for view in views { try cascade(to: describe(view), from: "column \(name) of table \(table.name)") }
    try remove(views)
    let others = catalog.routines(usingColumn: id, of: oid).map { $0.oid }
    for other in others { try cascade(to: describe(other), from: "column \(name) of table \(table.name)") }
    if !others.isEmpty { try remove(others) }
    for (object, definition) in catalog.statisticsObjects(of: oid) where definition.usedColumns.contains(id) {
      try remove([object.oid])
    }
    for key in table.foreignKeys where key.columns.contains(id) { try dropForeignKey(key.oid, of: oid) }
    for index in table.indexes + (table.primaryKey.map { [$0] } ?? []) where index.usedColumns.contains(id) {
      if index.isExclusion, !index.columns.contains(where: { $0.id == id }), !index.included.contains(id) {
        try cascade(to: "constraint \(index.name)", from: "column \(name) of table \(table.name)")
      }
      try removeIndex(index, of: oid, as: "column \(name) of table \(table.name)")
    }
    try editor.updateTable(oid) { $0.checks.removeAll { $0.expression.columns.contains(id) } }
  }

  func dropConstraint(_ name: String, of oid: OID, ifExists: Bool) throws {
    let table = try editor.lockTable(oid)
    if let key = table.foreignKeys.first(where: { $0.name == name }) {
      try dropForeignKey(key.oid, of: oid)
    } else if let index = table.allIndexes.first(where: { $0.name == name && $0.constraint != nil }) {
      try removeIndex(index, of: oid, as: "constraint \(name) on table \(table.name)")
    } else if table.checks.contains(where: { $0.name == name }) {
      try editor.updateTable(oid) { $0.checks.removeAll { $0.name == name } }
    } else if let trigger = table.triggers.first(where: { $0.constraint?.name == name }) {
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
    try removeIndex(index, of: table.oid, as: "index \(index.name)")
  }

  /// The rows are stored by their primary key, so removing it rewrites the table.
  private func removeIndex(_ index: IndexDescriptor, of oid: OID, as object: String) throws {
    // A cascade may have reached the index on another path.
    guard try editor.lockTable(oid).allIndexes.contains(where: { $0.oid == index.oid }) else { return }
    if catalog.stored.hasDependents(index.oid) { try remove([index.oid]) }
    for (child, key) in catalog.references(to: try editor.lockTable(oid)) where key.parentIndex == index.oid {
      try cascade(to: "constraint \(key.name) on table \(child.name)", from: object)
      try dropForeignKey(key.oid, of: child.oid)
    }
    if let key = index.constraint {
      try RowPolicyEditor(editor).dropPolicies(using: key) { try cascade(to: $0, from: object) }
    }
    for partition in catalog.stored.partitions(of: oid) {
      for attached in partition.allIndexes where attached.inheritedFrom == index.oid {
        try removeIndex(attached, of: partition.oid, as: object)
      }
    }
    let views = index.constraint.map { catalog.views(using: $0).map(\.oid) } ?? []
    for view in views { try cascade(to: describe(view), from: object) }
    try remove(views)
    try editor.updateTable(oid) { table in
      let old = table
      guard let position = table.indexes.firstIndex(where: { $0.oid == index.oid }) else {
        table.primaryKey = nil
        return try TableEditor(editor).rewrite(old, as: &table)
      }
      try editor.releaseStorage(table.indexes.remove(at: position).storage)
    }
    try editor.refresh()
  }

  private func dropForeignKey(_ key: OID, of oid: OID) throws {
    var table = try editor.lockTable(oid)
    guard let position = table.foreignKeys.firstIndex(where: { $0.oid == key }) else { return }
    let parent = table.foreignKeys.remove(at: position).parent
    try editor.save(.table(table))
    try PartitionInheritance(editor).updateCopies(ofKey: key, below: oid) { $0 = nil }
    guard !table.foreignKeys.contains(where: { $0.parent == parent && $0.inheritedFrom == nil }) else { return }
    try editor.updateTable(parent) { $0.referencedBy.removeAll { $0 == oid } }
  }
}
