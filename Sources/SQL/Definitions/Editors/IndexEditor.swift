import FSSQLCatalog
import FSSQLPlanner
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes
import FSVectors

/// CREATE INDEX and REINDEX within one transaction, which blocks the table's writers. `ConcurrentIndexBuild` does not.
struct IndexEditor {
  private let editor: SchemaEditor

  init(_ editor: SchemaEditor) { self.editor = editor }

  /// Returns the OIDs of the index and its table, or nil if the index exists and `ifNotExists` is set. Unless it is filled, the
  /// index is not valid yet.
  func create(_ syntax: Syntax.Index, on name: Syntax.Name, ifNotExists: Bool, fills: Bool) throws -> (
    index: OID, table: OID
  )? {
    guard var table = try editor.lockIndexableTable(name) else { return nil }
    // A dump has both the parameter that adds an automatic index and the statement that creates it.
    if fills, !ifNotExists, let automatic = table.indexes.first(where: { $0.isAutomatic && $0.name === syntax.name }) {
      try IndexEditor(editor.locking(.exclusive)).dropAutomatic(automatic, of: table.oid)
      table = try editor.lockTable(table.oid)
    }
    let schema = editor.names.catalog.schema(table.schema)?.name
    if let name = syntax.name,
      try editor.claim(Syntax.Name(schema: schema, name: name), ifNotExists: ifNotExists) == nil
    {
      return nil
    }
    var index = try define(syntax, on: table, label: "idx")
    index.isValid = fills
    if !fills, editor.names.catalog.stored.hasOnlyGeneratedPartitions(table) {
      try editor.hierarchy.lockPartitions(below: table.oid)
      try addUnfilled(index, toAndBelow: table.oid)
      return (index.oid, table.oid)
    }
    guard fills || !table.isPartitioned else {
      throw SQLError(
        .featureNotSupported, "cannot create index on partitioned table \"\(table.name)\" concurrently",
        hint: "Create it concurrently on each partition, and then on the partitioned table.")
    }
    let isOnly = editor.names.catalog.stored.excludesChildren(of: table, named: name)
    try InheritedParts(editor).passingOn(changesOf: table.oid, isOnly: isOnly) {
      try add(index, to: &table, fills: fills)
      try editor.save(.table(table))
    }
    return (index.oid, table.oid)
  }

  /// Adds an invalid index to a table, and an attached copy of it to each partition on all levels.
  private func addUnfilled(_ index: IndexDescriptor, toAndBelow oid: OID) throws {
    try editor.updateTable(oid) { table in
      try add(index, to: &table, fills: false)
      if table.isPartitioned { try PartitionRequirements.checkConstraints(of: table) }
    }
    let parent = try editor.lockTable(oid)
    guard parent.isPartitioned, let original = parent.indexes.first(where: { $0.oid == index.oid }) else { return }
    for child in editor.names.catalog.stored.partitions(of: oid).map({ $0.oid }) {
      let partition = try editor.lockTable(child)
      var copy = try DefinitionCopier(fromParent: parent, to: partition, editor).copy(original, for: partition)
      copy.inheritedFrom = original.oid
      copy.isValid = false
      try addUnfilled(copy, toAndBelow: child)
    }
  }

  /// Returns an index without storage. The label is the last part of a generated name.
  func define(_ syntax: Syntax.Index, on table: TableDescriptor, label: String) throws -> IndexDescriptor {
    var index = try describe(syntax, on: table, label: label)
    index.name = try editor.claimName(syntax.name, of: table, label == "pkey" ? [] : syntax.nameParts, label)
    index.oid = try editor.allocateOID(in: table.oid)
    return index
  }

