// The statements that change the schema.

extension Syntax {
  enum ObjectKind: String, Sendable { case table, index, sequence, schema, view, type }

  /// An object, or a column or a constraint of one.
  struct Object: Sendable {
    enum Part: Sendable {
      case whole
      case column(String)
      case constraint(String)
    }

    var kind: ObjectKind
    var name: Name
    var part = Part.whole
    var ifExists = false
  }

  enum Definition: Sendable {
    case createTable(Name, [Column], [Constraint], ifNotExists: Bool)
    case createTableAs(Name, columns: [String], Query, hasData: Bool, ifNotExists: Bool)
    case alterTable(Name, [TableChange], ifExists: Bool)
    case createIndex(Index, table: Name, isConcurrent: Bool, ifNotExists: Bool)
    case reindex(Object, isConcurrent: Bool)
    case createSequence(Name, [Option], ifNotExists: Bool)
    case alterSequence(Name, [Option], ifExists: Bool)
    case createView(Name, columns: [String], text: String, replaces: Bool)
    case createEnum(Name, labels: [String])
    case alterEnum(Name, EnumChange)
    /// Without a name, the schema is named after its owner.
    case createSchema(String?, owner: RoleName, ifNotExists: Bool)
    case rename(Object, to: String)
    case setSchema(Object, String)
    case setOwner(Object, RoleName)
    case comment(Object, String?)
    case drop(ObjectKind, [Name], ifExists: Bool, cascades: Bool, isConcurrent: Bool)
    case truncate([Name], restartsIdentity: Bool, cascades: Bool)
    case createDatabase(String, owner: RoleName, DatabaseLocale)
    case dropDatabase(String, ifExists: Bool, forces: Bool)
  }

  struct Column: Sendable {
    var name: Name
    var type: TypeName
    /// Nil if neither NULL nor NOT NULL was written.
    var isNotNull: Bool?
    var defaultValue: Expression?
    var identity: Identity?
  }

  struct Identity: Sendable {
    var isAlways: Bool
    var options: [Option]
  }

  struct IndexColumn: Sendable {
    /// A plain column is an expression too.
    var value: Expression
    var isDescending = false
    var nullsFirst = false
    var operatorClass: String?
    var collation: Collation?
  }

  struct Index: Sendable {
    var name: String?
    var columns: [IndexColumn]
    var method = IndexDescriptor.Method.btree
    var isUnique = false
    var nullsAreDistinct = true
    var included: [Name] = []
    var predicate: Expression?
  }

  struct ForeignKey: Sendable {
    var columns: [Name]
    var parent: Name
    /// Empty for the primary key.
    var parentColumns: [Name]
    var options: ForeignKeyDescriptor.Options
  }

  struct Constraint: Sendable {
    enum Kind: Sendable {
      case primaryKey(Index)
      case unique(Index)
      case check(Expression, isNoInherit: Bool)
      case foreignKey(ForeignKey)
    }

    var name: String?
    var kind: Kind
    /// False for NOT VALID.
    var checksExistingRows = true
    var location: Int
  }

  enum TableChange: Sendable {
    case addColumn(Column, [Constraint], ifNotExists: Bool)
    case dropColumn(String, ifExists: Bool, cascades: Bool)
    case alterColumn(String, ColumnChange)
    case addConstraint(Constraint)
    case dropConstraint(String, ifExists: Bool, cascades: Bool)
    case validateConstraint(String)
    case alterConstraint(String, isDeferrable: Bool, isInitiallyDeferred: Bool)
  }

  struct TypeChange: Sendable {
    var type: TypeName
    var using: Expression?
  }

  enum ColumnChange: Sendable {
    case setType(TypeChange)
    case setDefault(Expression?)
    case setNotNull(Bool)
    case addIdentity(Identity)
    /// The option `generated` is the character code of `a` or `d`. The others belong to the sequence.
    case setIdentity([Option])
    case dropIdentity(ifExists: Bool)
  }

  enum EnumChange: Sendable {
    case add(String, neighbor: String?, isAfter: Bool, ifNotExists: Bool)
    case rename(String, to: String)
  }
}

extension Syntax.Definition {
  var tag: String {
    switch self {
    case .createTable: "CREATE TABLE"
    case .createTableAs: "CREATE TABLE AS"
    case .alterTable: "ALTER TABLE"
    case .createIndex: "CREATE INDEX"
    case .reindex: "REINDEX"
    case .createSequence: "CREATE SEQUENCE"
    case .alterSequence: "ALTER SEQUENCE"
    case .createView: "CREATE VIEW"
    case .createEnum: "CREATE TYPE"
    case .alterEnum: "ALTER TYPE"
    case .createSchema: "CREATE SCHEMA"
    case .rename(let object, _), .setSchema(let object, _), .setOwner(let object, _):
      "ALTER " + object.kind.rawValue.uppercased()
    case .comment: "COMMENT"
    case .drop(let kind, _, _, _, _): "DROP " + kind.rawValue.uppercased()
    case .truncate: "TRUNCATE TABLE"
    case .createDatabase: "CREATE DATABASE"
    case .dropDatabase: "DROP DATABASE"
    }
  }

  /// Whether the statement removes objects or rows, and so is admitted on a full disk.
  var freesSpace: Bool {
    switch self {
    case .drop, .dropDatabase, .truncate: true
    default: false
    }
  }

  /// Whether the statement runs several transactions of its own.
  var isConcurrent: Bool {
    switch self {
    case .createIndex(_, _, let isConcurrent, _), .reindex(_, let isConcurrent): isConcurrent
    default: false
    }
  }
}
