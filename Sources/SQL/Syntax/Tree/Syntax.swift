import FSSQLTypes

/// The syntax tree: statements as they were written, before any name is resolved. Locations are byte offsets in the text.
package enum Syntax {
  /// A name with an optional schema.
  package struct Name: Sendable {
    package var catalog: String?
    package var schema: String?
    package var name: String
    package var location = -1
    /// Only for a new table.
    package var commitAction: CommitAction?
    /// Whether ONLY precedes the name of a table. `StoredCatalog.excludesChildren(of:named:)` says whether that has an effect.
    package var isOnly = false
    /// Whether the name comes from a text, and was not made from the catalog. Only then does its schema need a privilege.
    package var isWritten = false

    package init(catalog: String? = nil, schema: String? = nil, name: String, location: Int = -1) {
      self.catalog = catalog
      self.schema = schema
      self.name = name
      self.location = location
    }

    package var description: String { schema.map { "\($0).\(name)" } ?? name }
  }

  package struct TypeName: Sendable {
    package var name: Name
    package var modifiers: [Int] = []
    /// The first modifier that is not an integer. It is an error only if the type exists and takes modifiers.
    package var invalidModifier: String?
    package var isArray = false
    /// The COLLATE clause of a column's definition.
    package var collation: Name?

    package init(name: Name, modifiers: [Int] = [], isArray: Bool = false, collation: Name? = nil) {
      self.name = name
      self.modifiers = modifiers
      self.isArray = isArray
      self.collation = collation
    }
  }

  package struct Alias: Sendable {
    package var name: String
    package var columns: [String]

    package init(name: String, columns: [String]) {
      self.name = name
      self.columns = columns
    }
  }

  // MARK: - Expressions

  package struct Expression: Sendable {
    package indirect enum Kind: Sendable {
      case null
      case bool(Bool)
      case number(String)
      case string([UInt8])
      case parameter(Int)
      /// A column with any qualifiers.
      case column([String])
      /// `*` with any qualifiers.
      case star([String])
      /// The keyword DEFAULT in INSERT or UPDATE.
      case defaultValue
      /// A prefix or infix operator. It may have a schema (`Name.init(operator:)`).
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
      case subscripts(Expression, [Subscript])
      /// A field of a record, or all of them for nil.
      case field(Expression, String?)
      case exists(Query)
      case scalarSubquery(Query)
      case arraySubquery(Query)
      /// `a op ANY (query)` or `a op ALL (query)`.
      case subqueryComparison(String, Expression, Query, isAll: Bool)
      /// Only in GROUP BY.
      case groupingSet(GroupingKind, [Expression])
      /// `GROUPING(…)`.
      case grouping([Expression])
      case json(JSON)
    }

    package var kind: Kind
    package var location: Int

    package init(_ kind: Kind, at location: Int = -1) {
      self.kind = kind
      self.location = location
    }
  }

  package struct Call: Sendable {
    package var name: Name
    package var arguments: [Expression]
    /// The names of the last arguments, which are written as `name => value`.
    package var argumentNames: [String] = []
    /// Whether the last argument has the keyword VARIADIC.
    package var isVariadic = false
    /// Whether it was written in a syntax of its own, such as `TRIM(a FROM b)`.
    package var hasKeywords = false
    package var hasStar = false
    package var isDistinct = false
    package var isWithinGroup = false
    package var order: [SortKey] = []
    package var filter: Expression?
    package var window: Window?

    package init(
      name: Name, arguments: [Expression], hasStar: Bool = false, isDistinct: Bool = false, isWithinGroup: Bool = false,
      order: [SortKey] = [], filter: Expression? = nil, window: Window? = nil
    ) {
      self.name = name
      self.arguments = arguments
      self.hasStar = hasStar
      self.isDistinct = isDistinct
      self.isWithinGroup = isWithinGroup
      self.order = order
      self.filter = filter
      self.window = window
    }
  }

  package struct SortKey: Sendable {
    package var expression: Expression
    package var isDescending: Bool
    package var nullsFirst: Bool
    /// The operator after USING, from which `isDescending` is derived.
    package var usingOperator: String?
  }

  package struct Window: Sendable {
    /// In a WINDOW clause, the name being defined. After OVER, a name that stands for the whole definition.
    package var name: String?
    /// The window that this one extends.
    package var base: String?
    package var partition: [Expression]
    package var order: [SortKey]
    /// Nil for the default frame.
    package var frame: WindowFrame<Expression>?
    package var location: Int
    /// Whether the end of the frame was written.
    package var hasBetween = false

    package static var empty: Window { Window(partition: [], order: [], location: -1) }
  }

  // MARK: - Queries

  package struct Target: Sendable {
    package var expression: Expression
    package var name: String?
  }

  package final class Query: Sendable {
    package indirect enum Body: Sendable {
      case select(Select)
      case values([[Expression]])
      case setOperation(SetOperator, isAll: Bool, Query, Query)
    }

    package let with: With?
    package let body: Body
    package let order: [SortKey]
    package let limit: Expression?
    package let offset: Expression?
    package let includesTies: Bool
    package let locking: [Locking]

    init(
      with: With? = nil, _ body: Body, order: [SortKey] = [], limit: Expression? = nil, offset: Expression? = nil,
      includesTies: Bool = false, locking: [Locking] = []
    ) {
      self.with = with
      self.body = body
      self.order = order
      self.limit = limit
      self.offset = offset
      self.includesTies = includesTies
      self.locking = locking
    }

    /// Whether the query has no clause besides its body.
    package var isPlain: Bool { with == nil && order.isEmpty && limit == nil && offset == nil && locking.isEmpty }
  }

  package struct Select: Sendable {
    /// Empty for plain DISTINCT.
    package var distinct: [Expression]?
    package var targets: [Target]
    package var from: [Source]
    package var condition: Expression?
    package var groups: [Expression] = []
    /// GROUP BY DISTINCT.
    package var hasDistinctGroups = false
    package var having: Expression?
    package var windows: [Window] = []
  }

  package struct With: Sendable {
    package var isRecursive: Bool
    package var tables: [WithQuery]
  }

  package struct Locking: Sendable {
    /// Empty for all tables.
    package var tables: [Name]
    package var lock: RowLock
  }

  package indirect enum Source: Sendable {
    case table(Name, Alias?)
    case sample(Name, Alias?, TableSample)
    case subquery(Query, Alias, isLateral: Bool)
    case functions([TableFunction], Alias?, hasOrdinality: Bool)
    case jsonTable(JSONTable, Alias?)
    case join(Join)
  }

  package struct Join: Sendable {
    package enum Condition: Sendable {
      case none, natural
      case on(Expression)
      case using([String])
    }

    package var kind: JoinKind
    package var left: Source
    package var right: Source
    package var condition: Condition
    package var alias: Alias?
    /// The name in `USING (…) AS name`.
    package var usingAlias: String?
  }

  // MARK: - Statements

  package indirect enum Statement: Sendable {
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
    /// LOAD of a library whose features are built in.
    case load
    case prepare(String, [TypeName], Statement)
    case execute(String, [Expression])
    case call(Call)
    /// DO.
    case anonymousBlock(language: String, source: String)
    /// Nil means all prepared statements.
    case deallocate(String?)
    /// VACUUM or ANALYZE.
    case maintenance(tag: String, [MaintenanceTarget], analyzes: Bool)
    case cursor(CursorCommand)
    /// SET CONSTRAINTS. No names mean all constraints.
    case setConstraints([Name], isDeferred: Bool)
    case lock([Name], TableLockMode, waits: Bool)
    case notification(NotificationCommand)
    case subscription(SubscriptionCommand)
    /// A statement that parses but is not supported. The error is raised only when it is reached.
    case unsupported(SQLError)
  }

  package struct MaintenanceTarget: Sendable {
    package var table: Name
    /// Empty for all columns.
    package var columns: [String]
  }

  package struct Option: Sendable {
    package var name: String
    /// The words or numbers of the value. It is `*` for a star.
    package var values: [String]
    package var location: Int

    package init(name: String, values: [String], location: Int) {
      self.name = name
      self.values = values
      self.location = location
    }
  }

  package struct Assignment: Sendable {
    /// Several columns are assigned the fields of a row or a subquery.
    package var columns: [Name]
    package var value: Expression
    package var isMultiple: Bool
    /// For each column, the part of it that is assigned, as in `SET column[1].field = value`.
    package var paths: [[Indirection]]
  }

  package struct OnConflict: Sendable {
    package var columns: [IndexColumn] = []
    package var predicate: Expression?
    package var constraint: String?
    /// Nil for DO NOTHING.
    package var assignments: [Assignment]?
    package var condition: Expression?
    package var location: Int
  }

  package struct Modification: Sendable {
    package enum Overriding: Sendable { case systemValue, userValue }

    package enum Action: Sendable {
      /// A nil source means DEFAULT VALUES.
      case insert(columns: [Name], Query?, Overriding?, OnConflict?)
      case update([Assignment])
      case delete
      /// The source is the only item of `from`, and `condition` is that of the join.
      case merge([MergeClause])
    }

    package var with: With?
    package var table: Name
    package var alias: String?
    package var action: Action
    /// For each column of an INSERT, the part of it that gets the value. Empty if all columns get whole values.
    package var paths: [[Indirection]] = []
    package var from: [Source] = []
    package var condition: Expression?
    /// The cursor of WHERE CURRENT OF.
    package var cursor: String?
    package var returning: [Target]

    package init(
      with: With? = nil, table: Name, alias: String? = nil, action: Action, from: [Source] = [],
      condition: Expression? = nil, cursor: String? = nil, returning: [Target]
    ) {
      self.with = with
      self.table = table
      self.alias = alias
      self.action = action
      self.from = from
      self.condition = condition
      self.cursor = cursor
      self.returning = returning
    }
  }

  /// A WHEN clause of MERGE.
  package struct MergeClause: Sendable {
    /// The rows of the join to which a clause applies. The raw values are the keywords after WHEN.
    package enum Match: String, CaseIterable, Sendable {
      case both = "MATCHED"
      case sourceOnly = "NOT MATCHED"
      case targetOnly = "NOT MATCHED BY SOURCE"
    }

    package var match: Match
    package var condition: Expression?
    /// Nil for DO NOTHING.
    package var action: Modification.Action?
    /// See `Modification.paths`.
    package var paths: [[Indirection]] = []
  }

  package struct Copy: Sendable {
    package enum Direction: Sendable {
      case from(Name, columns: [Name])
      case to(Statement)
    }

    package var direction: Direction
    package var options: [Option]
    /// The table of `COPY table TO`, which the query of the direction reads.
    package var source: Name?
    package var sourceColumns: [Name] = []
    /// The WHERE clause of COPY FROM.
    package var condition: Expression?

    /// Returns the query that reads some columns of a table, or for nil all of them.
    package static func query(of columns: [String]?, from table: Name, isOnly: Bool = true) -> Statement {
      let values: [Expression.Kind] = columns?.map { .column([$0]) } ?? [.star([])]
      let targets: [Target] = values.map { Target(expression: Expression($0)) }
      var source = table
      source.isOnly = isOnly
      return .query(Query(.select(Select(targets: targets, from: [.table(source, nil)]))))
    }
  }

  package enum TransactionControl: Sendable {
    /// The settings are names and values for SET.
    case begin(settings: [(String, String)], tag: String)
    case configure(settings: [(String, String)], isForSession: Bool)
    /// SET TRANSACTION SNAPSHOT.
    case importSnapshot(String)
    case commit(chains: Bool)
    case rollback(chains: Bool)
    case savepoint(String)
    case release(String)
    case rollbackTo(String)
    /// PREPARE TRANSACTION, which is not supported but ends the transaction.
    case prepare
  }

  package enum CursorCommand: Sendable {
    /// A count of `Int.max` stands for ALL.
    package enum Movement: Sendable {
      case forward(Int)
      case backward(Int)
      case absolute(Int)
      case relative(Int)
    }

    /// SCROLL, NO SCROLL, or neither.
    package enum Scrolling: Sendable { case required, forbidden, unspecified }

    case declare(String, Query, Scrolling, isHeld: Bool, isBinary: Bool)
    /// FETCH, or MOVE if it returns no rows.
    case fetch(String, Movement, returnsRows: Bool)
    /// Nil means all cursors.
    case close(String?)
  }
}

