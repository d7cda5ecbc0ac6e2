import FSSQLSyntax
import FSSQLTypes
import FSSchema
import FSTables

// The definitions of objects. They are stored as JSON, so renaming a property changes the format (Docs/Internals/Formats-sql.md). The same
// holds for the `Fields` of the descriptors that have files of their own.

package struct SchemaDescriptor: Codable, Sendable {
  package var oid: OID
  package var name: String
  /// `public` exists without being stored, so its removal is stored instead.
  package var isDropped = false
  package var comment: String?
  package var owner = Role.administratorName

  package init(
    oid: OID, name: String, isDropped: Bool = false, comment: String? = nil, owner: String = Role.administratorName
  ) {
    self.oid = oid
    self.name = name
    self.isDropped = isDropped
    self.comment = comment
    self.owner = owner
  }

  package static let system = SchemaDescriptor(oid: 11, name: "pg_catalog")
  package static let information = SchemaDescriptor(oid: 13_000, name: "information_schema")
  package static let standard = SchemaDescriptor(
    oid: .publicSchema, name: "public", comment: "standard public schema", owner: PredefinedRole.databaseOwner.rawValue)

  package var isBuiltIn: Bool { oid == Self.system.oid || oid == Self.information.oid }
}

/// An expression in the catalog. Its text refers to columns and objects by number, so renaming them does not change it.
package struct StoredExpression: Codable, Sendable {
  package var text: String
  /// The ids of the columns that it uses, and the OIDs of the relations and types.
  package var columns: [UInt16] = []
  package var objects: [OID] = []
  /// The version of regular expressions that an index, a partition key, a generated column or a constraint keeps. Nil stands for
  /// `pcre2`, which is never stored. It is recorded from cluster version 4.
  package var patternVersion: PatternVersion?

  package init(text: String, columns: [UInt16] = [], objects: [OID] = []) {
    self.text = text
    self.columns = columns
    self.objects = objects
  }

  /// Returns the form in which to bind an expression on which no stored data depends, such as a row filter.
  package func following(_ version: PatternVersion) -> StoredExpression {
    var expression = self
    expression.patternVersion = version
    return expression
  }
}

package struct ColumnDescriptor: Codable, Sendable {
  package enum Identity: String, Codable, Sendable { case always, byDefault }

  /// Never reused within the table. Ids ascend with the columns' positions.
  package var id: UInt16
  package var name: String
  package var type: SQLType
  package var modifier: Int32 = -1
  package var isNotNull = false
  package var defaultValue: StoredExpression?
  package var identity: Identity?
  /// The expression of a generated column, which has no default.
  package var generation: StoredExpression?
  /// The encoded value in rows that were written before the column was added. Nil stands for null.
  package var missingValue: [UInt8]?
  /// The `missingValue` that a rewrite has stored in the rows. Feeds need it for the storage from before an online rewrite.
  package var copiedMissingValue: [UInt8]?
  /// Nil for the default collation.
  package var collation: Collation?
  package var hints: StorageHints?
  /// True if the column is dropped once no parent of the table has it, and otherwise nil.
  package var isOnlyInherited: Bool?
  package var comment: String?

  package init(
    id: UInt16, name: String, type: SQLType, modifier: Int32 = -1, isNotNull: Bool = false,
    defaultValue: StoredExpression? = nil, identity: Identity? = nil, missingValue: [UInt8]? = nil,
    collation: Collation? = nil, comment: String? = nil
  ) {
    self.id = id
    self.name = name
    self.type = type
    self.modifier = modifier
    self.isNotNull = isNotNull
    self.defaultValue = defaultValue
    self.identity = identity
    self.missingValue = missingValue
    self.collation = collation
    self.comment = comment
  }

  /// Ends the use of `missingValue`, because a rewrite stores it in the rows. It cannot be remembered if the column's type changes.
  package mutating func retireMissingValue(isRemembered: Bool) {
    copiedMissingValue = isRemembered ? missingValue ?? copiedMissingValue : nil
    missingValue = nil
  }
}

