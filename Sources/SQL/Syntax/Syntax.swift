import FSTables

/// The syntax tree: statements as they were written, before any name is resolved. Locations are byte offsets in the text.
enum Syntax {
  /// A name with an optional schema.
  struct Name: Sendable {
    var catalog: String?
    var schema: String?
    var name: String
    var location = -1

    var description: String { schema.map { "\($0).\(name)" } ?? name }
  }

  struct TypeName: Sendable {
    var name: Name
    var modifiers: [Int] = []
    var isArray = false
    /// The COLLATE clause of a column's definition.
    var collation: Collation?
  }

  struct Alias: Sendable {
    var name: String
    var columns: [String]
  }

  // MARK: - Expressions

  struct Expression: Sendable {
    indirect enum Kind: Sendable {
      case null
      case bool(Bool)
      case number(String)
      case string(String)
      case parameter(Int)
      /// A column with any qualifiers.
      case column([String])
      /// `*` with any qualifiers.
      case star([String])
      /// The keyword DEFAULT in INSERT or UPDATE.
      case defaultValue
      /// A prefix or infix operator.
      case operation(String, [Expression])
      /// `a op ANY (array)` or `a op ALL (array)`.
      case arrayComparison(String, Expression, Expression, isAll: Bool)
      case inList(Expression, [Expression], isNegated: Bool)
      case isDistinct(Expression, Expression)
      case nullIf(Expression, Expression)
      case and([Expression])
      case or([Expression])
      case not(Expression)
      case isNull(Expression, isNegated: Bool)
      /// IS [NOT] TRUE, FALSE, or UNKNOWN for nil.
      case isTruth(Expression, Bool?, isNegated: Bool)
      case conditional(operand: Expression?, [(condition: Expression, result: Expression)], otherwise: Expression?)
      case coalesce([Expression])
      case extremum([Expression], isGreatest: Bool)
      case array([Expression])
      case row([Expression])
      case cast(Expression, TypeName)
      case collate(Expression, Name)
      case call(Call)
      /// A keyword such as CURRENT_DATE, with the expression that defines it.
      case keyword(String, Expression)
      case element(Expression, index: Expression)
      case slice(Expression, lower: Expression?, upper: Expression?)
      /// A field of a record, or all of them for nil.
      case field(Expression, String?)
      case exists(Query)
      case scalarSubquery(Query)
      case arraySubquery(Query)
      /// `a op ANY (query)` or `a op ALL (query)`.
      case subqueryComparison(String, Expression, Query, isAll: Bool)
    }

    var kind: Kind
    var location: Int

    init(_ kind: Kind, at location: Int = -1) { (self.kind, self.location) = (kind, location) }
  }

  struct Call: Sendable {
    var name: Name
    var arguments: [Expression]
    var hasStar = false
    var isDistinct = false
    var isWithinGroup = false
    var order: [SortKey] = []
    var filter: Expression?
    var window: Window?
  }

  struct SortKey: Sendable {
    var expression: Expression
    var isDescending: Bool
    var nullsFirst: Bool
  }

  struct Window: Sendable {
    /// In a WINDOW clause, the name being defined. After OVER, a name that stands for the whole definition.
    var name: String?
    /// The window that this one extends.
    var base: String?
    var partition: [Expression]
    var order: [SortKey]
    /// Nil for the default frame.
    var frame: WindowFrame<Expression>?
    var location: Int
  }

  // MARK: - Queries

  struct Target: Sendable {
    var expression: Expression
    var name: String?
  }

  final class Query: Sendable {
    indirect enum Body: Sendable {
      case select(Select)
      case values([[Expression]])
      case setOperation(SetOperator, isAll: Bool, Query, Query)
    }

    let with: With?
    let body: Body
    let order: [SortKey]
    let limit: Expression?
    let offset: Expression?
    let includesTies: Bool
    let locking: [Locking]

    init(
      with: With? = nil, _ body: Body, order: [SortKey] = [], limit: Expression? = nil, offset: Expression? = nil,
      includesTies: Bool = false, locking: [Locking] = []
    ) {
      (self.with, self.body, self.order, self.limit, self.offset) = (with, body, order, limit, offset)
      (self.includesTies, self.locking) = (includesTies, locking)
    }

    /// Whether the query has no clause besides its body.
    var isPlain: Bool { with == nil && order.isEmpty && limit == nil && offset == nil && locking.isEmpty }
  }

  struct Select: Sendable {
    /// Empty for plain DISTINCT.
    var distinct: [Expression]?
    var targets: [Target]
    var from: [Source]
    var condition: Expression?
    var groups: [Expression] = []
    var having: Expression?
    var windows: [Window] = []
  }

  struct With: Sendable {
    var isRecursive: Bool
    var tables: [(alias: Alias, statement: Statement, location: Int)]
  }

  struct Locking: Sendable {
    /// Empty for all tables.
    var tables: [Name]
    var lock: RowLock
  }

  indirect enum Source: Sendable {
    case table(Name, Alias?)
    case subquery(Query, Alias, isLateral: Bool)
    case functions([Expression], Alias?, hasOrdinality: Bool)
    case join(Join)
  }

  struct Join: Sendable {
    enum Condition: Sendable {
      case none, natural
      case on(Expression)
      case using([String])
    }

    var kind: JoinKind
    var left: Source
    var right: Source
    var condition: Condition
    var alias: Alias?
  }

  // MARK: - Statements