  /// Like `define`, but the index has neither a name nor an OID.
  func describe(_ syntax: Syntax.Index, on table: TableDescriptor, label: String) throws -> IndexDescriptor {
    guard syntax.columns.count + syntax.included.count <= 32 else {
      throw SQLError(.tooManyColumns, "cannot use more than 32 columns in an index")
    }
    guard editor.names.catalog.schema(providedBy: syntax.method.provider) != nil else {
      throw SQLError(
        .undefinedObject, "access method \"\(syntax.method.rawValue)\" does not exist",
        hint: "Install the extension \(syntax.method.provider?.rawValue ?? "").")
    }
    let binder = Binder(editor.statement, names: editor.names)
    let (scope, ids) = binder.scope(for: table)
    let keys = try syntax.columns.map { key -> IndexDescriptor.Column in
      var value = try binder.resolvingUnknown(binder.bind(key.value, in: scope, clause: .index))
      // A COLLATE clause around the whole expression belongs to the key.
      let outermost = value.collation.take()
      let collation = try key.collation.map(editor.names.collation) ?? outermost
      if collation != nil { try Collation.check(appliesTo: value.type) }
      let id = value.column.flatMap(ids.firstIndex).map { table.columns[$0].id }
      var column = IndexDescriptor.Column(
        id: id ?? 0, isDescending: key.isDescending, nullsFirst: key.nullsFirst,
        expression: id == nil ? try binder.stored(value) : nil,
        collation: collation)
      try chooseOperatorClass(key.operatorClass, for: &column, of: value.type, in: syntax.method)
      return column
    }
    guard label == "idx" || label == "excl" || Set(keys.map(\.id)).count == keys.count else {
      throw SQLError(.duplicateColumn, "a column appears twice in a constraint")
    }
    var index = IndexDescriptor(
      oid: 0, name: "", columns: keys, isUnique: syntax.isUnique && syntax.conflicts == nil,
      nullsAreDistinct: syntax.nullsAreDistinct,
      method: syntax.method,
      included: try syntax.included.map { table.columns[try table.position(of: $0)].id },
      predicate: try syntax.predicate.map {
        try binder.stored(binder.require(binder.bind($0, in: scope, clause: .index), toBe: .bool, in: "WHERE"))
      })
    index.conflicts = syntax.conflicts
    index.hints = try HintEditor(editor).hints(of: syntax)
    try Self.check(binder.rule(for: index, of: table, columns: ids))
    try CollationEditor.assignCollators(to: &index, boundAs: binder.rule(for: index, of: table, columns: ids), binder)
    try editor.depend(on: index.usedObjects)
    return index
  }

  private func chooseOperatorClass(
    _ name: String?, for column: inout IndexDescriptor.Column, of type: SQLType, in method: IndexMethod
  ) throws {
    if type.isPlanar, method == .gist || method == .spgist {
      throw SQLError.unsupported(
        "a \(method.rawValue) index on type \(type.displayName)", hint: "Index the coordinates with the extension cube."
      )
    }
    let catalog = editor.names.catalog
    if let name {
      let named = try OperatorClass.named(name, method)
      guard catalog.schema(providedBy: named.provider) != nil else {
        throw OperatorClass.missing(name, method, hint: "Install the extension \(named.provider?.rawValue ?? "").")
      }
      try named.check(accepts: type)
      column.operatorClass = named.storedName
      if !named.isDefault || named.type?.provider == nil { column.extensionOID = named.provider?.oid }
    } else if method == .gist, type.base.provider == nil,
      let provider = OperatorClass.standard(for: type, method)?.provider
    {
      column.extensionOID = catalog.addOn(provider.oid)?.oid
    } else if method == .gin, TermScheme(column, of: type, in: method) == nil {
      column.extensionOID = catalog.addOn(BuiltInExtension.btreeGin.oid)?.oid
    }
    if type == .tsvector, method.isInverted { column.hasOrderedTerms = true }
  }