package struct CheckDescriptor: Codable, Sendable {
  package var oid: OID
  package var name: String
  package var expression: StoredExpression
  /// False after NOT VALID: older rows may violate the constraint.
  package var isValidated = true
  /// True after NO INHERIT, and otherwise nil.
  package var isNoInherit: Bool?
  /// See `ColumnDescriptor.isOnlyInherited`.
  package var isOnlyInherited: Bool?
  package var comment: String?

  package init(
    oid: OID, name: String, expression: StoredExpression, isValidated: Bool = true, isNoInherit: Bool? = nil,
    comment: String? = nil
  ) {
    self.oid = oid
    self.name = name
    self.expression = expression
    self.isValidated = isValidated
    self.isNoInherit = isNoInherit
    self.comment = comment
  }
}

package struct ForeignKeyDescriptor: Codable, Sendable {
  package var oid: OID
  package var name: String
  package var columns: [UInt16]
  /// The referenced table, its columns in the order of `columns`, and its unique index on them.
  package var parent: OID
  package var parentColumns: [UInt16]
  package var parentIndex: OID
  package var options: ForeignKeyOptions
  /// For a key of a partition: the partitioned table's key of which it is a copy. A copy only checks the partition's new rows.
  package var inheritedFrom: OID?
  package var isValidated = true
  package var comment: String?

  package init(
    oid: OID, name: String, columns: [UInt16], parent: OID, parentColumns: [UInt16], parentIndex: OID,
    options: ForeignKeyOptions, isValidated: Bool = true, comment: String? = nil
  ) {
    self.oid = oid
    self.name = name
    self.columns = columns
    self.parent = parent
    self.parentColumns = parentColumns
    self.parentIndex = parentIndex
    self.options = options
    self.isValidated = isValidated
    self.comment = comment
  }

  /// The ids of the columns that are listed after ON DELETE SET NULL or SET DEFAULT.
  package var columnsAssignedOnDelete: [UInt16]? { options.assignedOnDelete?.map { columns[$0] } }
}

extension ColumnDescriptor {
  func resolvingType(_ find: (OID) -> UserType?) -> ColumnDescriptor {
    var column = self
    column.type = type.resolved(find)
    return column
  }
}

/// A view keeps the text of its query, and what each name in it referred to when the view was created.
package struct ViewDescriptor: Codable, Sendable {
  package struct Reference: Codable, Sendable {
    package struct Column: Codable, Sendable {
      package var id: UInt16
      package var name: String

      package init(id: UInt16, name: String) {
        self.id = id
        self.name = name
      }
    }

    package enum Use: String, Codable, Sendable {
      /// The table of an INSERT, an UPDATE or a DELETE in the body of a routine.
      case target
      /// A function that is called as `row.name`.
      case attribute
    }

    /// The offset of the name in the text, in bytes. For `(value).function`, that of the value plus 2^32 for each step after it.
    package var location: Int
    package var oid: OID
    /// A relation's columns as they were. Nil for a type, and for a literal that names an object.
    package var columns: [Column]?
    package var hasAlias = false
    /// Set for the name of a type, unless that is an enum type: whether it names the array type.
    package var isArrayType: Bool?
    /// See `SQLType.memberName`.
    package var memberName: String?
    /// The ids of the columns that the query uses.
    package var usedColumns: [UInt16] = []
    /// Nil for an ordinary use of the name.
    package var use: Use?
    /// For a system table: the version whose columns the query has, unless that is 15.
    package var postgresVersion: PostgresVersion?

    package init(location: Int, oid: OID, columns: [Column]? = nil, hasAlias: Bool = false, usedColumns: [UInt16] = [])
    {
      self.location = location
      self.oid = oid
      self.columns = columns
      self.hasAlias = hasAlias
      self.usedColumns = usedColumns
    }
  }

  package var oid: OID
  package var schema: OID
  package var name: String
  package var owner: String
  package var columns: [ColumnDescriptor]
  package var text: String
  package var references: [Reference]
  /// Nil if the view was created before cluster version 3.
  package var resolution: Resolution?
  /// The OIDs of the primary key constraints on which a GROUP BY clause relies.
  package var primaryKeys: [OID] = []
  /// The options of WITH, as they were written.
  package var options: StorageHints?
  /// The extension of which the view is a member.
  package var extensionOID: OID?
  /// See `Securable.temporaryGrants`.
  package var temporaryGrants: AccessList?
  var triggerList: [TriggerDescriptor]?
  package var comment: String?

  package init(
    oid: OID, schema: OID, name: String, owner: String, columns: [ColumnDescriptor], text: String,
    references: [Reference], resolution: Resolution? = nil, primaryKeys: [OID] = [], comment: String? = nil
  ) {
    self.oid = oid
    self.schema = schema
    self.name = name
    self.owner = owner
    self.columns = columns
    self.text = text
    self.references = references
    self.resolution = resolution
    self.primaryKeys = primaryKeys
    self.comment = comment
  }
}

