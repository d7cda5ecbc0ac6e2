import FSSQLCatalog
import FSSQLExecutor
import FSSQLPlanner
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// Checks the clauses PARTITION BY, FOR VALUES and PARTITION OF, and converts them to descriptors.
struct PartitionClauses {
  private let editor: SchemaEditor

  private static let keyColumnsMax = 32

  init(_ editor: SchemaEditor) { self.editor = editor }

  // MARK: - PARTITION BY

  func key(_ strategy: PartitionStrategy, _ columns: [Syntax.IndexColumn], of table: TableDescriptor) throws
    -> PartitionKey
  {
    guard columns.count <= Self.keyColumnsMax else {
      throw SQLError(.tooManyColumns, "cannot partition using more than \(Self.keyColumnsMax) columns")
    }
    guard strategy != .list || columns.count == 1 else {
      throw SQLError(.invalidObjectDefinition, "cannot use \"list\" partition strategy with more than one column")
    }
    let method: IndexMethod = strategy == .hash ? .hash : .btree
    let key = PartitionKey(
      strategy: strategy, columns: try columns.map { try keyColumn($0, of: table, method, isRange: strategy == .range) }
    )
    guard key.usedColumns.allSatisfy({ table.column($0).generation == nil }) else {
      throw SQLError(.invalidObjectDefinition, "cannot use generated column in partition key")
    }
    try editor.depend(on: key.asIndex.usedObjects)
    // A stored expression must be readable again.
    let binder = Binder(editor.statement, names: editor.names)
    _ = try binder.rule(for: key.asIndex, of: table, columns: binder.scope(for: table).columns)
    return key
  }

  private func keyColumn(_ syntax: Syntax.IndexColumn, of table: TableDescriptor, _ method: IndexMethod, isRange: Bool)
    throws
    -> PartitionKey.Column
  {
    if case .column(let parts) = syntax.value.kind, let name = parts.last, SystemColumnNames.all.contains(name) {
      throw SQLError(.invalidObjectDefinition, "cannot use system column \"\(name)\" in partition key")
    }
    let binder = Binder(editor.statement, names: editor.names)
    let (scope, ids) = binder.scope(for: table)
    var value = try binder.bind(syntax.value, in: scope, clause: .index)
    let named: Collation? = try syntax.collation.map { try editor.names.collation($0) }
    if named != nil { try Collation.check(appliesTo: value.type) }
    let collation: Collation? = named ?? CollationDerivation(of: [value], columns: binder.columns).collation
    value.collation = nil
    try Self.check(value, of: table, method)
    if let name = syntax.operatorClass {
      let chosen = try OperatorClass.named(name, method)
      guard chosen.oid == OperatorClass.standard(for: value.type, method)?.oid else {
        throw SQLError.unsupported("a partition key with an operator class other than the default one")
      }
    }
    let id: UInt16? = value.column.flatMap { ids.firstIndex(of: $0) }.map { table.columns[$0].id }
    var column = PartitionKey.Column(
      id: id ?? 0, expression: id == nil ? try binder.stored(value) : nil, type: value.type, modifier: value.modifier,
      collation: collation == .default ? nil : collation)
    // Lists and hashes only test for equality.
    let collator = try CollationBinder(binder).collator(collation, for: value.type)
    if isRange || collator?.isDeterministic == false { column.collator = collator?.identity }
    return column
  }

  private static func check(_ value: Expression, of table: TableDescriptor, _ method: IndexMethod) throws {
    let type = value.type
    try value.forEach { node in
      guard node.operation == .wholeRow || node.type.contains(typeOf: table.oid) else { return }
      throw SQLError.unsupported("the whole row in a partition key")
    }
    guard type.isStorable else {
      throw SQLError(.invalidTableDefinition, "a partition key cannot have the pseudo-type \(type.displayName)")
    }
    guard value.isAllowedInKey else {
      throw SQLError(.invalidObjectDefinition, "functions in partition key expression must be marked IMMUTABLE")
    }
    guard !value.freeColumns.isEmpty else {
      throw SQLError(.invalidObjectDefinition, "cannot use constant expression as partition key")
    }
    guard type.isComparable, method != .hash || !type.isOnlyOrdered else {
      throw OperatorClass.missingDefault(for: type, method)
    }
    guard method != .hash || PortableHash.supports(type) else {
      throw SQLError.unsupported("hash partitioning by type \(type.displayName)")
    }
  }

  // MARK: - FOR VALUES

  /// Returns the link for a new partition of a locked table. Throws 42P16 if the bound does not fit the key, and 42P17 if it
  /// conflicts with another partition.
  func link(_ syntax: Syntax.PartitionValues, of name: String, to parent: OID) throws -> PartitionLink {
    let map = try editor.names.catalog.stored.partitionMap(of: parent)
    let bound = try self.bound(syntax, for: map.key)
    guard !map.isEmpty(bound) else {
      throw SQLError(.invalidObjectDefinition, "empty range bound specified for partition \"\(name)\"")
    }
    if case .hash(let modulus, _) = bound, !map.moduli.allSatisfy({ max($0, modulus).isMultiple(of: min($0, modulus)) })
    {
      throw SQLError(
        .invalidObjectDefinition, "every hash partition modulus must be a factor of the next larger modulus")
    }
    if let position = map.position(overlapping: bound) {
      let other = editor.names.catalog.table(map.partitions[position].oid)?.name ?? ""
      let conflict = bound == .default ? "conflicts with existing default" : "would overlap"
      throw SQLError(.invalidObjectDefinition, "partition \"\(name)\" \(conflict) partition \"\(other)\"")
    }
    return PartitionLink(parent: parent, bound: try map.key.encode(bound))
  }

