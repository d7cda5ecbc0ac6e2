import FSSQLCatalog
import FSSQLPlanner
import FSSQLSession
import FSSQLTypes

/// Keeps the objects that use a type valid while the type changes. A table or a view counts as its row type.
///
/// Stored values name their fields by id, so fields can be added, dropped and renamed without a rewrite. Views and expressions do
/// not record which fields they use. They are bound again after the change, which fails unless they still mean the same.
struct TypeUsers {
  private let object: OID
  private let editor: SchemaEditor
  private var catalog: CatalogSnapshot { editor.names.catalog }

  init(of object: OID, _ editor: SchemaEditor) {
    self.object = object
    self.editor = editor
  }

  static func inUse(_ type: String, by user: String) -> SQLError {
    SQLError(.featureNotSupported, "cannot alter type \"\(type)\" because \(user) uses it")
  }

  /// Locks everything that contains the type, and returns the tables among that. Their new descriptors make writers notice the change.
  func excludeWriters() throws -> [TableDescriptor] {
    var locked: [OID] = []
    while case let containers = catalog.containers(ofType: object).sorted(), containers != locked {
      try editor.lock(containers.map { .object($0) })
      locked = containers
    }
    for oid in locked where catalog.table(oid) != nil {
      try editor.locking(.exclusive).updateTable(oid) { $0.revision &+= 1 }
    }
    try editor.refresh()
    return locked.compactMap { catalog.table($0) }
  }

  /// The objects that can have an expression of the type, in ascending order. Reading a table does not use its row type.
  private var users: [OID] {
    var found: [OID] = catalog.types(using: object).map { $0.oid }
    for table in ([object] + catalog.objects(using: object)).compactMap(catalog.table(_:)) {
      if table.storedExpressions.contains(where: { $0.objects.contains(object) }) { found.append(table.oid) }
    }
    for view in catalog.views(using: object) {
      if view.references.contains(where: { $0.oid == object && $0.isArrayType != nil }) { found.append(view.oid) }
    }
    for container in catalog.containers(ofType: object) {
      found += [container] + catalog.views(using: container).map { $0.oid }
      found += catalog.tables(using: container).map { $0.oid } + catalog.types(using: container).map { $0.oid }
    }
    return Set(found).sorted()
  }

  /// Throws 0A000 unless the object can get these columns without a look at other objects.
  func checkHasNoUsers(becoming columns: [ColumnDescriptor]) throws {
    try checkConstants(becoming: columns)
    guard let user = users.first, let type = catalog.stored.userType(object) else { return }
    throw Self.inUse(type.name, by: editor.names.describe(object: user))
  }

  /// Saves the object with these columns. With `cascades`, the views and expressions that need a dropped column are dropped too. Throws 0A000, 2BP01,
  /// 42P16 or 54001.
  func save(_ entry: CatalogEntry, columns: [ColumnDescriptor], cascades: Bool = false) throws {
    try checkNesting(of: columns.map { $0.type })
    let fields = columns.map { $0.field }
    try checkConstants(becoming: columns)
    guard let old = catalog.stored.userType(object), !Self.areSame(old.kind.parts, fields), !users.isEmpty else {
      return try editor.write(entry)
    }
    let tables = try excludeWriters()
    let affected = users
    try checkStoredValues(of: old, becoming: columns, in: tables)
    try editor.write(entry)
    try editor.refresh()
    let dropsField = old.kind.parts.contains { field in !fields.contains { $0.id == field.id } }
    for oid in affected {
      guard let user = catalog.stored.userType(oid) else { continue }
      guard user.depth <= UserType.depthMax else { throw Self.tooDeep }
      if cascades { try dropExpressionsWithoutField(of: oid) }
      do { try verify(oid, afterDrop: dropsField) } catch let error as SQLError where error.concernsDefinition {
        // The index of a materialized view can be in the way although its query is still valid.
        guard cascades, error.state != .featureNotSupported, catalog.relation(oid)?.definingView != nil else {
          throw SQLError(
            dropsField && !cascades && error.state != .featureNotSupported
              ? .dependentObjectsStillExist : .featureNotSupported,
            "cannot alter type \"\(old.name)\" because \"\(user.name)\" depends on its fields", detail: error.message,
            hint: "Drop the view, index, default or constraint, and create it again afterwards.")
        }
        editor.notices.add("drop cascades to view \(user.name)")
        try ObjectDropper(editor, cascades: true).remove([oid])
      }
    }
  }

  private static let tooDeep = SQLError(
    .statementTooComplex, "types can be nested at most \(UserType.depthMax) levels deep")

  private static func areSame(_ old: [Field], _ new: [Field]) -> Bool {
    old == new && old.map { $0.type }.isIdentical(to: new.map { $0.type })
  }

  private func checkNesting(of types: [SQLType]) throws {
    for inner in types.map({ catalog.resolved($0) }).definitions {
      guard inner.object != object else {
        throw SQLError(.invalidTableDefinition, "composite type \(inner.name) cannot be made a member of itself")
      }
      guard inner.depth < UserType.depthMax else { throw Self.tooDeep }
    }
  }

  /// Throws 0A000 if stored values or constants would have to be converted, or to be given a default.
  private func checkStoredValues(of old: UserType, becoming columns: [ColumnDescriptor], in tables: [TableDescriptor])
    throws
  {
    let changesValues = columns.contains { column in
      guard let field = old.kind.parts.first(where: { $0.id == column.id }) else { return column.defaultValue != nil }
      return field.type.oid != column.type.oid || field.modifier != column.modifier
        || field.collation != column.collation
    }
    guard changesValues else { return }
    if let table = tables.first { throw Self.inUse(old.name, by: "a column of table \"\(table.name)\"") }
    let types = Set([object] + catalog.containers(ofType: object))
    for oid in users {
      guard let user = catalog.table(oid) ?? catalog.typeDescriptor(oid)?.asTable,
        user.storedExpressions.contains(where: { !types.isDisjoint(with: $0.objects) })
      else { continue }
      throw Self.inUse(old.name, by: "an expression of \"\(user.name)\"")
    }
  }

