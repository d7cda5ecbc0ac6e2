import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// The changes that apply to several kinds of objects: RENAME, SET SCHEMA, OWNER TO and COMMENT.
struct ObjectEditor {
  /// The properties that these statements change.
  private struct Label {
    var name: String
    var schema: OID
    var owner: String
    var comment: String?
  }

  private let editor: SchemaEditor

  init(_ editor: SchemaEditor) { self.editor = editor }

  func rename(_ given: Syntax.Object, to name: String) throws {
    var object = given
    // As in PostgreSQL, ALTER INDEX renames any relation, like ALTER TABLE.
    if object.kind == .index { object.kind = .table }
    try update(object) { label, kind in
      switch kind {
      case .schema: _ = try editor.claimSchema(name)
      case nil:
        if case .table(let table)? = try editor.names.find(object.name) {
          try renameCopies(of: object, below: table, to: name)
        }
        if case .column = object.part, try editor.names.find(object.name)?.kind == .table {
          try ColumnEditor.checkName(name)
        }
        if case .column = object.part, case .table(let table)? = try editor.names.find(object.name) {
          try TypedTables.checkColumnsCanChange(table)
        }
        guard name !== label.name else {
          let state: SQLState = if case .column = object.part { .duplicateColumn } else { .duplicateObject }
          throw SQLError(state, "\"\(name)\" of relation \"\(object.name.name)\" already exists")
        }
      default: try claim(name, in: label.schema, kind: kind)
      }
      label.name = name
    }
    guard case .column = object.part, try namesType(object),
      let type = try editor.names.findType(object.name)?.definition
    else { return }
    try TypedTables(editor).changeTables(of: type, cascades: object.cascades) {
      try rename(Syntax.Object(kind: .table, name: $0, part: object.part), to: name)
    }
  }

  /// Renames a column or a check in the partitions or the inheritors of a locked table.
  private func renameCopies(of object: Syntax.Object, below table: TableDescriptor, to new: String) throws {
    let part: InheritedPart
    switch object.part {
    case .column(let name): part = .column(name)
    case .constraint(let name): part = .check(name)
    case .whole: return
    }
    let others = try Propagation(from: table, named: object.name, editor).tablesBelow {
      ChangeScope.renaming(part, of: $0)
    }
    for oid in others {
      try editor.updateTable(oid) { other in
        if case .column(let old) = object.part {
          guard !other.hasColumn(new) else {
            throw SQLError(.duplicateColumn, "column \"\(new)\" of relation \"\(other.name)\" already exists")
          }
          let position = try other.position(of: Syntax.Name(name: old))
          try RoutineEditor(editor).checkRenaming(of: other.columns[position], in: oid)
          other.columns[position].name = new
        } else if case .constraint(let old) = object.part {
          guard !other.constraintNames.contains(exactly: new) else { throw ConstraintEditor.exists(new, in: other) }
          for position in other.checks.indices where other.checks[position].name === old {
            other.checks[position].name = new
          }
          other.sortChecks()
        }
      }
    }
  }

  func comment(on object: Syntax.Object, _ text: String?) throws {
    try update(object) { label, kind in
      // Unlike ALTER TABLE, COMMENT ON TABLE applies to no other kind of relation.
      if case .whole = object.part, kind != object.kind { throw SQLError.wrongKind(object.name, object.kind) }
      label.comment = text
    }
  }

