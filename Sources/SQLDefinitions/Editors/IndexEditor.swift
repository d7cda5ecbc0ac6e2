import FSSQLCatalog
import FSSQLPlanner
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes

/// CREATE INDEX and REINDEX within one transaction, which blocks the table's writers. `ConcurrentIndexBuild` does not.
struct IndexEditor {
  private let editor: SchemaEditor

  init(_ editor: SchemaEditor) { self.editor = editor }

  /// Returns the OIDs of the index and its table, or nil if the index exists and `ifNotExists` is set. Unless it is filled, the
  /// index is not valid yet.
  func create(_ syntax: Syntax.Index, on name: Syntax.Name, ifNotExists: Bool, fills: Bool) throws -> (
    index: OID, table: OID
  )? {
    guard var table = try editor.lockTable(name) else { return nil }
    let schema = editor.names.catalog.schema(table.schema)?.name
    if let name = syntax.name,
      try editor.claim(Syntax.Name(schema: schema, name: name), ifNotExists: ifNotExists) == nil
    {
      return nil
    }
    var index = try define(syntax, on: table, label: "idx")
    index.isValid = fills
    try add(index, to: &table, fills: fills)
    try editor.save(.table(table))
    return (index.oid, table.oid)
  }

  /// Returns an index without storage. The label is the last part of a generated name.
  func define(_ syntax: Syntax.Index, on table: TableDescriptor, label: String) throws -> IndexDescriptor {
    guard syntax.columns.count + syntax.included.count <= 32 else {
      throw SQLError(.tooManyColumns, "cannot use more than 32 columns in an index")
    }
    let binder = Binder(editor.session.statement, names: editor.names)
    let (scope, ids) = binder.scope(for: table)
    let keys = try syntax.columns.map { key -> IndexDescriptor.Column in
      var value = try binder.resolvingUnknown(binder.bind(key.value, in: scope, clause: .index))
      // A COLLATE clause around the whole expression belongs to the key.
      let outermost = value.collation.take()
      let collation = key.collation ?? outermost
      if collation != nil {
        try Collation.check(appliesTo: value.type)
        try editor.session.require(.second, for: "COLLATE in an index")
      }
      if case let scalar = value.type.element ?? value.type, scalar.isOID, scalar != .oid {
        try editor.session.require(.second, for: "an index on type \(scalar.displayName)")
      }
      let id = value.column.flatMap(ids.firstIndex).map { table.columns[$0].id }
      var column = IndexDescriptor.Column(
        id: id ?? 0, isDescending: key.isDescending, nullsFirst: key.nullsFirst,
        expression: id == nil ? try binder.stored(value) : nil,
        collation: collation)
      try chooseOperatorClass(key.operatorClass, for: &column, of: value.type, in: syntax.method)
      return column
    }
    guard label == "idx" || Set(keys.map(\.id)).count == keys.count else {
      throw SQLError(.duplicateColumn, "a column appears twice in a constraint")
    }
    var index = IndexDescriptor(
      oid: 0, name: "", columns: keys, isUnique: syntax.isUnique, nullsAreDistinct: syntax.nullsAreDistinct,
      method: syntax.method,
      included: try syntax.included.map { table.columns[try table.position(of: $0)].id },
      predicate: try syntax.predicate.map {
        try binder.stored(.all(binder.bindCondition($0, in: scope, clause: .index, construct: "WHERE")))
      })
    index.hints = try HintEditor(editor).hints(of: syntax)
    try Self.check(binder.rule(for: index, of: table, columns: ids))
    if syntax.method == .gist || syntax.method == .gin && keys.count > 1 {
      try editor.session.require(.second, for: "a gist index, or a gin index with several columns")
    }
    try editor.depend(on: index.usedObjects)
    let parts = syntax.columns.map { $0.value.columnName?.name ?? "expr" } + syntax.included.map(\.name)
    (index.name, index.oid) = (
      try editor.claimName(syntax.name, of: table, label == "pkey" ? [] : parts, label),
      try editor.allocateOID(in: table.oid)
    )
    return index
  }