  /// Throws unless the index's method supports its columns and options.
  static func check(_ rule: IndexRule) throws {
    let index = rule.index
    let method = rule.index.method.rawValue
    guard (rule.keys + rule.predicate).allSatisfy(\.isAllowedInKey) else {
      throw SQLError(.invalidObjectDefinition, "functions in index expression must be marked IMMUTABLE")
    }
    let isOrdered = index.columns.contains { $0.isDescending || $0.nullsFirst }
    let features: [(name: String, isLacking: Bool)] = [
      ("unique indexes", index.isUnique && index.method != .btree),
      ("included columns", !index.included.isEmpty && !index.method.allowsInclude),
      ("multicolumn indexes", index.columns.count > 1 && !index.method.allowsSeveralColumns),
      ("exclusion constraints", index.isExclusion && !index.method.allowsExclusion),
      ("ASC, DESC or NULLS options", isOrdered && index.method != .btree),
    ]
    for feature in features where feature.isLacking {
      throw SQLError(.featureNotSupported, "access method \"\(method)\" does not support \(feature.name)")
    }
    for (key, column) in zip(rule.keys, index.columns) {
      guard key.type != .record else {
        throw SQLError(.invalidTableDefinition, "an index expression cannot have the pseudo-type record")
      }
      let scheme = TermScheme(column, of: key.type, in: index.method)
      if index.method == .gist, key.type == .tsquery { throw SQLError.unsupported("a gist index on type tsquery") }
      let named = try column.operatorClass.map { try OperatorClass.named($0, index.method) }
      try named?.check(accepts: key.type)
      let hasClass = index.method == .gin || named ?? OperatorClass.standard(for: key.type, index.method) != nil
      guard
        hasClass || index.method == .btree && !key.type.isUnordered || index.method == .hash && !key.type.isOnlyOrdered,
        index.method.isInverted ? scheme != nil : key.type.isComparable && key.type.isStorable
      else { throw OperatorClass.missingDefault(for: key.type, index.method) }
    }
    if index.method.isApproximate, rule.codeFormat == nil { throw invalidDimensions(of: rule.keys[0], for: method) }
    for (position, symbol) in (index.conflicts?.operators ?? []).enumerated() {
      try check(operator: symbol, on: rule.keys[position].type, index.columns[position], index.method)
    }
  }

  private static func invalidDimensions(of key: Expression, for method: String) -> SQLError {
    guard key.modifier > 0 else {
      return SQLError(
        .invalidParameterValue, "column does not have dimensions",
        hint: "Declare them, or index a cast such as (embedding::\(key.type.name)(384)).")
    }
    return SQLError(
      .programLimitExceeded, "column cannot have more than \(CodeFormat.bitsMax) dimensions for \(method) index")
  }

  /// Throws unless an exclusion constraint can use the operator. It must be commutative, and belong to the column's operator class.
  private static func check(
    operator symbol: String, on type: SQLType, _ column: IndexDescriptor.Column, _ method: IndexMethod
  ) throws {
    var allowed = ["="]
    if method.isInverted {
      switch TermScheme(column, of: type, in: method) {
      case .extent?: allowed += ["&&", "-|-"]
      case .scalar? where column.extensionOID != nil: allowed += ["<>"]
      case .scalar?: allowed += type.indexedType == .inet ? ["<>", "&&"] : []
      default: throw SQLError.unsupported("an exclusion constraint with this operator class")
      }
    }
    guard !allowed.contains(symbol) else { return }
    let text = "\(type.displayName) \(symbol) \(type.displayName)"
    guard type.builtInOperator(symbol) != nil else {
      throw SQLError(.undefinedFunction, "operator does not exist: \(text)")
    }
    throw SQLError(
      .wrongObjectType, "operator \(text) cannot be used in this exclusion constraint",
      hint: "Access method \"\(method.rawValue)\" supports \(allowed.joined(separator: ", ")) for this column.")
  }

  func add(_ definition: IndexDescriptor, to table: inout TableDescriptor, fills: Bool) throws {
    var index = definition
    try index.refreshCollators()
    index = try editor.withNewStorage(index, of: table)
    table.indexes.append(index)
    if fills { try editor.rebuilder.fill(index, of: table) }
  }

  func dropAutomatic(_ index: IndexDescriptor, of oid: OID) throws {
    try editor.updateTable(oid) { table in
      guard let position = table.indexes.firstIndex(where: { $0.oid == index.oid }) else { return }
      try editor.releaseStorage(table.indexes.remove(at: position).storage)
    }
    try editor.refresh()
  }

