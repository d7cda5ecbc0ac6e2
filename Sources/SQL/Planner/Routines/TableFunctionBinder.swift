import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes
import FSSchema

/// Binds the functions of one item in FROM (PostgreSQL's manual, section 7.2.1.4).
///
/// A built-in function with output parameters returns their values as columns. Any other function returns one column. If that is a
/// row, a projection above the scan selects its fields.
struct TableFunctionBinder {
  private let binder: Binder
  private let scope: Scope
  /// The name of the item.
  let name: String
  private(set) var calls: [(call: Expression, columns: [ColumnID])] = []
  private var projections: [Projection] = []
  private var ordinality: ColumnID?
  /// The columns that the query sees.
  private(set) var columns: [ColumnID] = []

  init(_ binder: Binder, _ syntax: [Syntax.TableFunction], alias: String?, hasOrdinality: Bool, in scope: Scope) throws
  {
    self.binder = binder
    self.scope = scope
    name = alias ?? syntax[0].call.columnName?.name ?? "?column?"
    let items = try syntax.flatMap(Self.splittingUnnest)
    for item in items {
      do { try add(item, isOnly: items.count == 1) } catch let error as SQLError {
        throw error.located(at: item.call.location)
      }
    }
    guard hasOrdinality else { return }
    let column = binder.newColumn("ordinality", of: name, type: .int8, depth: scope.depth)
    ordinality = column
    columns.append(column)
  }

  var plan: Plan { Plan(.functions(calls, ordinality: ordinality)).projecting(projections) }
  /// The type of the whole item, if it is the result of one function.
  var type: SQLType? { calls.count == 1 && ordinality == nil ? calls[0].call.type : nil }

  /// Returns the query of the item's only function in place of its call, if that is possible.
  func inlinedPlan() throws -> Plan? {
    guard calls.count == 1, ordinality == nil,
      let (plan, values) = try SetFunctionInliner(binder: binder).body(of: calls[0].call, depth: scope.depth)
    else { return nil }
    guard calls[0].call.type.isRow else { return plan.projecting([Projection(column: columns[0], value: values[0])]) }
    return plan.projecting(
      projections.map { projection in
        guard case .field(let position) = projection.value.operation else {
          preconditionFailure("each projection selects a field")
        }
        return Projection(column: projection.column, value: values[position])
      })
  }

  /// `unnest(a, b)` stands for `ROWS FROM (unnest(a), unnest(b))`.
  static func splittingUnnest(_ item: Syntax.TableFunction) throws -> [Syntax.TableFunction] {
    guard case .call(let call) = item.call.kind, call.name.name == "unnest", call.arguments.count > 1,
      call.isPositional, call.name.schema ?? "pg_catalog" == "pg_catalog"
    else { return [item] }
    guard item.columns.isEmpty else {
      throw SQLError(.syntaxError, "UNNEST() with multiple arguments cannot have a column definition list")
    }
    return call.arguments.map { argument in
      var part = item
      part.call.kind = .call(
        Syntax.Call(name: Syntax.Name(schema: "pg_catalog", name: "unnest"), arguments: [argument]))
      return part
    }
  }

  private mutating func add(_ item: Syntax.TableFunction, isOnly: Bool) throws {
    var call = try binder.resolvingUnknown(binder.bind(item.call, in: scope, clause: .from))
    guard !call.arguments.contains(where: \.returnsSet) else {
      throw SQLError(.featureNotSupported, "set-returning functions must appear at top level of FROM")
    }
    if !item.columns.isEmpty { call = try applying(item.columns, to: call) }
    let own = call.function.flatMap { $0.returnsSet ? $0.fields : nil } ?? []
    guard own.isEmpty, call.type.isRow else {
      let parameter = call.routine?.descriptor.parameters.first { $0.mode.isOutput }?.name
      let single = Field(parameter ?? (isOnly ? name : item.call.columnName?.name ?? "?column?"), call.type)
      let ids = (own.isEmpty ? [single] : call.type == .record ? call.fields : own).map(newColumn)
      for id in ids { binder.inheritCollation(of: id, from: [call]) }
      calls.append((call, ids))
      columns += ids
      return
    }
    guard call.type.isComposite || !call.fields.isEmpty else {
      throw SQLError(.syntaxError, "a column definition list is required for functions returning \"record\"")
    }
    let row = binder.newColumn(name, like: call, depth: scope.depth)
    calls.append((call, [row]))
    for (position, field) in fields(of: call, at: item.call.location) {
      let value = Expression(.field(position), [binder.reference(row)], type: field.type, modifier: field.modifier)
      let column = newColumn(field)
      projections.append(Projection(column: column, value: value))
      columns.append(column)
    }
  }

  /// Returns the fields of a row with their positions. A view sees those that the result of a user's function had when the view
  /// was created, under their names of that time.
  private func fields(of call: Expression, at location: Int) -> [(Int, Field)] {
    let fields = call.type.fields ?? call.fields
    let all = Array(zip(fields.indices, fields))
    guard call.routine != nil, call.type.isComposite else { return all }
    if binder.view == nil, let own = binder.references.lastIndex(where: { $0.location == location }) {
      binder.references[own].columns = fields.map { .init(id: $0.id, name: $0.name) }
    }
    guard let frozen = binder.view?.references.first(where: { $0.location == location })?.columns else { return all }
    return frozen.compactMap { column -> (Int, Field)? in
      guard let position = fields.firstIndex(where: { $0.id == column.id }) else { return nil }
      return (position, Field(column.name, fields[position].type, modifier: fields[position].modifier))
    }
  }

  private func newColumn(_ field: Field) -> ColumnID {
    binder.newColumn(field.name, of: name, type: field.type, modifier: field.modifier, depth: scope.depth)
  }

  /// Gives the call of a function that returns `record` the fields of a column definition list.
  private func applying(_ list: [(name: String, type: Syntax.TypeName)], to call: Expression) throws -> Expression {
    let routine = call.routine
    guard call.type == .record, (routine?.fields ?? call.function?.fields ?? []).isEmpty else {
      throw SQLError(
        .syntaxError,
        call.type.isRow
          ? "a column definition list is redundant for a function whose columns are known"
          : "a column definition list is only allowed for functions returning \"record\"")
    }
    guard list.count <= SQLLimits.columnsMax else {
      throw SQLError(.tooManyColumns, "column definition lists can have at most \(SQLLimits.columnsMax) entries")
    }
    var seen: Set<Name> = []
    let fields = try list.map { column -> Field in
      guard seen.insert(Name(column.name)).inserted else {
        throw SQLError(.duplicateColumn, "column name \"\(column.name)\" specified more than once")
      }
      let (type, modifier) = try binder.resolve(column.type)
      guard type == .record || type.category != .pseudo && type != .unknown else {
        throw SQLError(.invalidTableDefinition, "column \"\(column.name)\" has pseudo-type \(type.displayName)")
      }
      return Field(column.name, type, modifier: modifier)
    }
    guard let routine else {
      // A constructor labels its values with its own fields, so it must keep them.
      var result = call.fieldValues == nil ? call : Expression(.coalesce, [call], type: .record)
      result.fields = fields
      return binder.populating(result, fields)
    }
    let typed = BoundRoutine(
      routine.descriptor, declared: routine.declared, fields: fields, writtenArguments: routine.writtenArguments,
      chosenBy: routine.choosers)
    return try binder.call(typed, call.arguments)
  }
}
