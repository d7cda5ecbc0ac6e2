import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// Checks and stores `StorageHints`. PostgreSQL's rules apply although nearly all hints have no effect, so that a dump loads there.
struct HintEditor {
  private let editor: SchemaEditor

  private static let statisticsMax = 10_000

  init(_ editor: SchemaEditor) { self.editor = editor }

  func create(_ creation: Syntax.Definition, named name: Syntax.Name, _ changes: [Syntax.HintChange]) throws
    -> CommandTag
  {
    var checked: StorageHints?
    for case .parameters(let list) in changes { try StorageParameters.table.apply(list.hints, to: &checked) }
    let qualified = Syntax.Name(schema: try editor.creationSchema(for: name).name, name: name.name)
    let isNew = try editor.names.find(qualified) == nil
    var isLogged = true
    for case .setLogged(false) in changes { isLogged = false }
    var creator = editor
    creator.createsUnloggedTable = !isLogged
    for case .parameters(let list) in changes { creator.tableParameters += list }
    let tag = try creator.run(creation)
    guard isNew else { return tag }
    try editor.refresh()
    try HintEditor(creator).store(changes, of: Syntax.Object(kind: .table, name: qualified))
    let isEmpty = if case .createTableAs = creation { false } else { true }
    try TableOptions.apply(changes, toNew: qualified, isEmpty: isEmpty, editor)
    return tag
  }

  func hints(of index: Syntax.Index) throws -> StorageHints? {
    guard !index.parameters.isEmpty else { return nil }
    var hints: StorageHints?
    try StorageParameters.index(index.method).apply(index.parameters, to: &hints)
    guard index.method != .hnsw || hints?.number("ef_construction") ?? 64 >= 2 * (hints?.number("m") ?? 16) else {
      throw SQLError.invalidParameter("ef_construction must be greater than or equal to 2 * m")
    }
    return hints
  }

  func alter(_ object: Syntax.Object, _ changes: [Syntax.HintChange]) throws {
    try store(changes, of: object)
    try TableOptions.apply(changes, to: object.name, editor)
  }

  /// Applies all changes except those of `TableOptions`.
  func store(_ changes: [Syntax.HintChange], of object: Syntax.Object) throws {
    for change in changes {
      guard let relation = try editor.lockRelation(object.name) else {
        return try editor.skip(editor.names.missingRelation(object.name), if: object.ifExists)
      }
      guard object.kind == .table || object.kind == relation.kind else {
        throw SQLError.wrongKind(object.name, object.kind)
      }
      switch (relation, change) {
      case (.table(let table), _):
        try Propagation(from: table, named: object.name, editor).run([.hint(change)]) {
          try store(change, ofTable: $0)
        }
      case (.index(let index, var table), .parameters(let list)):
        try table.updateIndex(index.oid) { try StorageParameters.index(index.method).apply(list, to: &$0.hints) }
        try editor.save(.table(table))
      case (.sequence(let sequence), .setLogged(let isLogged)): try setLogged(isLogged, ofSequence: sequence.oid)
      case (.view(var view), .parameters(let list)):
        try ViewEditor(editor).setOptions(list, of: &view)
        try editor.locking(.exclusive).save(.view(view))
      case (.index, .columnProperty(_, .statistics, _)): throw SQLError.unsupported("SET STATISTICS for an index")
      default: throw SQLError.wrongKind(object.name, .table)
      }
    }
  }

  /// Like `store(_:of:)`, for one table of a hierarchy.
  func store(_ change: Syntax.HintChange, ofTable oid: OID) throws {
    if case .parameters(let list) = change, list.hints.isEmpty { return }
    let catalog = editor.names.catalog.stored
    // PostgreSQL would not load the parameters of a partitioned table, so the leaves of a distributed one keep them.
    if case .parameters = change, let table = catalog.table(oid), catalog.hasOnlyGeneratedPartitions(table) {
      for leaf in try editor.hierarchy.lockPartitions(below: oid) where !leaf.isPartitioned {
        try editor.updateTable(leaf.oid) { try apply(change, to: &$0) }
      }
      return
    }
    try editor.updateTable(oid) { try apply(change, to: &$0) }
    switch change {
    case .replicaIdentity: try copy(.replicaIdentity, toGeneratedPartitionsOf: oid)
    case .setLogged: try copy(.persistence, toGeneratedPartitionsOf: oid)
    case .parameters, .cluster, .columnParameters, .columnProperty: break
    }
  }