  /// Returns the permanent tables that REINDEX of a schema or of the current database rebuilds.
  func indexedTables(in container: String, isDatabase: Bool) throws -> [Syntax.Name] {
    let catalog = editor.names.catalog
    let database = editor.transaction.database
    var schemas = catalog.stored.schemas
    if isDatabase {
      guard container.isEmpty || container === database.name else {
        throw SQLError.unsupported("REINDEX of another database")
      }
      try editor.access.requireOwnership(of: Securable(database))
    } else {
      guard let schema = catalog.schema(named: container) else {
        throw SQLError(.invalidSchemaName, "schema \"\(container)\" does not exist")
      }
      try editor.access.requireOwnership(of: editor.access.securable(schema))
      guard !schema.oid.isTemporary else { throw SQLError.unsupported("REINDEX of the temporary schema") }
      schemas = [schema]
    }
    return schemas.flatMap { catalog.relations(in: $0.oid) }.compactMap { (relation: Relation) -> Syntax.Name? in
      guard case .table(let table) = relation, !table.isImplicit, !table.isPartitioned, !table.oid.isTemporary
      else {
        return nil
      }
      return editor.qualifiedName(relation)
    }
  }

  /// Locks the table of REINDEX. A primary key has no entries besides the rows, so only secondary indexes are returned.
  private func lockIndexes(of object: Syntax.Object) throws -> (table: OID, indexes: [IndexDescriptor]) {
    if case .system? = try editor.names.find(object.name) { throw SQLError.unsupported("REINDEX of a system table") }
    switch (try editor.lockRelation(object.name, for: .maintenance), object.kind) {
    case (.table(let table)?, .table): return (table.oid, table.indexes.filter(\.isValid))
    case (.index(let index, let table)?, .index): return (table.oid, index.storage == nil ? [] : [index])
    case (nil, _): throw editor.names.missingRelation(object.name)
    default: throw SQLError.wrongKind(object.name, object.kind)
    }
  }

  /// Like `lockIndexes`, followed by the partitions of the table or the index.
  func lockIndexesWithPartitions(of object: Syntax.Object) throws -> [(table: OID, indexes: [IndexDescriptor])] {
    let named = try lockIndexes(of: object)
    var found = [named]
    for partition in try editor.hierarchy.lockPartitions(below: named.table) {
      let attached = named.indexes.compactMap { editor.names.catalog.stored.index(of: partition, inheriting: $0.oid) }
      let indexes: [IndexDescriptor] = object.kind == .index ? attached : partition.indexes
      found.append((partition.oid, indexes.filter { $0.isValid && $0.storage != nil }))
    }
    return found
  }

  func rebuild(_ object: Syntax.Object) throws {
    for (table, indexes) in try lockIndexesWithPartitions(of: object) {
      if object.kind == .table { try PatternConverter(editor).convertPartitionKey(of: table) }
      // The rows are stored by their primary key, so another version of its collator moves them.
      if var key = editor.names.catalog.table(table)?.primaryKey, try key.refreshCollators() {
        try editor.updateTable(table) { try TableEditor(editor).rewrite($0, as: &$0) }
      } else {
        for index in indexes { try rebuild(index.oid, of: table) }
      }
    }
  }

  func rebuild(_ oid: OID, of table: OID) throws {
    try editor.updateTable(table) { table in
      guard let position = table.indexes.firstIndex(where: { $0.oid == oid }) else { return }
      try editor.releaseStorage(table.indexes[position].storage)
      try table.indexes[position].refreshCollators()
      PatternConverter(editor).convert(&table.indexes[position])
      table.indexes[position] = try editor.withNewStorage(table.indexes[position], of: table)
      try editor.rebuilder.fill(table.indexes[position], of: table)
    }
  }
}

extension Syntax.Index {
  /// The middle parts of a generated name.
  var nameParts: [String] { columns.map { $0.value.columnName?.name ?? "expr" } + included.map(\.name) }
  /// The last part of the generated name of a unique or exclusion constraint.
  var constraintLabel: String { conflicts?.kind == .exclusion ? "excl" : "key" }
}