  /// Throws 0A000 if a field gets another type while a view, a policy or a standard body has a constant that contains it.
  private func checkConstants(becoming columns: [ColumnDescriptor]) throws {
    func changesType(_ field: Field) -> Bool { columns.contains { $0.id == field.id && $0.type.oid != field.type.oid } }
    guard let old = catalog.stored.userType(object), old.kind.parts.contains(where: changesType) else { return }
    let types = Set([object] + catalog.containers(ofType: object))
    for (query, user) in catalog.queries(nearType: object) {
      let constantTypes: [OID] = query.resolution?.constants.compactMap { $0.type.object } ?? []
      guard types.isDisjoint(with: constantTypes) else { throw Self.inUse(old.name, by: "a constant in \(user)") }
    }
  }

  /// Drops the checks and indexes of a table or a domain that name a field which no longer exists.
  private func dropExpressionsWithoutField(of oid: OID) throws {
    guard var table = catalog.table(oid) ?? catalog.typeDescriptor(oid)?.asTable else { return }
    let printer = DefinitionPrinter(editor.statement, names: editor.names)
    func lacksField(_ expression: StoredExpression) throws -> Bool {
      do { _ = try printer.bind(expression, in: table, isPretty: false) } catch let error as SQLError
        where error.concernsDefinition
      {
        return error.state == .undefinedColumn
      }
      return false
    }
    let checks = try table.checks.filter { try lacksField($0.expression) }
    let indexes = try table.indexes.filter { try $0.expressions.contains(where: lacksField) }
    guard !checks.isEmpty || !indexes.isEmpty else { return }
    table = try table.oid == oid ? editor.lockTable(oid) : TypeEditor(editor).lock(oid).asTable
    for check in checks {
      editor.notices.add("drop cascades to constraint \(check.name)")
      table.checks.removeAll { $0.oid == check.oid }
    }
    for index in table.indexes where indexes.contains(where: { $0.oid == index.oid }) {
      editor.notices.add("drop cascades to index \(index.name)")
      try editor.releaseStorage(index.storage)
      table.indexes.removeAll { $0.oid == index.oid }
    }
    var domain = catalog.typeDescriptor(oid)
    domain?.checks = table.checks
    try editor.save(domain.map(CatalogEntry.type) ?? .table(table))
    try editor.refresh()
  }

  private func verify(_ oid: OID, afterDrop: Bool) throws {
    let binder = Binder(editor.statement, names: editor.names)
    binder.security.appliesPolicies = false
    for condition in catalog.table(oid)?.rowSecurity.policies.flatMap({ $0.conditions }) ?? [] {
      _ = try binder.query(of: condition.asView(), depth: 0)
    }
    if let view = catalog.relation(oid)?.definingView {
      guard try binder.hasDeclaredColumns(view) else {
        throw SQLError(.datatypeMismatch, "The view's columns would change.")
      }
    }
    guard let table = catalog.table(oid) ?? catalog.typeDescriptor(oid)?.asTable else { return }
    for column in table.columns {
      if column.defaultValue != nil { _ = try binder.defaultValue(of: column, in: table) }
      guard table.oid != oid || column.type.isStorable else { throw SQLError.unsupported("storing such a field") }
    }
    let columns = try binder.rules(for: table).columns
    let partitionKey: [IndexDescriptor] = table.partitionKey.map { [$0.asIndex] } ?? []
    for index in table.allIndexes + partitionKey {
      let rule = try binder.rule(for: index, of: table, columns: columns)
      try IndexEditor.check(rule)
      // Any change of the fields changes the hash of a value.
      if index.oid == 0, rule.keys.contains(where: { $0.type.contains(typeOf: object) }) {
        throw SQLError.unsupported("changing the fields of a partition key")
      }
      guard !afterDrop || !rule.keys.contains(where: { $0.type.contains(typeOf: object) }) else {
        throw SQLError.unsupported("dropping a field from the keys of index \"\(index.name)\"")
      }
    }
  }
}

extension CatalogSnapshot {
  /// Returns the views, policies and standard bodies that use a type or an object that contains it, each with its description.
  func queries(nearType object: OID) -> [(query: ViewDescriptor, user: String)] {
    var found: [(query: ViewDescriptor, user: String)] = []
    for oid in [object] + containers(ofType: object) {
      for view in views(using: oid) { found.append((view, "view \"\(view.name)\"")) }
      for (policy, _) in policies(using: oid) {
        for condition in policy.conditions { found.append((condition.asView(), "policy \"\(policy.name)\"")) }
      }
      for routine in routines(using: oid) where routine.bodyForm != .string {
        found.append((routine.body, "\(routine.kind.rawValue) \(routine.signature)"))
      }
    }
    return found
  }
}

extension SQLType {
  /// Whether this is the type that an object defines, or has it inside.
  func contains(typeOf object: OID) -> Bool { [self].definitions.contains { $0.object == object } }
}

extension SQLError {
  /// Whether binding has failed because of the statement, and not because of an interruption or a conflict.
  fileprivate var concernsDefinition: Bool {
    isDataException || state.code.hasPrefix("42") || state == .featureNotSupported
  }
}
