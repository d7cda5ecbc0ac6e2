import FSSQLSyntax
import FSSQLTypes
import FSSchema

/// The definition of a table. Copying it retains one reference.
package struct TableDescriptor: Codable, Sendable {
  private struct Fields: Codable {
    var oid: OID
    var schema: OID
    var name: String
    var owner: String
    var columns: [ColumnDescriptor]
    var lastColumn: UInt16
    var storage: String
    var primaryKey: IndexDescriptor?
    var indexes: [IndexDescriptor]
    var checks: [CheckDescriptor]
    var foreignKeys: [ForeignKeyDescriptor]
    var referencedBy: [OID]
    var comment: String?
    var revision: UInt32
    var conversion: ConversionDescriptor?
    var triggerList: [TriggerDescriptor]? = nil
    var disabledForeignKeys: [OID]? = nil
    var rowSecurity: RowSecurity? = nil
    var publications: [Publication.TableMembership]? = nil
    var partitionKey: PartitionKey? = nil
    var partitionOf: PartitionLink? = nil
    var parents: [OID]? = nil
    var children: [OID]? = nil
    var typedStorage: StoredDescription? = nil
    var lastCopy: CopiedStorage? = nil
    var sharding: Sharding? = nil
    var hints: StorageHints?
    var materialized: MaterializedQuery?
    var ofType: OID?
    var expiryColumn: UInt16?
    var isExpiryRevoked: Bool?
    var expiryOptions: ExpiryOptions?
    var temporaryGrants: AccessList?
    var rewrite: PendingRewrite?
    var isGeneratedPartition: Bool?
    var formerStorage: [FormerStorage]?

    private enum CodingKeys: CodingKey {
      case partitionKey, partitionOf, parents, children, publications, typedStorage, sharding, lastCopy
      case temporaryGrants, expiryColumn, isExpiryRevoked, expiryOptions, rewrite, isGeneratedPartition
      case triggerList, materialized, ofType, disabledForeignKeys, rowSecurity, formerStorage
      case oid, schema, name, owner, columns, lastColumn, storage, primaryKey, indexes, checks, foreignKeys,
        referencedBy,
        comment, revision, conversion, hints
    }
  }

  private var fields: CopyOnWrite<Fields>

  /// Whether both stem from one value, and neither has been changed since. Equal descriptors need not be copies.
  package func isCopy(of other: TableDescriptor) -> Bool { fields.sharesStorage(with: other.fields) }

  package var oid: OID {
    get { fields.value.oid }
    set { fields.value.oid = newValue }
  }
  package var schema: OID {
    get { fields.value.schema }
    set { fields.value.schema = newValue }
  }
  package var name: String {
    get { fields.value.name }
    set { fields.value.name = newValue }
  }
  package var owner: String {
    get { fields.value.owner }
    set { fields.value.owner = newValue }
  }
  package var columns: [ColumnDescriptor] {
    get { fields.value.columns }
    set { fields.value.columns = newValue }
  }
  /// The highest id that a column has ever had.
  package var lastColumn: UInt16 {
    get { fields.value.lastColumn }
    set { fields.value.lastColumn = newValue }
  }
  /// The name of the stored table with the rows.
  package var storage: String {
    get { fields.value.storage }
    set { fields.value.storage = newValue }
  }
  package var primaryKey: IndexDescriptor? {
    get { fields.value.primaryKey }
    set { fields.value.primaryKey = newValue }
  }
  /// The secondary indexes.
  package var indexes: [IndexDescriptor] {
    get { fields.value.indexes }
    set { fields.value.indexes = newValue }
  }
  /// Sorted by name, which is the order in which they are checked.
  package var checks: [CheckDescriptor] {
    get { fields.value.checks }
    set { fields.value.checks = newValue }
  }
  package var foreignKeys: [ForeignKeyDescriptor] {
    get { fields.value.foreignKeys }
    set { fields.value.foreignKeys = newValue }
  }
  /// Sorted by name, which is the order in which they fire.
  package var triggers: [TriggerDescriptor] {
    get { fields.value.triggerList ?? [] }
    set { fields.value.triggerList = newValue.isEmpty ? nil : newValue }
  }
  /// The foreign keys, from or to this table, that ignore its changes after DISABLE TRIGGER ALL.
  package var disabledForeignKeys: [OID]? {
    get { fields.value.disabledForeignKeys }
    set { fields.value.disabledForeignKeys = newValue }
  }
  /// Set for a partitioned table. Its stored table and those of its indexes stay empty.
  package var partitionKey: PartitionKey? {
    get { fields.value.partitionKey }
    set { fields.value.partitionKey = newValue }
  }
  package var isPartitioned: Bool { fields.value.partitionKey.isSet }
  /// Set for a partition, which can itself be partitioned.
  package var partitionOf: PartitionLink? {
    get { fields.value.partitionOf }
    set { fields.value.partitionOf = newValue }
  }
  /// The tables from which this one inherits, in the order in which they were added. A partition has none.
  package var parents: [OID] {
    get { fields.value.parents ?? [] }
    set { fields.value.parents = newValue.isEmpty ? nil : newValue }
  }
  /// The tables that have this one among their `parents`, in ascending order.
  package var children: [OID] {
    get { fields.value.children ?? [] }
    set { fields.value.children = newValue.isEmpty ? nil : newValue }
  }
  package var hasChildren: Bool { fields.value.children.isSet }
  package var usesInheritance: Bool { hasChildren || fields.value.parents.isSet }
  package var rowSecurity: RowSecurity {
    get { fields.value.rowSecurity ?? RowSecurity() }
    set { fields.value.rowSecurity = newValue.isUnused ? nil : newValue }
  }
  /// The publications that name this table.
  package var publications: [Publication.TableMembership] {
    get { fields.value.publications ?? [] }
    set { fields.value.publications = newValue.isEmpty ? nil : newValue }
  }
  /// The tables that have a foreign key to this one, other than an inherited key.
  package var referencedBy: [OID] {
    get { fields.value.referencedBy }
    set { fields.value.referencedBy = newValue }
  }
  /// See `Securable.temporaryGrants`.
  package var temporaryGrants: AccessList? {
    get { fields.value.temporaryGrants }
    set { fields.value.temporaryGrants = newValue }
  }
  package var hints: StorageHints? {
    get { fields.value.hints }
    set { fields.value.hints = newValue }
  }
  /// The composite type whose attributes are the columns of a typed table.
  package var ofType: OID? {
    get { fields.value.ofType }
    set { fields.value.ofType = newValue }
  }
  /// The id of the column with the time at which a row expires. A partition also obeys those of the tables above it.
  package var expiryColumn: UInt16? {
    get { fields.value.expiryColumn }
    set { fields.value.expiryColumn = newValue }
  }
  package var expiryOptions: ExpiryOptions {
    get { fields.value.expiryOptions ?? ExpiryOptions() }
    set { fields.value.expiryOptions = newValue == ExpiryOptions() ? nil : newValue }
  }
  /// Whether the table has lost its `expiryColumn` through a change of owners, and nobody has set or reset that since. It is
  /// recorded from cluster version 4.
  package var isExpiryRevoked: Bool {
    get { fields.value.isExpiryRevoked == true }
    set { fields.value.isExpiryRevoked = newValue ? true : nil }
  }
  /// Set while the table takes part in an online rewrite. It is recorded from cluster version 4.
  package var rewrite: PendingRewrite? {
    get { fields.value.rewrite }
    set { fields.value.rewrite = newValue }
  }
  /// See `PendingRewrite.gate`. Every writer reads it, so it copies nothing for an unmarked table.
  package var rewriteGate: OID? { fields.value.rewrite.isSet ? fields.value.rewrite?.gate : nil }
  /// Whether this is a partition that the distribution of a table has created. Its root then stands for it towards users. It is
  /// recorded from cluster version 4.
  package var isGeneratedPartition: Bool {
    get { fields.value.isGeneratedPartition == true }
    set { fields.value.isGeneratedPartition = newValue ? true : nil }
  }
  /// The stored tables that online rewrites have replaced in this table or below it, and that may still have idempotency records. A
  /// partition has none. It is recorded from cluster version 4.
  package var formerStorage: [FormerStorage] {
    get { fields.value.formerStorage ?? [] }
    set { fields.value.formerStorage = newValue.isEmpty ? nil : newValue }
  }
  /// Set for a materialized view.
  package var materialized: MaterializedQuery? {
    get { fields.value.materialized }
    set { fields.value.materialized = newValue }
  }
  package var comment: String? {
    get { fields.value.comment }
    set { fields.value.comment = newValue }
  }
  /// Increases when writers must notice a change elsewhere: a new foreign key to the table, or a change of a column's type.
  package var revision: UInt32 {
    get { fields.value.revision }
    set { fields.value.revision = newValue }
  }
  /// The last storage that an online rewrite has given the table, which may have been replaced since. It is recorded from cluster
  /// version 4.
  package var lastCopy: CopiedStorage? {
    get { fields.value.lastCopy }
    set { fields.value.lastCopy = newValue }
  }
  /// Set for a table whose named storage has been replaced.
  package var conversion: ConversionDescriptor? {
    get { fields.value.conversion }
    set { fields.value.conversion = newValue }
  }
  /// The columns and options of `storage` if it has the typed format (Docs/Decisions/0173). Unless the table `isImplicit`, the id is
  /// meaningless, because it differs between clusters.
  package var typedStorage: Table? {
    get { fields.value.typedStorage?.table }
    set { fields.value.typedStorage = newValue.map { StoredDescription(table: $0) } }
  }
  /// Whether the rows are in typed storage with a user's name, which the node can serve by itself. A restore can also put typed rows
  /// in a stored table with a `StorageName`. That table differs from SQL's other storage only in its format.
  package var hasNamedStorage: Bool { fields.value.typedStorage.isSet && !StorageName.isStored(storage) }
  /// The stored table with the rows, followed by those of the secondary indexes.
  package var storageNames: [String] { [storage] + indexes.compactMap { $0.storage } }
  /// Where the rows and the indexes are placed (Docs/Decisions/0175). A partitioned table only passes it on to its partitions.
  /// After a change, the table needs new storage.
  package var sharding: Sharding {
    get { typedStorage.map { Sharding($0.description) } ?? fields.value.sharding ?? Sharding() }
    set {
      precondition(typedStorage == nil, "the options of typed storage never change")
      fields.value.sharding = newValue.isDefault ? nil : newValue
    }
  }
  /// Changes the one option that needs no new storage. The caller also changes the database's `ReplicaChoices`.
  package mutating func setReplicas(_ count: UInt32?) {
    guard var description = typedStorage?.description else { return sharding.replicas = count }
    description.ownReplicas = count
    typedStorage = Table(description)
  }
  /// The storage of a partitioned table stays empty, and so needs no shards of its own.
  package var shardingOfStorage: Sharding { isPartitioned ? Sharding() : sharding }
  /// False if the table was created in its database's group, or has typed storage.
  package var hasOwnSharding: Bool { fields.value.sharding.isSet }
  /// Whether rows are ordered only within each value of the first key column.
  package var isHashed: Bool { fields.value.sharding?.isHashed ?? typedStorage?.description.isHashed ?? false }
  /// Whether the descriptor was derived from typed storage that has not been registered yet, and so has no entry in the catalog.
  package var isImplicit: Bool { oid >= Self.firstImplicitOID }

  package init(
    oid: OID, schema: OID, name: String, owner: String, columns: [ColumnDescriptor], lastColumn: UInt16,
    storage: String, primaryKey: IndexDescriptor? = nil, indexes: [IndexDescriptor] = [],
    checks: [CheckDescriptor] = [], foreignKeys: [ForeignKeyDescriptor] = [], referencedBy: [OID] = [],
    comment: String? = nil, revision: UInt32 = 0, conversion: ConversionDescriptor? = nil
  ) {
    fields = CopyOnWrite(
      Fields(
        oid: oid, schema: schema, name: name, owner: owner, columns: columns, lastColumn: lastColumn, storage: storage,
        primaryKey: primaryKey, indexes: indexes, checks: checks, foreignKeys: foreignKeys, referencedBy: referencedBy,
        comment: comment, revision: revision, conversion: conversion))
  }

  package init(from decoder: any Decoder) throws { fields = CopyOnWrite(try Fields(from: decoder)) }
  package func encode(to encoder: any Encoder) throws { try fields.value.encode(to: encoder) }

  package var allIndexes: [IndexDescriptor] { (primaryKey.map { [$0] } ?? []) + indexes }
  /// A deferrable primary key is one of the secondary indexes.
  package var declaredPrimaryKey: IndexDescriptor? { primaryKey ?? indexes.first { $0.isDeclaredPrimary } }
  package var constraintNames: [String] {
    let names = allIndexes.filter { $0.constraint != nil }.map(\.name) + checks.map(\.name) + foreignKeys.map(\.name)
    return names + triggers.compactMap { $0.constraint?.name }
  }
  var constraintOIDs: [OID] {
    let oids: [OID] = allIndexes.compactMap(\.constraint) + checks.map(\.oid) + foreignKeys.map(\.oid)
    return oids + triggers.compactMap { $0.constraint?.oid }
  }
  package var storedExpressions: [StoredExpression] {
    var values: [StoredExpression] = columns.compactMap { $0.defaultValue ?? $0.generation }
    values += partitionKey?.expressions ?? []
    return values + checks.map(\.expression) + indexes.flatMap(\.expressions)
  }

  package func position(ofColumn id: UInt16) -> Int {
    guard let position = columns.firstIndex(where: { $0.id == id }) else {
      preconditionFailure("an index or a constraint has columns of its table")
    }
    return position
  }

  package var generatedPositions: [Int] { columns.indices.filter { columns[$0].generation != nil } }

  package func column(_ id: UInt16) -> ColumnDescriptor { columns[position(ofColumn: id)] }

  /// Throws 42703 if there is no such column.
  package func position(of name: Syntax.Name) throws -> Int {
    guard let position = columns.firstIndex(where: { $0.name === name.name }) else {
      throw SQLError(
        .undefinedColumn, "column \"\(name.name)\" of relation \"\(self.name)\" does not exist", at: name.location)
    }
    return position
  }

  /// Returns the unique index through which a foreign key can refer to these columns.
  package func referenceableIndex(on columns: [UInt16]) -> IndexDescriptor? {
    allIndexes.first {
      $0.isUnique && $0.isValid && $0.expressions.isEmpty && $0.columns.map(\.id).sorted() == columns.sorted()
    }
  }

  /// Changes the secondary index or the primary key with this OID.
  package mutating func updateIndex(_ oid: OID, _ change: (inout IndexDescriptor) throws -> Void) rethrows {
    if let position = indexes.firstIndex(where: { $0.oid == oid }) {
      try change(&indexes[position])
    } else if var key = primaryKey, key.oid == oid {
      try change(&key)
      primaryKey = key
    }
  }

  /// Whether the storage's format can hold the columns and the primary key. Otherwise the table has to be rewritten.
  package var fitsStorage: Bool {
    guard let description = typedStorage?.description else { return true }
    return primaryKey?.columns.map(\.id) == description.primaryKey
      && columns.elementsEqual(description.columns) { own, stored in
        own.id == stored.id && own.type == SQLType(stored.type) && !own.type.isDomain && own.modifier < 0
          && own.collation == nil && (own.isNotNull || stored.nullable)
      }
  }

  /// Whether a decoded descriptor has the properties on which the executor relies.
  var isConsistent: Bool {
    let ids = columns.map(\.id)
    for key in foreignKeys where key.options.assignedOnDelete?.allSatisfy({ key.columns.indices.contains($0) }) == false
    { return false }
    if let key = partitionKey, key.columns.isEmpty || !key.usedColumns.allSatisfy(ids.contains) { return false }
    if let expiryColumn, !ids.contains(expiryColumn) { return false }
    guard expiryOptions.isValid else { return false }
    if let target = rewrite?.target, !target.isConsistent(with: self) { return false }
    guard publications.allSatisfy({ $0.usedColumns.allSatisfy(ids.contains) }) else { return false }
    guard triggers.allSatisfy({ $0.usedColumns.allSatisfy(ids.contains) }) else { return false }
    return zip([0] + ids, ids).allSatisfy(<) && ids.last ?? 0 <= lastColumn && columns.allSatisfy(\.type.isStorable)
      && allIndexes.allSatisfy { index in
        !index.columns.isEmpty && index.usedColumns.allSatisfy(ids.contains)
          && index.hasOperatorForEachColumn
          && index.columns.allSatisfy { ($0.id == 0) == ($0.expression != nil) }
      }
      && primaryKey?.isUnique != false && primaryKey?.expressions.isEmpty != false
      && indexes.allSatisfy { $0.storage != nil }
      && foreignKeys.allSatisfy { $0.columns.count == $0.parentColumns.count && $0.columns.allSatisfy(ids.contains) }
  }

  /// Returns the descriptor with the current definitions of its types, also in the descriptors that its mark holds.
  package func resolvingTypes(_ find: (OID) -> UserType?) -> TableDescriptor {
    var table = self
    table.columns = columns.map { $0.resolvingType(find) }
    table.partitionKey = partitionKey?.mappingTypes { $0.resolved(find) }
    table.rewrite = rewrite?.resolvingTypes(find)
    return table
  }
}

