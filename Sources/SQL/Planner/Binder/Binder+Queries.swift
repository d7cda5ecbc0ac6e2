import FSSQLSyntax
import FSSQLTypes

// WITH, set operations, VALUES and LIMIT. `SelectBinder` handles the clauses of SELECT.

extension Binder {
  func bind(_ query: Syntax.Query, in parent: Scope, isTopLevel: Bool = false) throws -> BoundQuery {
    try countRelation()
    if let lock = inheritedLock.take() { return try bind(query.adding(lock), in: parent) }
    let outer = try bind(query.with, in: parent, isTopLevel: isTopLevel)
    let body: BoundQuery
    switch query.body {
    case .select(let select):
      var binder = SelectBinder(self, query, in: outer)
      return try binder.bind(select)
    case .values(let rows): body = try values(rows, in: outer)
    case .setOperation(let kind, let isAll, let left, let right):
      body = try setOperation(kind, isAll: isAll, bind(left, in: outer), bind(right, in: outer), depth: outer.depth + 1)
    }
    guard query.locking.isEmpty else {
      throw SQLError.unsupported("FOR UPDATE or FOR SHARE with VALUES or a set operation")
    }
    var binder = SelectBinder(self, query, in: outer)
    return try binder.bindOrderAndLimit(of: body)
  }

  private func values(_ syntax: [[Syntax.Expression]], in parent: Scope) throws -> BoundQuery {
    let scope = Scope(parent: parent)
    let literals = try LiteralColumns(of: syntax, in: scope, self) { try unify($1, in: "VALUES").values }
    let items = try bind(rows: syntax, except: literals, in: scope)
    let evaluated = items[0].indices.filter { !literals.has($0) }
    var rows = try items.map { row in
      try evaluated.map { position in
        guard let value = row[position] else { throw SQLError(.syntaxError, "DEFAULT is not allowed in this context") }
        return value
      }
    }
    var lists: [Projection] = []
    let ids = try items[0].indices.map { position in
      let name = "column\(position + 1)"
      if let array = literals[position], let type = array.type.element {
        let id = newColumn(name, type: type, modifier: array.modifier, depth: scope.depth)
        inheritCollation(of: id, from: [Expression(.null, type: type)])
        lists.append(Projection(column: id, value: array))
        return id
      }
      let index = position - lists.count
      let (values, type, modifier) = try unify(rows.map { $0[index] }, in: "VALUES")
      for row in rows.indices { rows[row][index] = values[row] }
      let id = newColumn(name, type: type, modifier: modifier, depth: scope.depth)
      inheritCollation(of: id, from: values)
      return id
    }
    return BoundQuery(
      plan: Plan(.values(evaluated.map { ids[$0] }, rows: rows, lists: lists)),
      outputs: ids.map { Output(name: columns[$0].name, value: reference($0)) })
  }

  /// Binds the lists of VALUES, which must have the same length. Nil stands for DEFAULT, and for an item of the columns in `literals`.
  func bind(rows syntax: [[Syntax.Expression]], except literals: LiteralColumns = LiteralColumns(), in scope: Scope)
    throws -> [[Expression?]]
  {
    if literals.isComplete { return Array(repeating: syntax[0].map { _ in nil }, count: syntax.count) }
    var rows: [[Expression?]] = []
    for items in syntax {
      var row: [Expression?] = []
      row.reserveCapacity(items.count)
      for item in items {
        if literals.has(row.count) {
          row.append(nil)
          continue
        }
        row += try values(of: item, in: scope, clause: .values)
        guard row.count <= SQLLimits.columnsMax else {
          throw SQLError(.tooManyColumns, "VALUES lists can have at most \(SQLLimits.columnsMax) entries")
        }
      }
      guard row.count == (rows.first ?? row).count else {
        throw SQLError(.syntaxError, "VALUES lists must all be the same length", at: items.first?.location)
      }
      rows.append(row)
    }
    return rows
  }