/// What a change feed needs in order to decode the rows of a stored table that is no longer in use.
package struct RetiredTable: Codable {
  package var table: TableDescriptor
  package var schemaName: String
  package var enums: [EnumDescriptor]
  /// The other types within the columns, each after those that it contains. Nil if there are none.
  package var types: [TypeDescriptor]?
  /// Whether the table got other storage, instead of being dropped. Release 1.0 did not record it.
  package var isReplaced: Bool?
  /// True for a partition that an online rewrite has dropped. It counts as replaced, because other tables have its rows.
  package var isDissolved: Bool?
  /// The timestamp at which the table got this storage, if it is known.
  package var claimedAt: UInt64?
  /// Identifies storage whose name can be reused (`InitialPlacement.lineage`). The record's key then has the table's OID.
  package var lineage: UInt64?
  /// True if an online rewrite has given the table other storage with the same rows. This and the next three need cluster version 4.
  package var isContinued: Bool?
  /// For a generated partition: its distributed table.
  package var logicalTable: OID?
  /// For a dropped partitioned table: the ids of the stored tables that had its rows. Named storage has the id 0.
  package var leaves: [OID]?
  /// For a partition: its columns in each of the tables above it.
  package var ancestors: [AncestorColumns]?

  package init(
    table: TableDescriptor, schemaName: String, isReplaced: Bool? = nil,
    claimedAt: UInt64? = nil
  ) {
    self.table = table
    self.schemaName = schemaName
    let definitions = table.columns.map(\.type).definitions
    enums = definitions.compactMap { if case .enumeration(let type) = $0.kind { type.descriptor } else { nil } }
    let others = definitions.compactMap(TypeDescriptor.init(layoutOf:))
    types = others.isEmpty ? nil : others
    self.isReplaced = isReplaced
    self.claimedAt = claimedAt
  }

  /// Whether the table is known to have ended with this storage.
  package var isLast: Bool { isReplaced == false || isDissolved == true }
}

extension SQLType {
  /// Whether a column can have this type.
  package var isStorable: Bool {
    if let definition { return definition.isStorable }
    let base = element ?? self
    return base.category != .pseudo && base != .unknown && (element == nil || base.array == self)
  }
}

package struct SequenceDescriptor: Codable, Sendable {
  package struct Owner: Codable, Equatable, Sendable {
    package var table: OID
    package var column: UInt16

    package init(table: OID, column: UInt16) {
      self.table = table
      self.column = column
    }
  }

  package var oid: OID
  package var schema: OID
  package var name: String
  package var owner: String
  package var type = SQLType.int8
  package var increment: Int64 = 1
  package var minimum: Int64 = 1
  package var maximum = Int64.max
  package var start: Int64 = 1
  package var cache: Int64 = 1
  package var cycles = false
  /// The id of the row with the last value. A restart takes a new one, which makes it transactional.
  package var counter: OID
  /// The first value of that counter.
  package var first: Int64 = 1
  /// The column with which the sequence is dropped.
  package var column: Owner?
  package var comment: String?
  /// A storage hint, which is nil instead of false.
  package var isUnlogged: Bool?
  /// See `Securable.temporaryGrants`.
  package var temporaryGrants: AccessList?

  package init(
    oid: OID, schema: OID, name: String, owner: String, type: SQLType = .int8, increment: Int64 = 1, minimum: Int64 = 1,
    maximum: Int64 = .max, start: Int64 = 1, cache: Int64 = 1, cycles: Bool = false, counter: OID, first: Int64 = 1,
    column: Owner? = nil, comment: String? = nil
  ) {
    self.oid = oid
    self.schema = schema
    self.name = name
    self.owner = owner
    self.type = type
    self.increment = increment
    self.minimum = minimum
    self.maximum = maximum
    self.start = start
    self.cache = cache
    self.cycles = cycles
    self.counter = counter
    self.first = first
    self.column = column
    self.comment = comment
  }
}