  private func chooseOperatorClass(
    _ name: String?, for column: inout IndexDescriptor.Column, of type: SQLType, in method: IndexMethod
  ) throws {
    let catalog = editor.names.catalog
    if let name {
      let named = try OperatorClass.named(name, method)
      guard catalog.schema(providedBy: named.provider) != nil else {
        throw SQLError(
          .undefinedObject, "operator class \"\(name)\" does not exist for access method \"\(method.rawValue)\"",
          hint: "Install the extension \(named.provider?.rawValue ?? "").")
      }
      column.operatorClass = named.storedName
      if !named.isDefault { column.extensionOID = named.provider?.oid }
    } else if method == .gin, TermScheme(column, of: type, in: method) == nil {
      column.extensionOID = catalog.addOn(BuiltInExtension.btreeGin.oid)?.oid
    }
    if type == .tsvector, method.isInverted {
      if editor.session.statement.clusterVersion >= .second { column.hasOrderedTerms = true }
    } else if (type.element ?? type).isTextSearch {
      try editor.session.require(.second, for: "an index on type \(type.displayName)")
    }
  }

  /// Throws unless the index's method supports its columns and options.
  static func check(_ rule: IndexRule) throws {
    let index = rule.index
    let method = rule.index.method.rawValue
    guard (rule.keys + rule.predicate).allSatisfy(\.isImmutable) else {
      throw SQLError(.invalidObjectDefinition, "functions in index expression must be marked IMMUTABLE")
    }
    guard
      index.method == .btree
        || (index.columns.count == 1 || index.method.isInverted) && !index.isUnique && index.included.isEmpty
          && !index.columns.contains(where: { $0.isDescending || $0.nullsFirst })
    else { throw SQLError.unsupported("a \(method) index that is unique, is ordered or has several columns") }
    for (key, column) in zip(rule.keys, index.columns) {
      guard key.type != .record else {
        throw SQLError(.invalidTableDefinition, "an index expression cannot have the pseudo-type record")
      }
      let scheme = TermScheme(column, of: key.type, in: index.method)
      if index.method == .gist, scheme == nil {
        throw SQLError.unsupported("a gist index on type \(key.type.displayName)")
      }
      guard index.method.isInverted ? scheme != nil : key.type.isComparable && key.type.isStorable
      else {
        throw SQLError(
          .undefinedObject,
          "data type \(key.type.displayName) has no default operator class for access method \"\(method)\"")
      }
      if let name = column.operatorClass, try !OperatorClass.named(name, index.method).accepts(key.type) {
        throw SQLError(
          .datatypeMismatch, "operator class \"\(name)\" does not accept data type \(key.type.displayName)")
      }
    }
  }

  func add(_ definition: IndexDescriptor, to table: inout TableDescriptor, fills: Bool) throws {
    var index = definition
    index.storage = try editor.createStorage(for: index.name, in: table.oid)
    table.indexes.append(index)
    if fills { try TableRebuilder(editor.session).fill(index, of: table) }
  }

  /// Locks the table of REINDEX. A primary key has no entries besides the rows, so only secondary indexes are returned.
  func lockIndexes(of object: Syntax.Object) throws -> (table: OID, indexes: [IndexDescriptor]) {
    if case .system? = try editor.names.find(object.name) { throw SQLError.unsupported("REINDEX of a system table") }
    switch (try editor.lockRelation(object.name), object.kind) {
    case (.table(let table)?, .table): return (table.oid, table.indexes.filter(\.isValid))
    case (.index(let index, let table)?, .index): return (table.oid, index.storage == nil ? [] : [index])
    case (nil, _): throw editor.names.missingRelation(object.name)
    default: throw SQLError.wrongKind(object.name, object.kind)
    }
  }

  func rebuild(_ object: Syntax.Object) throws {
    let (table, indexes) = try lockIndexes(of: object)
    for index in indexes { try rebuild(index.oid, of: table) }
  }

  func rebuild(_ oid: OID, of table: OID) throws {
    try editor.updateTable(table) { table in
      guard let position = table.indexes.firstIndex(where: { $0.oid == oid }) else { return }
      try editor.releaseStorage(table.indexes[position].storage)
      table.indexes[position].storage = try editor.createStorage(for: table.indexes[position].name, in: table.oid)
      try TableRebuilder(editor.session).fill(table.indexes[position], of: table)
    }
  }
}
