import FSSQLSyntax
import FSSQLTypes

/// The names that an expression can use.
package final class Scope {
  /// An item in FROM.
  struct Range {
    var alias: String
    var columns: [Output]
    /// Set for a table that has no alias.
    var schema: String?
    /// Set for a table.
    var scan: Scan?
    /// For a system table: the column `tableoid`, which `*` does not include.
    var tableOID: ColumnID?
    /// While a definition is printed: the placeholders for the other system columns.
    var printedSystemColumns: [Output] = []
    /// Set for a table or a view: its current columns under their own names, which are the fields of its whole row.
    var rowFields: [Output]?
    /// The object that defines the type of its whole row.
    var relation: OID?
    /// Set if an outer join can replace its row with nulls: a column that is null exactly then.
    var presence: ColumnID?
    /// For `old` and `new` in RETURNING: an expression that is null exactly if there is no such row.
    var presenceTest: Expression?
    /// Whether it is a function with one column, for which the alias also stands.
    var isScalar = false
    var isSubquery = false
    /// Whether it is a join with an alias.
    var isJoin = false

    var isNullable: Bool { presence != nil }
  }

  /// A query in a WITH clause.
  final class NamedQuery {
    struct Definition {
      let syntax: Syntax.WithQuery
      /// Whether the clause has the keyword RECURSIVE, and whether it belongs to the outermost statement.
      let isRecursive: Bool
      let isTopLevel: Bool
    }

    enum State {
      case unbound
      case bound(CommonTable)
      /// A recursive query within its own first part.
      case beingDefined
      /// A recursive query within its second part.
      case workTable(ColumnID, references: Int)
      /// A modification without RETURNING.
      case withoutResult
    }

    let name: String
    let definition: Definition
    var state: State
    /// The names of the columns, with values that have their types.
    var columns: [Output] = []
    /// How many of the last columns stem from SEARCH and CYCLE, and the depth of the recursive term.
    var traversal: (columnCount: Int, depth: Int)?

    init(_ definition: Definition) {
      name = definition.syntax.alias.name
      self.definition = definition
      state = .unbound
    }

    /// Whether its definition is being bound.
    var isIncomplete: Bool {
      switch state {
      case .beingDefined, .workTable: true
      case .unbound, .bound, .withoutResult: false
      }
    }
  }

  /// The state of one SELECT while it is bound.
  package final class Level {
    let depth: Int
    var clause = Binder.Clause.select
    var aggregates: [AggregateCall] = []
    var windows: [BoundWindow] = []
    var namedWindows: [Syntax.Window] = []
    /// Set by `ExpressionPrinter`. It may bind a node of an expression instead of the binder.
    var interceptor: ((Syntax.Expression, Scope) throws -> Expression?)?
    var locking: [Syntax.Locking] = []
    /// Whether this is the only list of VALUES in an INSERT, which may call set-returning functions.
    var isInsertedRow = false
    /// The columns of SEARCH and CYCLE in a work table. `*` omits them, and they follow the select list.
    var carriedColumns: [ColumnID] = []
    /// The value of `merge_action()`. Set once the RETURNING list of MERGE is reached.
    var mergeAction: Expression?

    init(depth: Int) { self.depth = depth }

    var windowColumns: [ColumnID] { windows.flatMap { $0.calls.map { $0.column } } }

    /// Returns the strongest lock that the query takes on an item in FROM.
    func lock(for alias: String) -> RowLock? {
      guard !locking.isEmpty else { return nil }
      let clauses = locking.filter { $0.tables.isEmpty || $0.tables.contains { $0.name === alias } }
      guard let strength = clauses.map({ $0.lock.strength }).max() else { return nil }
      return RowLock(strength: strength, waiting: clauses.map { $0.lock.waiting }.max() ?? .waits)
    }

    func omittingCarried(_ outputs: [Output]) -> [Output] {
      carriedColumns.isEmpty ? outputs : outputs.filter { !carriedColumns.contains($0.value.column ?? -1) }
    }
  }

  let parent: Scope?
  let level: Level
  private(set) var ranges: [Range] = []
  /// The columns that an unqualified name or `*` refers to.
  private(set) var visible: [Output] = []
  var queries: [NamedQuery] = []
  /// The innermost query of this WITH clause whose definition is being bound.
  var currentQuery: NamedQuery?
  /// Set while RETURNING is bound. It is called with `old` or `new` if no item has that name.
  var rowVersion: ((String) throws -> Range?)?

  package init(parent: Scope? = nil, level: Level? = nil) {
    self.parent = parent
    self.level = level ?? Level(depth: parent.map { $0.level.depth + 1 } ?? 0)
  }

  var depth: Int { level.depth }
  /// This scope and the enclosing ones, from the inside out.
  var chain: some Sequence<Scope> { sequence(first: self, next: \.parent) }

  func add(_ range: Range) { add([range], visible: range.columns) }

  func add(_ ranges: [Range], visible: [Output]) {
    // The first lists are shared with the caller instead of being copied.
    if self.ranges.isEmpty { self.ranges = ranges } else { self.ranges += ranges }
    if self.visible.isEmpty { self.visible = visible } else { self.visible += visible }
  }

  /// Returns a scope of the same query that also sees these items.
  func extended(with ranges: [Range], visible: [Output]) -> Scope {
    let scope = Scope(parent: self, level: level)
    scope.add(ranges, visible: visible)
    return scope
  }

  func range(named qualifiers: [String], at location: Int) throws -> Range? {
    let alias = qualifiers.last
    let schema = qualifiers.count > 1 ? qualifiers[qualifiers.count - 2] : nil
    for scope in chain {
      var match: Int?
      for position in scope.ranges.indices
      where scope.ranges[position].alias === alias && (schema == nil || scope.ranges[position].schema === schema) {
        guard match == nil else {
          throw SQLError(.ambiguousAlias, "table reference \"\(alias ?? "")\" is ambiguous", at: location)
        }
        match = position
      }
      if let match { return scope.ranges[match] }
    }
    guard qualifiers == ["old"] || qualifiers == ["new"] else { return nil }
    return try chain.compactMap { $0.rowVersion }.first?(qualifiers[0])
  }

  /// Throws 42P01 if there is no such item.
  func requireRange(named qualifiers: [String], at location: Int) throws -> Range {
    guard let range = try range(named: qualifiers, at: location) else {
      throw SQLError(.undefinedTable, "missing FROM-clause entry for table \"\(qualifiers.last ?? "")\"", at: location)
    }
    return range
  }

  /// Throws 42702 if several columns have the name.
  static func find(_ name: String, in columns: [Output], at location: Int) throws -> Expression? {
    var match: Int?
    for position in columns.indices where columns[position].name === name {
      guard match == nil else {
        throw SQLError(.ambiguousColumn, "column reference \"\(name)\" is ambiguous", at: location)
      }
      match = position
    }
    return match.map { columns[$0].value }
  }

  /// Throws 42712 if two items have the same name.
  static func checkAliases(_ first: [Range], _ second: [Range]) throws {
    // A subquery without an alias has an empty name.
    for range in second
    where !range.alias.isEmpty
      && first.contains(where: {
        $0.alias === range.alias && ($0.schema == nil || range.schema == nil || $0.schema === range.schema)
      })
    {
      throw SQLError(.duplicateAlias, "table name \"\(range.alias)\" specified more than once")
    }
  }
}

/// The calls of window functions that share a partition, an order and a frame.
struct BoundWindow {
  var partition: [Expression]
  var orderValues: [Expression]
  var order: [SortOrder]
  /// Nil for the default frame.
  var frame: WindowFrame<Expression>?
  var calls: [AggregateCall] = []
}