  /// Gives the partitions of a distributed table a property as the table and its indexes have it, like the partitions of a new distribution.
  private func copy(_ property: StorageHints.Property, toGeneratedPartitionsOf oid: OID) throws {
    let table = try editor.lockTable(oid)
    guard editor.names.catalog.stored.hasOnlyGeneratedPartitions(table) else { return }
    let marked = table.allIndexes.first { $0.hints?[property] != nil }
    for partition in try editor.hierarchy.lockPartitions(below: oid) {
      let own: OID? = marked.flatMap { editor.names.catalog.stored.index(of: partition, inheriting: $0.oid)?.oid }
      try editor.updateTable(partition.oid) { changed in
        StorageHints.set(property, to: table.hints?[property], in: &changed.hints)
        for index in changed.allIndexes {
          changed.updateIndex(index.oid) { StorageHints.set(property, to: index.oid == own ? "t" : nil, in: &$0.hints) }
        }
      }
    }
  }

  private func apply(_ change: Syntax.HintChange, to table: inout TableDescriptor) throws {
    switch change {
    case .parameters(let list) where table.isPartitioned && list.hints.contains(where: { $0.value != nil }):
      throw SQLError.invalidParameter("a partitioned table has no storage parameters")
    case .cluster where table.isPartitioned:
      throw SQLError(.featureNotSupported, "cannot mark index clustered in partitioned table")
    case .parameters(let list): try StorageParameters.table.apply(list.hints, to: &table.hints)
    case .setLogged(let isLogged): try setLogged(isLogged, of: &table)
    case .cluster(let name):
      try mark(name, as: .clustered, in: &table) { index, _ in
        guard index.method == .btree || index.method == .gist, index.predicate == nil else {
          throw SQLError(.featureNotSupported, "cannot cluster on index \"\(index.name)\"")
        }
      }
    case .replicaIdentity(let letter, let name):
      StorageHints.set(.replicaIdentity, to: letter == "d" ? nil : letter, in: &table.hints)
      try mark(name, as: .replicaIdentity, in: &table) { index, table in
        guard index.isUnique, index.expressions.isEmpty, index.columns.allSatisfy({ table.column($0.id).isNotNull })
        else {
          throw SQLError(
            index.isDeclaredUnique && (index.isDeferrable || !index.expressions.isEmpty)
              ? .featureNotSupported : .wrongObjectType,
            "index \"\(index.name)\" cannot be used as replica identity",
            detail: "It must be unique, must not be partial, and must have only columns that are NOT NULL.")
        }
      }
    case .columnParameters(let name, let list):
      let position = try table.position(of: Syntax.Name(name: name))
      try StorageParameters.column.apply(list, to: &table.columns[position].hints)
    case .columnProperty(let name, let property, let value):
      let position = try table.position(of: Syntax.Name(name: name))
      try set(property, to: value, of: &table.columns[position])
    }
  }

  /// Gives a property to the named index, and takes it from all others.
  private func mark(
    _ name: String?, as property: StorageHints.Property, in table: inout TableDescriptor,
    check: (IndexDescriptor, TableDescriptor) throws -> Void
  ) throws {
    if let name {
      guard let index = table.allIndexes.first(where: { $0.name === name }) else {
        let exists = editor.names.catalog.relation(named: name, in: table.schema) != nil
        throw SQLError(
          exists ? .wrongObjectType : .undefinedObject, "index \"\(name)\" for table \"\(table.name)\" does not exist")
      }
      try check(index, table)
    }
    for index in table.allIndexes {
      table.updateIndex(index.oid) { StorageHints.set(property, to: index.name === name ? "t" : nil, in: &$0.hints) }
    }
  }