  indirect enum Statement: Sendable {
    case query(Query)
    case modification(Modification)
    case copy(Copy)
    case explain(Statement, [Option])
    case definition(Definition)
    case access(AccessChange)
    case transaction(TransactionControl)
    /// SET. No values mean DEFAULT, and no name means all settings.
    case set(name: String?, values: [String]?, isLocal: Bool, tag: String)
    case show(String)
    case discard(String)
    case prepare(String, [TypeName], Statement)
    case execute(String, [Expression])
    /// Nil means all prepared statements.
    case deallocate(String?)
    /// VACUUM or ANALYZE.
    case maintenance(tag: String, [MaintenanceTarget], analyzes: Bool)
    case cursor(CursorCommand)
    /// SET CONSTRAINTS. No names mean all constraints.
    case setConstraints([Name], isDeferred: Bool)
    case lock([Name], TableLockMode, waits: Bool)
    /// A statement that has nothing to act on, such as UNLISTEN.
    case withoutEffect(tag: String)
    /// A statement that parses but is not supported. The error is raised only when it is reached.
    case unsupported(SQLError)
  }

  struct MaintenanceTarget: Sendable {
    var table: Name
    /// Empty for all columns.
    var columns: [String]
  }

  struct Option: Sendable {
    var name: String
    /// The words or numbers of the value. It is `*` for a star.
    var values: [String]
    var location: Int
  }

  struct Assignment: Sendable {
    /// Several columns are assigned the fields of a row or a subquery.
    var columns: [Name]
    var value: Expression
    var isMultiple: Bool
    /// The subscript in `SET column[index] = value`.
    var index: Expression?
  }

  struct OnConflict: Sendable {
    var columns: [IndexColumn] = []
    var predicate: Expression?
    var constraint: String?
    /// Nil for DO NOTHING.
    var assignments: [Assignment]?
    var condition: Expression?
    var location: Int
  }

  struct Modification: Sendable {
    enum Overriding: Sendable { case systemValue, userValue }

    enum Action: Sendable {
      /// A nil source means DEFAULT VALUES.
      case insert(columns: [Name], Query?, Overriding?, OnConflict?)
      case update([Assignment])
      case delete
    }

    var with: With?
    var table: Name
    var alias: String?
    var action: Action
    var from: [Source] = []
    var condition: Expression?
    var returning: [Target]
  }

  struct Copy: Sendable {
    enum Direction: Sendable {
      case from(Name, columns: [Name])
      case to(Statement)
    }

    var direction: Direction
    var options: [Option]
    /// The table of `COPY table TO`, which the query of the direction reads.
    var source: Name?
  }

  enum TransactionControl: Sendable {
    /// The settings are names and values for SET.
    case begin(settings: [(String, String)], tag: String)
    case configure(settings: [(String, String)], isForSession: Bool)
    case commit(chains: Bool)
    case rollback(chains: Bool)
    case savepoint(String)
    case release(String)
    case rollbackTo(String)
    /// PREPARE TRANSACTION, which is not supported but ends the transaction.
    case prepare
  }

  enum CursorCommand: Sendable {
    /// A count of `Int.max` stands for ALL.
    enum Movement: Sendable {
      case forward(Int)
      case backward(Int)
      case absolute(Int)
      case relative(Int)
    }

    /// SCROLL, NO SCROLL, or neither.
    enum Scrolling: Sendable { case required, forbidden, unspecified }

    case declare(String, Query, Scrolling, isHeld: Bool, isBinary: Bool)
    /// FETCH, or MOVE if it returns no rows.
    case fetch(String, Movement, returnsRows: Bool)
    /// Nil means all cursors.
    case close(String?)
  }
}

enum SetOperator: String, Sendable {
  case union = "UNION"
  case intersect = "INTERSECT"
  case except = "EXCEPT"
}

enum JoinKind: Sendable {
  case inner, left, right, full
  /// These return each row of the left input that has a match, or that has none. Only the optimizer creates them.
  case semi, anti
}

/// The lock of FOR UPDATE or FOR SHARE.
struct RowLock: Sendable {
  enum Waiting: Comparable, Sendable { case waits, skips, fails }

  var isExclusive: Bool
  var waiting = Waiting.waits
  /// Set by the binder: the columns on which outer joins and lateral items depend. Those are not evaluated again for a changed row.
  var joinColumns: Set<ColumnID> = []
}

enum FrameUnit: Sendable { case rows, range, groups }
enum FrameExclusion: Sendable { case nothing, currentRow, group, ties }

/// The rows around the current one to which a window function applies.
struct WindowFrame<Offset> {
  enum Bound {
    case unbounded, currentRow
    case offset(Offset, isPreceding: Bool)

    var offset: Offset? { if case .offset(let offset, _) = self { offset } else { nil } }
  }

  var unit = FrameUnit.range
  var start = Bound.unbounded
  var end = Bound.currentRow
  var exclusion = FrameExclusion.nothing

  func map<New>(_ transform: (Offset, _ isPreceding: Bool) throws -> New) throws -> WindowFrame<New> {
    func mapped(_ bound: Bound) throws -> WindowFrame<New>.Bound {
      switch bound {
      case .unbounded: .unbounded
      case .currentRow: .currentRow
      case .offset(let offset, let isPreceding): .offset(try transform(offset, isPreceding), isPreceding: isPreceding)
      }
    }
    return WindowFrame<New>(unit: unit, start: try mapped(start), end: try mapped(end), exclusion: exclusion)
  }
}

extension WindowFrame: Sendable where Offset: Sendable {}
extension WindowFrame.Bound: Sendable where Offset: Sendable {}