  /// An index has the owner of its table, and a table takes its sequences and its generated partitions along.
  func setOwner(of object: Syntax.Object, to owner: String) throws {
    let access = editor.objectAccess
    try editor.access.requireMembership(in: owner)
    if object.kind == .schema, let schema = try editor.lockSchema(object.name.name, ifExists: false) {
      try access.transfer(editor.access.securable(schema), to: owner)
    } else if object.kind.isType, let type = try TypeEditor(editor).lock(object.name, kind: object.kind) {
      if type.owner != owner { try requireCreation(in: type.schema, by: owner) }
      try access.transfer(TypeEditor(editor).securable(type), to: owner)
    } else if let relation = try editor.lockRelation(object.name), relation.kind != .index {
      if relation.owner != owner { try checkIsIndependent(relation, "change the owner of") }
      let securable = editor.access.securable(relation)
      if try editor.access.currentPolicy().owner(of: securable) != owner {
        try requireCreation(in: relation.identity.schema, by: owner)
      }
      try access.transfer(securable, to: owner)
      for var sequence in editor.names.catalog.sequences(ownedBy: relation.identity.oid) {
        try access.transfer(editor.access.securable(.sequence(sequence)), to: owner)
        sequence.owner = owner
        sequence.temporaryGrants = sequence.temporaryGrants?.transferred(to: owner)
        try editor.save(.sequence(sequence))
      }
    }
    try update(object) { label, _ in label.owner = owner }
    guard object.kind == .table, case .table(let table)? = try editor.names.find(object.name),
      editor.names.catalog.stored.isDistributed(table)
    else { return }
    for partition in try editor.hierarchy.lockPartitions(below: table.oid) where partition.owner != owner {
      try editor.updateTable(partition.oid) { $0.owner = owner }
    }
  }

  /// Throws 0A000 for a sequence that belongs to a column, and so follows that column's table.
  private func checkIsIndependent(_ relation: Relation, _ action: String) throws {
    guard case .sequence(let sequence) = relation, sequence.column != nil else { return }
    throw SQLError(
      .featureNotSupported, "cannot \(action) sequence \"\(sequence.name)\", which belongs to a table",
      hint: "Change the table, and its sequences follow.")
  }

  /// Only a superuser can give an object to a role that could not have created it.
  func requireCreation(in oid: OID, by owner: String) throws {
    guard let schema = editor.names.catalog.schema(oid).map(editor.access.securable) else { return }
    try editor.access.require("permission denied for \(schema.description)") {
      $0.isSuperuser || Principal(owner, in: $0.policy).privileges(on: schema).contains(.create)
    }
  }

  /// A table takes its indexes, its sequences and its generated partitions along.
  func move(_ object: Syntax.Object, to name: String) throws {
    if !object.kind.isType {
      guard let relation = try editor.lockRelation(object.name) else {
        return try editor.skip(editor.names.missingRelation(object.name), if: object.ifExists)
      }
      try checkIsIndependent(relation, "move")
    }
    guard editor.names.catalog.schema(named: name)?.isBuiltIn != true else {
      throw SQLError.unsupported("moving an object into a system schema")
    }
    try moveWithSequences(object, to: name)
  }

  private func moveWithSequences(_ object: Syntax.Object, to name: String) throws {
    let schema = try editor.creationSchema(for: Syntax.Name(schema: name, name: object.name.name)).oid
    let table =
      object.kind == .table || object.kind == .materializedView
      ? try editor.lockRelation(object.name).flatMap { editor.names.catalog.table($0.identity.oid) } : nil
    try update(object) { label, kind in
      guard kind != .index else { throw SQLError(.wrongObjectType, "cannot change schema of index \"\(label.name)\"") }
      guard label.schema != schema else { return }
      for name in [label.name] + (table?.allIndexes.map(\.name) ?? []) { try claim(name, in: schema, kind: kind) }
      label.schema = schema
    }
    guard let table else { return }
    let catalog = editor.names.catalog.stored
    for partition in catalog.isDistributed(table) ? catalog.partitions(of: table.oid) : [] {
      try moveWithSequences(Syntax.Object(kind: .table, name: editor.qualifiedName(.table(partition))), to: name)
    }
    for sequence in editor.names.catalog.sequences(ownedBy: table.oid) {
      try moveWithSequences(Syntax.Object(kind: .sequence, name: editor.qualifiedName(.sequence(sequence))), to: name)
    }
  }