  /// Implements SET STATISTICS, SET STORAGE and COMPRESSION.
  func set(_ property: StorageHints.Property, to value: String, of column: inout ColumnDescriptor) throws {
    guard property != .statistics else {
      guard let target = Int(value), target >= -1 else {
        throw SQLError.invalidParameter("statistics target \(value) is too low")
      }
      return StorageHints.set(
        property, to: target < 0 ? nil : String(min(target, Self.statisticsMax)), in: &column.hints)
    }
    let word = value.asciiLowercased
    let storages: [String: String] = ["default": "", "plain": "p", "external": "e", "extended": "x", "main": "m"]
    let compressions: [String: String] = ["default": "", "pglz": "p", "lz4": "l"]
    guard let letter = (property == .storage ? storages : compressions)[word] else {
      throw SQLError.invalidParameter(
        "invalid \(property == .storage ? "storage type" : "compression method") \"\(value)\"")
    }
    guard column.type.length < 0 || word == "plain" || word == "default" else {
      throw SQLError(.featureNotSupported, "column data type \(column.type.displayName) can only have storage PLAIN")
    }
    StorageHints.set(property, to: property == .storage && letter.isEmpty ? nil : letter, in: &column.hints)
  }

  // MARK: - UNLOGGED

  /// Throws 42P16 if a foreign key leads from a logged table to an unlogged one.
  func checkReference(from child: TableDescriptor, to parent: TableDescriptor) throws {
    guard child.oid != parent.oid, !editor.createsUnloggedTable, child.hints?[.persistence] == nil,
      parent.hints?[.persistence] != nil
    else { return }
    throw SQLError(
      .invalidTableDefinition, "logged table \"\(child.name)\" cannot reference unlogged table \"\(parent.name)\"")
  }

  private func setLogged(_ isLogged: Bool, of table: inout TableDescriptor) throws {
    try table.checkIsNotMaterialized(to: "change the logged status of")
    guard !table.oid.isTemporary else {
      throw SQLError(.invalidTableDefinition, "cannot change logged status of temporary table \"\(table.name)\"")
    }
    guard isLogged != (table.hints?[.persistence] == nil) else { return }
    guard isLogged || table.publications.isEmpty else {
      throw SQLError(
        .objectNotInPrerequisiteState, "table \"\(table.name)\" is in a publication, and cannot be unlogged")
    }
    var changed = table
    StorageHints.set(.persistence, to: isLogged ? nil : "u", in: &changed.hints)
    let catalog = editor.names.catalog
    for parent in table.foreignKeys.compactMap({ catalog.table($0.parent) }) {
      try checkReference(from: changed, to: parent)
    }
    // A foreign key to a partitioned table refers to each partition.
    for (child, _) in ([table] + catalog.stored.ancestors(of: table)).flatMap(catalog.references(to:)) {
      try checkReference(from: catalog.stored.logicalTable(of: child), to: changed)
    }
    // As in PostgreSQL 15, an ordinary partitioned table keeps the persistence with which it was created.
    guard !table.isPartitioned || editor.createsUnloggedTable || catalog.stored.hasOnlyGeneratedPartitions(table) else {
      return
    }
    table = changed
    for sequence in catalog.sequences(ownedBy: table.oid) { try setLogged(isLogged, ofSequence: sequence.oid) }
  }

  private func setLogged(_ isLogged: Bool, ofSequence oid: OID) throws {
    try editor.lock([.object(oid)])
    guard case .sequence(var sequence)? = editor.names.catalog.relation(oid) else { throw SQLError.droppedConcurrently }
    sequence.isUnlogged = isLogged ? nil : true
    try editor.save(.sequence(sequence))
  }
}

extension [Syntax.StorageParameter] {
  /// The parameters of a table that have no effect.
  fileprivate var hints: [Syntax.StorageParameter] { filter { !TableOptions.include($0) } }
}