package enum SetOperator: String, Sendable {
  case union = "UNION"
  case intersect = "INTERSECT"
  case except = "EXCEPT"
}

package enum JoinKind: Sendable {
  case inner, left, right, full
  /// These return each row of the left input that has a match, or that has none. Only the optimizer creates them.
  case semi, anti
}

/// The lock of FOR UPDATE or FOR SHARE.
package struct RowLock: Sendable {
  package enum Waiting: Comparable, Sendable { case waits, skips, fails }

  package enum Strength: Comparable, Sendable {
    case keyShare, share, noKeyUpdate, update

    package var clause: String {
      switch self {
      case .keyShare: "FOR KEY SHARE"
      case .share: "FOR SHARE"
      case .noKeyUpdate: "FOR NO KEY UPDATE"
      case .update: "FOR UPDATE"
      }
    }
  }

  package var strength: Strength
  package var waiting = Waiting.waits

  package init(strength: Strength, waiting: Waiting = .waits) {
    self.strength = strength
    self.waiting = waiting
  }
}

package enum FrameUnit: Sendable { case rows, range, groups }
package enum FrameExclusion: Sendable { case nothing, currentRow, group, ties }

/// The rows around the current one to which a window function applies.
package struct WindowFrame<Offset> {
  package enum Bound {
    case unbounded, currentRow
    case offset(Offset, isPreceding: Bool)

    package var offset: Offset? { if case .offset(let offset, _) = self { offset } else { nil } }
  }

  package var unit = FrameUnit.range
  package var start = Bound.unbounded
  package var end = Bound.currentRow
  package var exclusion = FrameExclusion.nothing

  package init(
    unit: FrameUnit = .range, start: Bound = .unbounded, end: Bound = .currentRow, exclusion: FrameExclusion = .nothing
  ) {
    self.unit = unit
    self.start = start
    self.end = end
    self.exclusion = exclusion
  }

  package func map<New>(_ transform: (Offset, _ isPreceding: Bool) throws -> New) throws -> WindowFrame<New> {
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

extension Syntax.Name {
  /// Parses a name that is given as a string. Throws 42602.
  package init(text: String) throws {
    guard let parts = Quoting.identifiers(in: text, separator: "."), !parts.isEmpty else {
      throw SQLError(.invalidName, "invalid name syntax")
    }
    self = try Parser.name(parts)
  }
}

/// The modes of LOCK TABLE. The raw values are the parser's.
package enum TableLockMode: Int32, Sendable {
  case accessShare = 1
  case rowShare, rowExclusive, shareUpdateExclusive, share, shareRowExclusive, exclusive, accessExclusive
}
