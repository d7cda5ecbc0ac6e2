import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes

/// Binds a RETURNING list, in which `old` and `new` name the versions of a row before and after the change.
///
/// The table's columns hold the new row, or the old one after a deletion. So `new` is the table's columns unless the row was deleted,
/// and `old` is a set of copies that the operator fills (`ChangeColumns`). Both are defined only when the list names them.
///
/// Any other meaning of these names takes precedence, including the variables of a trigger function, as in PostgreSQL 15.
final class ReturningBinder {
  private let binder: Binder
  private let target: ModificationTarget
  /// Nil if it can differ between rows.
  private let event: TriggerEvent?
  private let scope: Scope
  private(set) var changeColumns = ChangeColumns()
  private var ranges: [Scope.Range] = []

  init(_ binder: Binder, _ target: ModificationTarget, event: TriggerEvent?, in scope: Scope) {
    self.binder = binder
    self.target = target
    self.event = event
    self.scope = scope
  }

  func bind(_ list: [Syntax.Target]) throws -> [Output] {
    scope.rowVersion = { try self.range(named: $0) }
    defer { scope.rowVersion = nil }
    let outputs = try binder.bind(list, in: scope, clause: .returning)
    if changeColumns.readsOldRow {
      let used: ColumnSet = outputs.reduce(into: []) { $0.formUnion($1.value.freeColumns) }
      changeColumns.old.removeAll { !used.contains($0.copy) }
    }
    return outputs
  }

  /// The event of each row, as text.
  var action: Expression {
    if let event { return Expression(.text(event.rawValue), type: .text) }
    let column = changeColumns.event ?? binder.newColumn("merge_action", type: .text, depth: scope.depth)
    changeColumns.event = column
    return binder.reference(column)
  }

  /// Returns an expression that has `otherwise` for a deleted row.
  func ofNewRow(_ value: Expression, otherwise: Datum = .null) -> Expression {
    self.value(value, unless: .delete, otherwise: otherwise)
  }

  private func value(_ value: Expression, unless excluded: TriggerEvent, otherwise: Datum = .null) -> Expression {
    if let event, event != excluded { return value }
    var result = Expression(
      .conditional, [isOther(than: excluded), value, Expression(otherwise, type: value.type)], type: value.type,
      modifier: value.modifier)
    result.fields = value.fields
    result.access = value.access
    return result
  }

  private func isOther(than excluded: TriggerEvent) -> Expression {
    if let event { return Expression(.bool(event != excluded), type: .bool) }
    guard let differs = binder.context.functions.named("<>").first(where: { $0.parameters == [.text, .text] }) else {
      preconditionFailure("text can be compared")
    }
    return Expression(.call(differs), [action, Expression(.text(excluded.rawValue), type: .text)], type: .bool)
  }

  private func range(named name: String) throws -> Scope.Range? {
    if let known = ranges.first(where: { $0.alias === name }) { return known }
    guard !binder.hasVariable(named: name) else { return nil }
    let excluded: TriggerEvent = name == "old" ? .insert : .delete
    let columns = name == "old" ? try oldColumns() : target.source.visible
    var range = Scope.Range(
      alias: name, columns: columns.map { Output(name: $0.name, value: value($0.value, unless: excluded)) })
    range.relation = target.relations.last?.identity.oid
    // The system columns belong to the row that the table's columns hold.
    if let event, event != excluded, name == "new" || event == .delete { range.scan = target.source.ranges[0].scan }
    range.presenceTest = value(Expression(.bool(true), type: .bool), unless: excluded)
    ranges.append(range)
    return range
  }

  private func oldColumns() throws -> [Output] {
    guard event == nil || event == .update else { return target.source.visible }
    guard !target.source.visible.contains(where: \.value.hasSubquery) else {
      throw SQLError.unsupported("OLD in RETURNING for a view that has a subquery in its select list")
    }
    let copies = binder.newColumns(of: target.scan.table, alias: "old", depth: scope.depth)
    changeColumns.old = zip(target.scan.columns, copies).map { (column: $0, copy: $1) }
    return target.columns(over: copies.map { binder.reference($0) })
  }
}
