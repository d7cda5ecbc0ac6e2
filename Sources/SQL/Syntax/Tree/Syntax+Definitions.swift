import FSSQLTypes

// The statements that change the schema.

extension Syntax {
  package enum ObjectKind: String, Sendable {
    case table, index, sequence, schema, view, type, domain
    case materializedView = "materialized view"
  }

  /// An object, or a column or a constraint of one.
  package struct Object: Sendable {
    package enum Part: Sendable {
      case whole
      case column(String)
      case constraint(String)
    }

    package var kind: ObjectKind
    package var name: Name
    package var part = Part.whole
    package var ifExists = false
    /// Whether the renaming of an attribute extends to the tables of its type.
    package var cascades = false

    package init(kind: ObjectKind, name: Name, part: Part = .whole, ifExists: Bool = false) {
      self.kind = kind
      self.name = name
      self.part = part
      self.ifExists = ifExists
    }
  }

  package enum Definition: Sendable {
    indirect case createTable(Name, [Column], [Like], [Constraint], Partitioning, ifNotExists: Bool)
    case createTableAs(Name, columns: [String], TableSource, hasData: Bool, ifNotExists: Bool)
    indirect case createTypedTable(Name, type: Name, [Column], [Constraint], Partitioning, ifNotExists: Bool)
    case alterTable(Name, [TableChange], ifExists: Bool)
    indirect case alterPartition(Name, of: Name, PartitionChange, ifExists: Bool)
    indirect case createWithHints(Definition, Name, [HintChange])
    indirect case alterHints(Object, [HintChange])
    case createIndex(Index, table: Name, isConcurrent: Bool, ifNotExists: Bool)
    case reindex(Object, isConcurrent: Bool)
    /// REINDEX of a schema or a database.
    case reindexAll(String, isDatabase: Bool, isConcurrent: Bool)
    case createSequence(Name, [Option], ifNotExists: Bool)
    case alterSequence(Name, [Option], ifExists: Bool)
    indirect case view(ViewCommand)
    case createEnum(Name, labels: [String])
    case alterEnum(Name, EnumChange)
    case type(TypeDefinition)
    indirect case routine(RoutineDefinition)
    indirect case addOn(AddOnDefinition)
    indirect case publication(PublicationCommand)
    indirect case operatorOrCast(OperatorDefinition)
    /// Without a name, the schema is named after its owner.
    case createSchema(String?, owner: RoleName, [SchemaElement], ifNotExists: Bool)
    case trigger(TriggerCommand)
    case policy(PolicyCommand)
    case rename(Object, to: String)
    case setSchema(Object, String)
    case setOwner(Object, RoleName)
    case comment(Object, String?)
    case drop(ObjectKind, [Name], ifExists: Bool, cascades: Bool, isConcurrent: Bool)
    case truncate([Name], restartsIdentity: Bool, cascades: Bool)
    indirect case createDatabase(NewDatabase)
    case dropDatabase(String, ifExists: Bool, forces: Bool)
  }

  /// Where the rows of CREATE TABLE AS come from.
  package enum TableSource: Sendable {
    case query(Query)
    case execute(String, [Expression])
  }

  package struct Column: Sendable {
    package var name: Name
    package var type: TypeName
    /// Nil if neither NULL nor NOT NULL was written.
    package var isNotNull: Bool?
    package var defaultValue: Expression?
    package var identity: Identity?
    package var compression: String?
    package var storage: String?
    /// The expression of a generated column.
    package var generation: Expression?
  }

  /// LIKE in CREATE TABLE.
  package struct Like: Sendable {
    /// The raw values are the grammar's.
    package enum Part: UInt32, Sendable {
      case comments = 1
      case compression = 2
      case constraints = 4
      case defaults = 8
      case generated = 16
      case identity = 32
      case indexes = 64
      case statistics = 128
      case storage = 256
    }

    package var source: Name
    /// The number of columns that are written out before the clause.
    package var position: Int
    var parts: UInt32

    package func includes(_ part: Part) -> Bool { parts & part.rawValue != 0 }
  }

  package struct Identity: Sendable {
    package var isAlways: Bool
    package var options: [Option]

    package init(isAlways: Bool, options: [Option]) {
      self.isAlways = isAlways
      self.options = options
    }
  }