  private func bound(_ syntax: Syntax.PartitionValues, for key: PartitionKey) throws -> PartitionBound<Datum> {
    switch (syntax, key.strategy) {
    case (.default, .hash):
      throw SQLError(.invalidTableDefinition, "a hash-partitioned table may not have a default partition")
    case (.default, _): return .default
    case (.list(let list), .list):
      var seen: Set<Datum?> = []
      let values: [Datum?] = try list.map { try value($0, for: key.columns[0]) }
      return .list(values: values.filter { seen.insert($0).inserted })
    case (.range(let from, let to), .range):
      guard from.count == key.columns.count, to.count == key.columns.count else {
        throw SQLError(.invalidTableDefinition, "FROM and TO must specify exactly one value per partitioning column")
      }
      return try .range(from: limits(from, for: key), to: limits(to, for: key))
    case (.hash(let modulus, let remainder), .hash):
      guard 0 <= remainder, remainder < modulus else {
        throw SQLError(.invalidTableDefinition, "remainder for hash partition must be less than modulus")
      }
      return .hash(modulus: modulus, remainder: remainder)
    default:
      throw SQLError(.invalidTableDefinition, "invalid bound specification for a \(key.strategy.rawValue) partition")
    }
  }

  private func limits(_ list: [Syntax.Expression], for key: PartitionKey) throws -> [PartitionLimit<Datum>] {
    var limits: [PartitionLimit<Datum>] = []
    for (syntax, column) in zip(list, key.columns) {
      if case .column(let parts) = syntax.kind, parts == ["minvalue"] || parts == ["maxvalue"] {
        limits.append(parts[0] == "minvalue" ? .minimum : .maximum)
      } else if let value = try value(syntax, for: column) {
        limits.append(.finite(value: value))
      } else {
        throw SQLError(.invalidObjectDefinition, "cannot specify NULL in range bound")
      }
    }
    for (limit, next) in zip(limits, limits.dropFirst()) {
      if case .finite = limit { continue }
      let word = limit == .minimum ? "MINVALUE" : "MAXVALUE"
      guard limit == next else {
        throw SQLError(.datatypeMismatch, "every bound following \(word) must also be \(word)")
      }
    }
    return limits
  }

  /// Evaluates an expression once, and converts it as an assignment to the column does. Returns nil for null.
  func value(_ syntax: Syntax.Expression, for column: PartitionKey.Column) throws -> Datum? {
    let binder = Binder(editor.statement, names: editor.names)
    let given = try binder.bind(syntax, in: Scope(), clause: .defaultValue)
    guard let converted = try binder.coerce(given, to: column.type, modifier: column.modifier, in: .assignment) else {
      throw SQLError(
        .datatypeMismatch, "specified value cannot be cast to type \(column.type.displayName)", at: syntax.location)
    }
    let value = try Evaluator(ExecutionContext(editor.statement, parameters: [])).value(of: converted)
    return value.isNull ? nil : value
  }

  // MARK: - PARTITION OF

  /// Returns the columns of a new partition without their generation expressions. `options` can add NOT NULL and replace defaults.
  func columns(inheritedFrom parent: TableDescriptor, options: [Syntax.Column]) throws -> [ColumnDescriptor] {
    var columns: [ColumnDescriptor] = []
    for column in parent.columns { columns.append(column.inherited(id: UInt16(columns.count + 1))) }
    var seen: Set<Int> = []
    for option in options {
      guard option.identity == nil, option.generation == nil else {
        throw SQLError.unsupported("an identity or a generation expression for a column of a partition")
      }
      let position = try parent.position(of: option.name)
      guard seen.insert(position).inserted else {
        throw SQLError(.duplicateColumn, "column \"\(option.name.name)\" specified more than once")
      }
      if option.isNotNull == true { columns[position].isNotNull = true }
      guard let value = option.defaultValue else { continue }
      guard parent.columns[position].generation == nil else {
        throw SQLError(.invalidColumnDefinition, "column \"\(option.name.name)\" is a generated column")
      }
      try ColumnEditor(editor).setDefault(value, of: &columns[position])
    }
    return columns
  }
}

extension ColumnDescriptor {
  /// Returns the column for a partition. An identity applies only to rows that are inserted through its own table.
  func inherited(id: UInt16) -> ColumnDescriptor {
    var column = ColumnDescriptor(
      id: id, name: name, type: type, modifier: modifier, isNotNull: isNotNull,
      defaultValue: identity == nil ? defaultValue : nil, collation: collation)
    StorageHints.set(.storage, to: hints?[.storage], in: &column.hints)
    StorageHints.set(.compression, to: hints?[.compression], in: &column.hints)
    return column
  }
}