/// One row of a database's catalog. It is stored as a JSON object whose only member names the kind.
package indirect enum CatalogEntry: Sendable {
  case database(DatabaseDescriptor)
  case schema(SchemaDescriptor)
  case table(TableDescriptor)
  case sequence(SequenceDescriptor)
  case view(ViewDescriptor)
  case enumeration(EnumDescriptor)
  case type(TypeDescriptor)
  case addOn(AddOnDescriptor)
  case publication(Publication)
  case statistics(TableStatistics)
  case routine(RoutineDescriptor)

  var oid: OID {
    switch self {
    case .database(let database): database.oid
    case .schema(let schema): schema.oid
    case .table(let table): table.oid
    case .sequence(let sequence): sequence.oid
    case .view(let view): view.oid
    case .enumeration(let type): type.oid
    case .type(let type): type.oid
    case .addOn(let addOn): addOn.oid
    case .publication(let publication): publication.oid
    case .statistics(let statistics): statistics.table
    case .routine(let routine): routine.oid
    }
  }

  package var key: CatalogKey { if case .statistics = self { .statistics(oid) } else { .object(oid) } }
}

extension CatalogEntry: Codable {
  private enum Kind: CodingKey {
    case database, schema, table, sequence, view, routine, enumeration, type, addOn, publication, statistics
  }

  /// Throws XX001 unless the entry has the properties on which the executor relies.
  package init(from decoder: any Decoder) throws {
    let container = try decoder.container(keyedBy: Kind.self)
    guard container.allKeys.count == 1, let kind = container.allKeys.first else { throw SQLError.invalidCatalog }
    func decoded<Descriptor: Decodable>() throws -> Descriptor { try container.decode(Descriptor.self, forKey: kind) }
    self =
      switch kind {
      case .database: .database(try decoded())
      case .schema: .schema(try decoded())
      case .table: .table(try decoded())
      case .sequence: .sequence(try decoded())
      case .view: .view(try decoded())
      case .enumeration: .enumeration(try decoded())
      case .type: .type(try decoded())
      case .addOn: .addOn(try decoded())
      case .publication: .publication(try decoded())
      case .statistics: .statistics(try decoded())
      case .routine: .routine(try decoded())
      }
    if case .table(let table) = self, !table.isConsistent { throw SQLError.invalidCatalog }
    if case .type(let type) = self, !type.isConsistent { throw SQLError.invalidCatalog }
    if case .addOn(let addOn) = self, !addOn.isConsistent { throw SQLError.invalidCatalog }
    if case .sequence(let sequence) = self, sequence.increment == 0 { throw SQLError.invalidCatalog }
  }

  package func encode(to encoder: any Encoder) throws {
    var container = encoder.container(keyedBy: Kind.self)
    switch self {
    case .database(let database): try container.encode(database, forKey: .database)
    case .schema(let schema): try container.encode(schema, forKey: .schema)
    case .table(let table): try container.encode(table, forKey: .table)
    case .sequence(let sequence): try container.encode(sequence, forKey: .sequence)
    case .view(let view): try container.encode(view, forKey: .view)
    case .enumeration(let type): try container.encode(type, forKey: .enumeration)
    case .type(let type): try container.encode(type, forKey: .type)
    case .addOn(let addOn): try container.encode(addOn, forKey: .addOn)
    case .publication(let publication): try container.encode(publication, forKey: .publication)
    case .statistics(let statistics): try container.encode(statistics, forKey: .statistics)
    case .routine(let routine): try container.encode(routine, forKey: .routine)
    }
  }
}