  private func setOperation(_ kind: SetOperator, isAll: Bool, _ left: BoundQuery, _ right: BoundQuery, depth: Int)
    throws -> BoundQuery
  {
    guard left.outputs.count == right.outputs.count else {
      throw SQLError(.syntaxError, "each \(kind.rawValue) query must have the same number of columns")
    }
    var left = left
    var right = right
    var outputs = [ColumnID]()
    for position in left.outputs.indices {
      let (values, type, modifier) = try unify(
        [left.outputs[position].value, right.outputs[position].value], in: kind.rawValue)
      if kind != .union || !isAll { _ = try comparable(values[0]) }
      (left.outputs[position].value, right.outputs[position].value) = (values[0], values[1])
      outputs.append(newColumn(left.outputs[position].name, type: type, modifier: modifier, depth: depth))
      inheritCollation(of: outputs[position], from: values)
    }
    let first = try materialize(left)
    let second = try materialize(right)
    let plan = Plan(
      .setOperation(kind, isAll: isAll, SetColumns(output: outputs, left: first.columns, right: second.columns)),
      first.plan, second.plan)
    return BoundQuery(plan: plan, outputs: outputs.map { Output(name: columns[$0].name, value: reference($0)) })
  }

  // MARK: - WITH

  /// Returns a scope that also has the clause's queries.
  func bind(_ with: Syntax.With?, in parent: Scope, isTopLevel: Bool) throws -> Scope {
    guard let with else { return parent }
    let scope = parent.extended(with: [], visible: [])
    guard with.tables.count <= SQLLimits.relationsMax else { throw SQLError.tooComplex }
    var queries: [Scope.NamedQuery] = []
    for syntax in with.tables {
      let alias = syntax.alias
      guard !queries.contains(where: { $0.name === alias.name }) else {
        throw SQLError(
          .duplicateAlias, "WITH query name \"\(alias.name)\" specified more than once", at: syntax.location)
      }
      let definition = Scope.NamedQuery.Definition(
        syntax: syntax, isRecursive: with.isRecursive, isTopLevel: isTopLevel)
      queries.append(Scope.NamedQuery(definition))
    }
    // With RECURSIVE, a query can also use itself and later ones, which are then bound when they are first used.
    if with.isRecursive { scope.queries = queries }
    for named in queries {
      try define(named, in: scope)
      if !with.isRecursive { scope.queries.append(named) }
    }
    return scope
  }

  /// Binds a query of the WITH clause that `scope` belongs to, unless that has already begun.
  func define(_ named: Scope.NamedQuery, in scope: Scope) throws {
    guard case .unbound = named.state else { return }
    let definition = named.definition
    named.state = .beingDefined
    let outer = exchange(&scope.currentQuery, with: named)
    defer { scope.currentQuery = outer }
    let recursion =
      definition.isRecursive ? try recursive(definition.syntax, as: named, in: scope) : nil
    let (query, verb) =
      try recursion.map { ($0, "SELECT") } ?? bind(definition.syntax.statement, in: scope, isTopLevel: false)
    if definition.syntax.search != nil || definition.syntax.cycle != nil, named.traversal == nil {
      throw SQLError(.syntaxError, "WITH query is not recursive", at: definition.syntax.location)
    }
    guard verb == "SELECT" || definition.isTopLevel else {
      throw SQLError(
        .featureNotSupported, "WITH clause containing a data-modifying statement must be at the top level",
        at: definition.syntax.location)
    }
    let (plan, outputs) = try materialize(query)
    let table = CommonTable(named.name, plan, columns: outputs)
    table.isMaterialized = definition.syntax.isMaterialized == true
    guard table.height <= SQLLimits.heightMax else { throw SQLError.tooComplex }
    named.columns = try Self.rename(
      outputs.map { Output(name: columns[$0].name, value: reference($0)) }, definition.syntax.alias)
    named.state = verb != "SELECT" && outputs.isEmpty ? .withoutResult : .bound(table)
    if verb != "SELECT" { sideEffects.append(table) }
  }

  /// Returns the query that a further reference should read. With NOT MATERIALIZED, each reference gets a copy of its own, which
  /// the optimizer inlines (`InlineCommonTable`). `owner` is the scope of the WITH clause.
  func instance(of named: Scope.NamedQuery, in owner: Scope) throws -> Scope.NamedQuery {
    guard named.definition.syntax.isMaterialized == false, case .bound(let table) = named.state, table.references > 0,
      table.outerColumns.isEmpty, !table.plan.isVolatile, mayInline(by: .inlineCommonTable)
    else { return named }
    let copy = Scope.NamedQuery(named.definition)
    let scope = Scope(parent: owner.parent, level: owner.level)
    scope.queries =
      named.definition.isRecursive
      ? owner.queries.map { $0 === named ? copy : $0 } : Array(owner.queries.prefix { $0 !== named })
    try define(copy, in: scope)
    return copy
  }