  package struct IndexColumn: Sendable {
    /// A plain column is an expression too.
    package var value: Expression
    package var isDescending = false
    package var nullsFirst = false
    package var operatorClass: String?
    package var collation: Name?
  }

  package struct Index: Sendable {
    package var name: String?
    package var columns: [IndexColumn]
    package var method = IndexMethod.btree
    package var isUnique = false
    package var nullsAreDistinct = true
    package var included: [Name] = []
    package var predicate: Expression?
    package var parameters: [StorageParameter] = []
    package var conflicts: ConflictRule?
  }

  package struct ForeignKey: Sendable {
    package var columns: [Name]
    package var parent: Name
    /// Empty for the primary key.
    package var parentColumns: [Name]
    package var options: ForeignKeyOptions
    /// The list after ON DELETE SET NULL or SET DEFAULT.
    package var assignedColumns: [Name] = []
  }

  package struct Constraint: Sendable {
    package enum Kind: Sendable {
      case primaryKey(Index)
      /// Also an exclusion constraint.
      case unique(Index)
      case check(Expression, isNoInherit: Bool)
      case foreignKey(ForeignKey)
    }

    package var name: String?
    package var kind: Kind
    /// False for NOT VALID.
    package var checksExistingRows = true
    package var location: Int
  }

  /// UNIQUE or PRIMARY KEY with USING INDEX.
  package struct IndexConstraint: Sendable {
    /// Nil to keep the name of the index.
    package var name: String?
    package var index: String
    package var isPrimaryKey: Bool
    package var location: Int
    package var conflicts: ConflictRule?
  }

  package enum TableChange: Sendable {
    case addColumn(Column, [Constraint], ifNotExists: Bool)
    case dropColumn(String, ifExists: Bool, cascades: Bool)
    case alterColumn(String, ColumnChange)
    case addConstraint(Constraint)
    case addIndexConstraint(IndexConstraint)
    case dropConstraint(String, ifExists: Bool, cascades: Bool)
    case validateConstraint(String)
    /// OF, or NOT OF for nil.
    case setRowType(Name?)
    /// INHERIT, or NO INHERIT.
    case setParent(Name, isInherited: Bool)
    case hint(HintChange)
    case setTriggerMode(TriggerSelection, TriggerMode)
    case rowSecurity(RowSecurityChange)
    case alterConstraint(String, isDeferrable: Bool, isInitiallyDeferred: Bool)
  }

  package struct TypeChange: Sendable {
    package var type: TypeName
    package var using: Expression?
  }

  package enum ColumnChange: Sendable {
    case setType(TypeChange)
    case setDefault(Expression?)
    case setNotNull(Bool)
    case addIdentity(Identity)
    /// The option `generated` is the character code of `a` or `d`. The others belong to the sequence.
    case setIdentity([Option])
    case dropIdentity(ifExists: Bool)
    case setExpression(Expression)
    case dropExpression(ifExists: Bool)
  }

  package enum EnumChange: Sendable {
    case add(String, neighbor: String?, isAfter: Bool, ifNotExists: Bool)
    case rename(String, to: String)
  }
}

extension Syntax.Definition {
  package var tag: String {
    switch self {
    case .createTable, .createTypedTable: "CREATE TABLE"
    case .createTableAs: "CREATE TABLE AS"
    case .alterPartition(_, _, .attachIndex, _): "ALTER INDEX"
    case .alterTable, .alterPartition: "ALTER TABLE"
    case .createWithHints(let creation, _, _): creation.tag
    case .alterHints(let object, _): "ALTER " + object.kind.rawValue.uppercased()
    case .createIndex: "CREATE INDEX"
    case .reindex, .reindexAll: "REINDEX"
    case .createSequence: "CREATE SEQUENCE"
    case .alterSequence: "ALTER SEQUENCE"
    case .view(let command): command.tag
    case .createEnum: "CREATE TYPE"
    case .alterEnum: "ALTER TYPE"
    case .type(let definition): definition.tag
    case .routine(let definition): definition.tag
    case .addOn(let definition): definition.tag
    case .operatorOrCast(let definition): definition.tag
    case .createSchema: "CREATE SCHEMA"
    case .rename(let object, _), .setSchema(let object, _), .setOwner(let object, _):
      "ALTER " + object.kind.rawValue.uppercased()
    case .trigger(let command): command.tag
    case .policy(let command): command.tag
    case .publication(let command): command.tag
    case .comment: "COMMENT"
    case .drop(let kind, _, _, _, _): "DROP " + kind.rawValue.uppercased()
    case .truncate: "TRUNCATE TABLE"
    case .createDatabase: "CREATE DATABASE"
    case .dropDatabase: "DROP DATABASE"
    }
  }