/// The source of a database's OIDs.
package struct Allocator: Codable {
  /// Random, so that the tables of a lost catalog are never mistaken for unused ones of its successor.
  package var token: String
  package var next: OID = 16_384

  package init(token: String, next: OID = 16_384) {
    self.token = token
    self.next = next
  }
}

/// The names of the tables in which SQL stores its data: `sql.TOKEN.ID.NONCE.NAME`. The last part is only for people.
///
/// A promoted standby allocates the same ids as its former primary did in the writes that were lost. The nonce keeps the two
/// clusters' tables apart when that primary follows it again.
package enum StorageName {
  package static let prefix = KeyValueTable.namePrefix
  /// The catalog of the default database, which exists once anything has been created through SQL.
  package static let catalog = DatabaseDescriptor.standard.catalogName

  package static func make(token: String, id: OID, nonce: String, name: String) -> String {
    "\(prefix)\(token).\(id).\(nonce).\(name)".truncated(toBytes: 63)
  }

  /// Returns the start of the names of a database's stored tables, or of those with one id.
  package static func start(token: String, id: OID? = nil) -> String {
    "\(prefix)\(token)." + (id.map { "\($0)." } ?? "")
  }

  package static func isStored(_ name: String) -> Bool { name.utf8.starts(with: prefix.utf8) }

  /// The id is nil for a catalog.
  package static func parse(_ name: String) -> (token: String, id: OID?)? {
    let parts = name.utf8.split(separator: UInt8(ascii: "."), maxSplits: 3).map { String(utf8: $0) }
    return isStored(name) && parts.count >= 3 ? (parts[1], OID(parts[2])) : nil
  }

  /// The start of the nonce of a stored table that was filled from a backup before its table appeared.
  package static let restoredNonce = "restored"

  package static func isRestored(_ name: String) -> Bool {
    isStored(name)
      && name.utf8.split(separator: UInt8(ascii: ".")).dropFirst(3).first?.starts(with: restoredNonce.utf8) == true
  }

  /// The end of the nonce of a stored table in the typed format. Its columns do not show that, because they can be any.
  package static let typedNonce = "-typed"

  /// Whether a stored table has the typed format.
  package static func isTyped(_ name: String) -> Bool {
    guard isStored(name) else { return true }
    let nonce = name.utf8.split(separator: UInt8(ascii: ".")).dropFirst(3).first
    return nonce?.suffix(typedNonce.utf8.count).elementsEqual(typedNonce.utf8) == true
  }

  /// While this table exists, a restore may have created tables without having loaded their claims.
  package static let restoreMarker = Catalog.restoreMarker
}

/// What a table keeps of the named storage that a rewrite or a conversion has replaced.
package struct ConversionDescriptor: Codable, Sendable {
  /// The name of the stored table with the old storage's idempotency records. Nil if there were none.
  package var records: String?
  /// When the last of them expires, in microseconds since 1970.
  package var expiry: Int64 = 0
  /// Identifies the old storage, whose name can be reused. See `InitialPlacement.lineage`. Release 1.0 did not record it.
  package var lineage: UInt64?

  package init() {}
}

/// The row `CatalogKey.build`, which exists while an index is built concurrently.
package struct IndexBuildProgress: Codable {
  package var table: OID
  package var processID: Int32
  package var isRebuild: Bool
  package var rows = 0
  /// Changes with each step, which shows the sweeper that the build is alive.
  package var steps = 0

  package init(table: OID, processID: Int32, isRebuild: Bool, rows: Int = 0, steps: Int = 0) {
    self.table = table
    self.processID = processID
    self.isRebuild = isRebuild
    self.rows = rows
    self.steps = steps
  }
}

extension ViewDescriptor {
  /// The OIDs of the relations and types that the view uses.
  package var dependencies: [OID] { references.map(\.oid) + columns.flatMap { $0.typeAndCollation } }
}

extension SequenceDescriptor {
  /// The columns of a sequence when it is read like a table.
  static let fields = [Field("last_value", .int8), Field("log_cnt", .int8), Field("is_called", .bool)]
}