  private func claim(_ name: String, in schema: OID, kind: Syntax.ObjectKind?) throws {
    let qualified = Syntax.Name(schema: editor.names.catalog.schema(schema)?.name, name: name)
    _ = kind?.isType == true ? try TypeEditor(editor).claim(qualified) : try editor.claim(qualified)
  }

  /// `change` also gets the kind of the namespace that the name is in, or nil if that is its table.
  private func update(_ object: Syntax.Object, _ change: (inout Label, Syntax.ObjectKind?) throws -> Void) throws {
    func changed(_ name: String, _ schema: OID, _ owner: String, _ comment: String?, _ kind: Syntax.ObjectKind?) throws
      -> (String, OID, String, String?)
    {
      var label = Label(name: name, schema: schema, owner: owner, comment: comment)
      try change(&label, kind)
      return (label.name, label.schema, label.owner, label.comment)
    }
    if object.kind == .schema {
      guard var schema = try editor.lockSchema(object.name.name, ifExists: false) else { return }
      (schema.name, _, schema.owner, schema.comment) = try changed(
        schema.name, 0, schema.owner, schema.comment, .schema)
      guard schema.oid != SchemaDescriptor.standard.oid || schema.name == SchemaDescriptor.standard.name else {
        throw SQLError.unsupported("renaming the schema public")
      }
      return try editor.save(.schema(schema))
    }
    if try namesType(object) { return try updateType(object, change) }
    guard let relation = try editor.lockRelation(object.name) else {
      return try editor.skip(editor.names.missingRelation(object.name), if: object.ifExists)
    }
    // As in PostgreSQL, ALTER TABLE applies to any relation.
    guard object.kind == .table || object.kind == relation.kind else {
      throw SQLError.wrongKind(object.name, object.kind)
    }
    switch (relation, object.part) {
    case (.table(var table), .whole):
      (table.name, table.schema, table.owner, table.comment) = try changed(
        table.name, table.schema, table.owner, table.comment, relation.kind)
      table.temporaryGrants = table.temporaryGrants?.transferred(to: table.owner)
      try editor.save(.table(table))
    case (.view(var view), .whole):
      (view.name, view.schema, view.owner, view.comment) = try changed(
        view.name, view.schema, view.owner, view.comment, .view)
      view.temporaryGrants = view.temporaryGrants?.transferred(to: view.owner)
      try editor.save(.view(view))
    case (.sequence(var it), .whole):
      (it.name, it.schema, it.owner, it.comment) = try changed(it.name, it.schema, it.owner, it.comment, .sequence)
      it.temporaryGrants = it.temporaryGrants?.transferred(to: it.owner)
      try editor.save(.sequence(it))
    case (.index(let index, var table), .whole):
      let (name, _, _, comment) = try changed(index.name, table.schema, "", index.comment, .index)
      if index.constraint != nil, name !== index.name, table.constraintNames.contains(exactly: name) {
        throw ConstraintEditor.exists(name, in: table)
      }
      table.updateIndex(index.oid) { ($0.name, $0.comment) = (name, comment) }
      try editor.save(.table(table))
    case (.table(var table), .column(let name)):
      try updateColumn(name, in: &table.columns, of: relation, change)
      try editor.save(.table(table))
    case (.view(var view), .column(let name)):
      try updateColumn(name, in: &view.columns, of: relation, change)
      try editor.save(.view(view))
    case (.table(var table), .constraint(let name)):
      try updateConstraint(name, of: &table, change)
      try editor.save(.table(table))
    default: throw SQLError.wrongKind(object.name, .table)
    }
  }

  /// The column of COMMENT and RENAME can also be an attribute.
  private func namesType(_ object: Syntax.Object) throws -> Bool {
    guard case .column = object.part, !object.kind.isType else { return object.kind.isType }
    return try editor.names.find(object.name) == nil && editor.names.findType(object.name)?.isComposite == true
  }