  /// Whether the statement removes objects or rows, and so is admitted on a full disk.
  package var freesSpace: Bool {
    switch self {
    case .drop, .dropDatabase, .routine(.drop), .truncate: true
    default: false
    }
  }

  /// Whether the statement runs several transactions of its own.
  package var isConcurrent: Bool {
    switch self {
    case .createIndex(_, _, let isConcurrent, _), .reindex(_, let isConcurrent): isConcurrent
    case .reindexAll: true
    default: false
    }
  }
}

/// The access method of an index. The raw values are stored in the catalog.
package enum IndexMethod: String, CaseIterable, Codable, Sendable {
  case btree, hash
  /// An inverted index.
  case gin
  /// Stored like `gin`.
  case gist, spgist
  /// Stored like `btree`, but without the values of columns.
  case brin
  /// The methods of the extension `vector`. Both store one code for each row (Docs/Decisions/0234).
  case hnsw, ivfflat

  package var isApproximate: Bool { self == .hnsw || self == .ivfflat }
  package var isInverted: Bool { self == .gin || self == .gist || self == .spgist }
  package var hasOrderedKeys: Bool { self == .btree || self == .brin }
  package var allowsSeveralColumns: Bool { self != .hash && self != .spgist && !isApproximate }
  package var allowsInclude: Bool { self == .btree || self == .gist || self == .spgist }
  package var allowsExclusion: Bool { self != .gin && self != .brin && !isApproximate }
}

/// An exclusion constraint or a deferrable key. Its index can hold rows that conflict, until they are checked (Docs/Decisions/0145).
///
/// It is stored in the catalog as JSON, so renaming a property changes the format.
package struct ConflictRule: Codable, Equatable, Sendable {
  /// The raw values are those of `pg_constraint`.
  package enum Kind: String, Codable, Sendable {
    case primaryKey = "p"
    case unique = "u"
    case exclusion = "x"
  }

  package var kind: Kind
  /// One for each column of the index. Two rows conflict if all of them hold.
  package var operators: [String]
  package var isDeferrable: Bool
  package var isInitiallyDeferred: Bool
}

/// What a foreign key does when a referenced row changes.
/// The raw values are those of `pg_constraint`.
package enum ForeignKeyAction: String, Codable, Sendable {
  case noAction = "a"
  case restrict = "r"
  case cascade = "c"
  case setNull = "n"
  case setDefault = "d"

  package var sql: String {
    switch self {
    case .noAction: "NO ACTION"
    case .restrict: "RESTRICT"
    case .cascade: "CASCADE"
    case .setNull: "SET NULL"
    case .setDefault: "SET DEFAULT"
    }
  }
}

/// The options of a foreign key. They are stored in the catalog as JSON, so renaming a property changes the format.
package struct ForeignKeyOptions: Codable, Equatable, Sendable {
  package var onUpdate = ForeignKeyAction.noAction
  package var onDelete = ForeignKeyAction.noAction
  /// The positions in the key of the columns to which ON DELETE assigns. Nil for all.
  package var assignedOnDelete: [Int]?
  package var matchesFull = false
  package var isDeferrable = false
  package var isInitiallyDeferred = false

  package init(
    onUpdate: ForeignKeyAction = .noAction, onDelete: ForeignKeyAction = .noAction, matchesFull: Bool = false,
    isDeferrable: Bool = false, isInitiallyDeferred: Bool = false
  ) {
    self.onUpdate = onUpdate
    self.onDelete = onDelete
    self.matchesFull = matchesFull
    self.isDeferrable = isDeferrable
    self.isInitiallyDeferred = isInitiallyDeferred
  }
}

/// Whose conditions a row must satisfy if it is written through a view. The raw values are stored in the catalog.
package enum CheckOption: String, Codable, Sendable {
  /// The view's own.
  case local
  /// Also those of the views below it.
  case cascaded
}

extension Syntax.IndexColumn {
  package init(_ value: Syntax.Expression) { self.init(value: value) }
}