extension Optional {
  /// Unlike `!= nil`, it does not copy a large value in order to compare it.
  @inline(__always) fileprivate var isSet: Bool { if case .some = self { true } else { false } }
}

extension TableDescriptor {
  /// Implicit tables get three OIDs each, from this one on: for the table, its primary key's index, and the constraint.
  package static let firstImplicitOID: OID = 0x7000_0000

  package static func oid(ofImplicit table: Table) -> OID { firstImplicitOID &+ 3 &* table.id.rawValue }

  package init(implicit table: Table, _ context: any TypeContext) {
    let description = table.description
    let oid = Self.oid(ofImplicit: table)
    let columns = description.columns.map { column in
      let type = SQLType(column.type)
      let value = Datum(column.defaultValue)
      let text = value.isNull ? nil : try? TextFormat.format(value, as: type, StandardStyleContext(context))
      return ColumnDescriptor(
        id: column.id, name: column.name, type: type, isNotNull: !column.nullable,
        defaultValue: text.map {
          StoredExpression(text: "\(Quoting.standardLiteral(String(utf8: $0)))::\(type.displayName)")
        })
    }
    let key = IndexDescriptor(
      oid: oid + 1, name: table.name.truncated(toBytes: 58) + "_pkey",
      columns: description.primaryKey.map { .init(id: $0) }, isUnique: true,
      constraint: oid + 2)
    self.init(
      oid: oid, schema: SchemaDescriptor.standard.oid, name: table.name, owner: Role.administratorName,
      columns: columns, lastColumn: columns.last?.id ?? 0,
      storage: table.name, primaryKey: key)
    typedStorage = table
  }
}