  private func updateType(_ object: Syntax.Object, _ change: (inout Label, Syntax.ObjectKind?) throws -> Void) throws {
    guard let current = try TypeEditor(editor).lock(object.name, kind: object.kind) else { return }
    func changed(_ comment: String?) throws -> (String, OID, String, String?) {
      var label = Label(name: current.name, schema: current.schema, owner: current.owner, comment: comment)
      try change(&label, object.kind)
      return (label.name, label.schema, label.owner, label.comment)
    }
    switch (current.kind, editor.names.catalog.typeDescriptor(current.oid), object.part) {
    case (.enumeration(let enumeration), _, .whole):
      var type = enumeration.descriptor
      (type.name, type.schema, type.owner, type.comment) = try changed(type.comment)
      try editor.save(.enumeration(type))
    case (_, var type?, .whole):
      (type.name, type.schema, type.owner, type.comment) = try changed(type.comment)
      try editor.save(.type(type))
    case (.composite, var type?, .column(let name)):
      let table = type.asTable
      try updateColumn(name, in: &type.columns, of: .table(table), change)
      try editor.save(.type(type))
    case (.domain, var type?, .constraint(let name)):
      var table = type.asTable
      try updateConstraint(name, of: &table, change)
      type.checks = table.checks
      try editor.save(.type(type))
    default: throw SQLError(.wrongObjectType, "\"\(current.name)\" is not a composite type")
    }
  }

  private func updateColumn(
    _ name: String, in columns: inout [ColumnDescriptor], of relation: Relation,
    _ change: (inout Label, Syntax.ObjectKind?) throws -> Void
  ) throws {
    guard let position = columns.firstIndex(where: { $0.name === name }) else {
      throw SQLError(.undefinedColumn, "column \"\(name)\" of relation \"\(relation.identity.name)\" does not exist")
    }
    var label = Label(name: name, schema: 0, owner: "", comment: columns[position].comment)
    try change(&label, nil)
    guard label.name === name || !columns.contains(where: { $0.name === label.name }) else {
      throw SQLError(
        .duplicateColumn, "column \"\(label.name)\" of relation \"\(relation.identity.name)\" already exists")
    }
    if label.name !== name { try RoutineEditor(editor).checkRenaming(of: columns[position], in: relation.identity.oid) }
    (columns[position].name, columns[position].comment) = (label.name, label.comment)
  }

  private func updateConstraint(
    _ name: String, of table: inout TableDescriptor, _ change: (inout Label, Syntax.ObjectKind?) throws -> Void
  ) throws {
    let original = table
    func changed(_ comment: String?, _ kind: Syntax.ObjectKind?) throws -> (String, String?) {
      var label = Label(name: name, schema: original.schema, owner: "", comment: comment)
      try change(&label, kind)
      guard label.name === name || !original.constraintNames.contains(exactly: label.name) else {
        throw ConstraintEditor.exists(label.name, in: original)
      }
      return (label.name, label.comment)
    }
    if let position = table.checks.firstIndex(where: { $0.name === name }) {
      (table.checks[position].name, table.checks[position].comment) = try changed(table.checks[position].comment, nil)
      table.sortChecks()
    } else if let position = table.foreignKeys.firstIndex(where: { $0.name === name }) {
      (table.foreignKeys[position].name, table.foreignKeys[position].comment) = try changed(
        table.foreignKeys[position].comment, nil)
    } else if let index = table.allIndexes.first(where: { $0.name === name && $0.constraint != nil }) {
      try table.updateIndex(index.oid) {
        ($0.name, $0.constraintComment) = try changed(index.constraintComment, .index)
      }
    } else if let position = table.triggers.firstIndex(where: { $0.constraint?.name === name }) {
      let (newName, comment) = try changed(table.triggers[position].constraint?.comment, nil)
      table.triggers[position].constraint?.name = newName
      table.triggers[position].constraint?.comment = comment
    } else {
      throw ConstraintEditor.missing(name, in: table)
    }
  }
}
