import FSSQLSyntax
import FSSQLTypes

/// The definition of an index. Copying it retains one reference.
package struct IndexDescriptor: Codable, Sendable {
  package struct Column: Codable, Sendable {
    /// 0 for an expression.
    package var id: UInt16
    package var isDescending = false
    package var nullsFirst = false
    package var expression: StoredExpression?
    /// The name of an operator class other than the default one. Only those of extensions change the entries.
    package var operatorClass: String?
    /// The collation that was named for the key.
    package var collation: Collation?
    /// Boxed, so that a column without one stays cheap to copy.
    private var collators: [CollatorIdentity]?
    /// Set if the entries have collation keys in place of the values.
    package var collator: CollatorIdentity? {
      get { collators?.first }
      set { collators = newValue.map { [$0] } }
    }
    /// The extension that provides the operator class.
    package var extensionOID: OID?
    /// True if the terms of a `tsvector` start with their lexemes, so that a prefix can be found.
    package var hasOrderedTerms: Bool?

    package init(
      id: UInt16, isDescending: Bool = false, nullsFirst: Bool = false, expression: StoredExpression? = nil,
      operatorClass: String? = nil, collation: Collation? = nil
    ) {
      self.id = id
      self.isDescending = isDescending
      self.nullsFirst = nullsFirst
      self.expression = expression
      self.operatorClass = operatorClass
      self.collation = collation
    }
  }

  /// A format of entries that is newer than that of release 1.2 (Docs/Internals/Formats-sql.md).
  package enum EntryFormat: String, Codable, Sendable {
    /// The value of an entry has only what its key cannot give back. It needs cluster version 4.
    case compact
  }

  private struct Fields: Codable {
    var oid: OID
    var name: String
    var columns: [Column]
    var isUnique: Bool
    var nullsAreDistinct: Bool
    var method: IndexMethod
    var included: [UInt16]
    var predicate: StoredExpression?
    var constraint: OID?
    var storage: String?
    var isValid: Bool
    var comment: String?
    var constraintComment: String?
    var hints: StorageHints?
    var conflicts: ConflictRule?
    var inheritedFrom: OID?
    var expressionCollators: [CollatorIdentity]?
    var isNewerThanSnapshot: Bool?
    var wasAddedForExpiry: Bool?
    var entryFormat: EntryFormat?
  }

  private var fields: CopyOnWrite<Fields>

  /// Takes the storage of a rebuilt copy, together with all fields that record how its entries were computed.
  package mutating func takeEntries(of copy: IndexDescriptor) {
    storage = copy.storage
    entryFormat = copy.entryFormat
    columns = copy.columns
    predicate = copy.predicate
    expressionCollators = copy.expressionCollators
  }

  package var oid: OID {
    get { fields.value.oid }
    set { fields.value.oid = newValue }
  }
  package var name: String {
    get { fields.value.name }
    set { fields.value.name = newValue }
  }
  package var columns: [Column] {
    get { fields.value.columns }
    set { fields.value.columns = newValue }
  }
  /// Whether the keys of the entries enforce uniqueness. False for a deferrable key.
  package var isUnique: Bool {
    get { fields.value.isUnique }
    set { fields.value.isUnique = newValue }
  }
  package var nullsAreDistinct: Bool {
    get { fields.value.nullsAreDistinct }
    set { fields.value.nullsAreDistinct = newValue }
  }
  package var method: IndexMethod {
    get { fields.value.method }
    set { fields.value.method = newValue }
  }
  /// The ids of the columns of INCLUDE.
  package var included: [UInt16] {
    get { fields.value.included }
    set { fields.value.included = newValue }
  }
  /// The condition of a partial index.
  package var predicate: StoredExpression? {
    get { fields.value.predicate }
    set { fields.value.predicate = newValue }
  }
  /// The collators that the key expressions and the condition apply. Nil if there are none.
  package var expressionCollators: [CollatorIdentity]? {
    get { fields.value.expressionCollators }
    set { fields.value.expressionCollators = newValue }
  }
  /// The OID of the PRIMARY KEY, UNIQUE or EXCLUDE constraint that the index implements.
  package var constraint: OID? {
    get { fields.value.constraint }
    set { fields.value.constraint = newValue }
  }
  /// The name of the stored table with the entries. Nil for a primary key, whose entries are the rows.
  package var storage: String? {
    get { fields.value.storage }
    set { fields.value.storage = newValue }
  }
  /// The format of the entries in `storage`. Nil for that of release 1.2, for a primary key, and for an approximate index.
  package var entryFormat: EntryFormat? {
    get { fields.value.entryFormat }
    set { fields.value.entryFormat = newValue }
  }
  /// The format that new storage gets from cluster version 4 on. A rebuild converts the index if this is not `entryFormat`.
  package var newestEntryFormat: EntryFormat? { storage == nil || method.isApproximate ? nil : .compact }
  /// False during a concurrent build. Writers maintain the index, but readers do not use it.
  package var isValid: Bool {
    get { fields.value.isValid }
    set { fields.value.isValid = newValue }
  }
  /// True if the entries are incomplete at the transaction's snapshot, so that no scan may use them (`DefinitionAdoption`). It is
  /// never stored.
  package var isNewerThanSnapshot: Bool {
    get { fields.value.isNewerThanSnapshot == true }
    set { fields.value.isNewerThanSnapshot = newValue ? true : nil }
  }
  /// True if FileStore has created the index by itself, in order to find expired rows.
  package var wasAddedAutomatically: Bool {
    get { fields.value.wasAddedForExpiry == true }
    set { fields.value.wasAddedForExpiry = newValue ? true : nil }
  }
  /// Whether the index is dropped when FileStore no longer needs it, or when a user's index takes its name.
  package var isAutomatic: Bool { wasAddedAutomatically && inheritedFrom == nil }
  /// For an index of a partition: the parent's index to which it is attached.
  package var inheritedFrom: OID? {
    get { fields.value.inheritedFrom }
    set { fields.value.inheritedFrom = newValue }
  }
  /// Set for the index of an exclusion constraint or of a deferrable key.
  package var conflicts: ConflictRule? {
    get { fields.value.conflicts }
    set { fields.value.conflicts = newValue }
  }
  package var hints: StorageHints? {
    get { fields.value.hints }
    set { fields.value.hints = newValue }
  }
  package var comment: String? {
    get { fields.value.comment }
    set { fields.value.comment = newValue }
  }
  package var constraintComment: String? {
    get { fields.value.constraintComment }
    set { fields.value.constraintComment = newValue }
  }

  package init(
    oid: OID, name: String, columns: [Column], isUnique: Bool, nullsAreDistinct: Bool = true,
    method: IndexMethod = .btree, included: [UInt16] = [], predicate: StoredExpression? = nil, constraint: OID? = nil,
    storage: String? = nil, isValid: Bool = true, comment: String? = nil, constraintComment: String? = nil
  ) {
    fields = CopyOnWrite(
      Fields(
        oid: oid, name: name, columns: columns, isUnique: isUnique, nullsAreDistinct: nullsAreDistinct, method: method,
        included: included, predicate: predicate, constraint: constraint, storage: storage, isValid: isValid,
        comment: comment, constraintComment: constraintComment))
  }

  package init(from decoder: any Decoder) throws { fields = CopyOnWrite(try Fields(from: decoder)) }
  package func encode(to encoder: any Encoder) throws { try fields.value.encode(to: encoder) }

  package var expressions: [StoredExpression] { columns.compactMap(\.expression) + (predicate.map { [$0] } ?? []) }
  /// The extensions of the operator classes, and the named collations.
  package var extensionOIDs: [OID] {
    columns.compactMap { $0.extensionOID } + columns.compactMap { $0.collation?.dependency }
  }
  package var usedObjects: [OID] { expressions.flatMap { $0.objects } + extensionOIDs }
  package var usedColumns: [UInt16] { columns.map(\.id).filter { $0 != 0 } + included + expressions.flatMap(\.columns) }
}

extension IndexDescriptor {
  package var isExclusion: Bool { conflicts?.kind == .exclusion }
  package var isDeferrable: Bool { conflicts?.isDeferrable == true }
  /// These describe the index as clients see it, and so include deferrable keys.
  package var isDeclaredUnique: Bool { isUnique || isDeferrable && !isExclusion }
  package var isDeclaredPrimary: Bool {
    conflicts.map { $0.kind == .primaryKey && constraint != nil } ?? (storage == nil)
  }
  var hasOperatorForEachColumn: Bool { conflicts.map { $0.operators.count == columns.count } ?? true }
  /// The last part of a generated name.
  package var nameLabel: String {
    isDeclaredPrimary ? "pkey" : constraint == nil ? "idx" : isExclusion ? "excl" : "key"
  }

  /// An ordered index contains the values of its own columns and of the primary key.
  package func coveredPositions(in table: TableDescriptor) -> [Int] {
    guard method == .btree else { return [] }
    let ids = (columns + (table.primaryKey?.columns ?? [])).map(\.id) + included
    return table.columns.indices.filter { ids.contains(table.columns[$0].id) }
  }
}