  /// Binds a query of the form `first UNION second`, in whose second part the name stands for the previous round's rows.
  private func recursive(
    _ syntax: Syntax.WithQuery, as named: Scope.NamedQuery, in parent: Scope
  ) throws -> BoundQuery? {
    guard case .query(let query) = syntax.statement,
      case .setOperation(.union, let isAll, let leftSyntax, let rightSyntax) = query.body
    else { return nil }
    try StackGuard.check()
    let scope = try bind(query.with, in: parent, isTopLevel: false)
    var left = try bind(leftSyntax, in: scope)
    let traversal = try TraversalColumns(syntax, firstTerm: left.outputs, in: scope, self)
    if let traversal {
      try TraversalColumns.checkTerms(leftSyntax, rightSyntax)
      left = try traversal.firstTerm(left)
      named.traversal = (traversal.count, scope.depth + 1)
    }
    let workTable = newColumn(named.name, type: .int8, depth: -1)
    let typed = left.outputs.map { output -> Output in
      let type: SQLType = output.value.type == .unknown ? .text : output.value.type
      var value = Expression(.null, type: type, modifier: output.value.modifier)
      if usesCollations { value.collation = CollationDerivation(of: [output.value], columns: columns).effective }
      return Output(name: output.name, value: value)
    }
    (named.columns, named.state) = (try Self.rename(typed, syntax.alias), .workTable(workTable, references: 0))
    var right = try bind(rightSyntax, in: scope)
    var binder = SelectBinder(self, query, in: scope)
    guard case .workTable(_, references: 1) = named.state else {
      guard traversal == nil else { throw SQLError(.syntaxError, "WITH query is not recursive", at: syntax.location) }
      return try binder.bindOrderAndLimit(of: setOperation(.union, isAll: isAll, left, right, depth: scope.depth + 1))
    }
    guard query.order.isEmpty, query.limit == nil, query.offset == nil, query.locking.isEmpty else {
      throw SQLError.unsupported("ORDER BY, LIMIT, OFFSET or a locking clause in a recursive query")
    }
    try checkRecursiveTerm(right.plan, workTable, named.name)
    if let traversal { right = try traversal.recursiveTerm(right, after: left) }
    for position in left.outputs.indices {
      left.outputs[position].value = try resolvingUnknown(left.outputs[position].value)
    }
    var result = try setOperation(.union, isAll: isAll, left, right, depth: scope.depth + 1)
    for (position, (output, first)) in zip(result.outputs, typed).enumerated()
    where output.value.type.oid != first.value.type.oid || output.value.modifier != first.value.modifier {
      throw SQLError(
        .datatypeMismatch,
        "recursive query \"\(named.name)\" column \(position + 1) has type \(first.value.type.displayName) in non-recursive term but type \(output.value.type.displayName) overall",
        hint: "Cast the output of the non-recursive term to the correct type.")
    }
    guard zip(result.outputs, typed).allSatisfy({ CollationBinder(self).agree($0.value, $1.value) }) || isLenient else {
      throw SQLError(
        SQLState("42P21"), "the terms of recursive query \"\(named.name)\" have different collations",
        hint: "Use the COLLATE clause to set the collation of the non-recursive term.")
    }
    if case .setOperation(_, _, let columns) = result.plan.operation {
      result.plan.operation = .recursion(workTable: workTable, isAll: isAll, columns)
    }
    return result
  }

  private func checkRecursiveTerm(_ plan: Plan, _ workTable: ColumnID, _ name: String) throws {
    var place: String?
    plan.forEach { node in
      let reads = node.inputs.map { $0.freeColumns.contains(workTable) }
      if node.expressions.contains(where: { $0.freeColumns.contains(workTable) }) { place = "a subquery" }
      switch node.operation {
      case .aggregate(_, let calls) where reads[0] && !calls.isEmpty: place = "a query with aggregate functions"
      case .join(let join) where join.kind != .inner && (reads[1] || reads[0] && join.kind == .full):
        place = "an outer join"
      case .setOperation(.except, _, _) where reads[1]: place = "EXCEPT"
      default: break
      }
    }
    if let place {
      throw SQLError(.invalidRecursion, "recursive reference to query \"\(name)\" must not appear within \(place)")
    }
  }
}
