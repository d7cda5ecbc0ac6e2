import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes
import FSSchema

/// A column of an item in FROM. A join without an alias shares the columns of its inputs, except for those that USING merges.
final class FromColumn {
  /// The number of its marks (`TextLayout.column`).
  let number: Int
  private let ownName: String
  /// The placeholder that refers to it.
  var value: Expression
  var alias: String?
  /// For a column of a join: the column of an input, or the two that are merged.
  var inputs: [FromColumn] = []
  /// Whether it is computed by a join without an alias, so that only its name can identify it.
  var isUnqualified = false
  fileprivate var assignedName: String?

  init(number: Int, ownName: String, value: Expression) {
    self.number = number
    self.ownName = ownName
    self.value = value
  }

  /// The name that it would have without a list of aliases.
  var defaultName: String { inputs.first?.name ?? ownName }
  var name: String { assignedName ?? alias ?? defaultName }
}

/// A table, a subquery, a function or a join in FROM.
final class FromItem {
  let syntax: Syntax.Source
  private(set) var alias: Syntax.Alias?
  /// Set for a relation of the catalog.
  private(set) var relation: (current: Relation, reference: ViewDescriptor.Reference?)?
  /// The two sides of a join.
  private(set) var inputs: [FromItem] = []
  /// Its name in the stored query, and in the printed one. Nil for a join without an alias.
  private(set) var writtenName: String?
  private(set) var name: String?

  // `FromPrinter` sets the rest.

  /// The current columns, including those that were added after the query was stored.
  var columns: [FromColumn] = []
  /// The columns as the stored query knows them.
  var visible: [(name: String, column: FromColumn)] = []
  var ranges: [Scope.Range] = []
  /// The text before the alias, or for a join its condition.
  var text = ""
  /// The text after the alias.
  var suffix = ""
  /// The types in a column definition list.
  var columnTypes: [String] = []

  /// The name under which a subquery without an alias is shown.
  static let unnamedSubquery = "unnamed_subquery"

  /// Chooses a name that no other item of this or an enclosing query has, and adds it to the surroundings.
  init(_ syntax: Syntax.Source, _ printer: QueryPrinter, _ surroundings: inout QueryPrinter.Surroundings) throws {
    try StackGuard.check()
    self.syntax = syntax
    switch syntax {
    case .table(let table, let given), .sample(let table, let given, _):
      alias = given
      writtenName = table.name
      if printer.binder.view?.references.contains(where: { $0.location == table.location }) == true {
        relation = try printer.binder.relation(table, hasAlias: given != nil)
      }
    case .subquery(_, let given, _): alias = given
    case .functions(let calls, let given, _):
      alias = given
      writtenName = calls[0].call.columnName?.name ?? "?column?"
    case .jsonTable(_, let given):
      alias = given
      writtenName = "json_table"
    case .join(let join):
      alias = join.alias
      inputs = try [FromItem(join.left, printer, &surroundings), FromItem(join.right, printer, &surroundings)]
    }
    writtenName = alias?.name ?? writtenName
    guard let preferred = alias?.name ?? relation?.current.identity.name ?? writtenName else { return }
    let unique = FromNames.unique(
      preferred.isEmpty ? Self.unnamedSubquery : preferred, among: Set(surroundings.rangeNames.map(Name.init)))
    surroundings.rangeNames.append(unique)
    name = unique
  }

  var outputs: [Output] { visible.map { Output(name: $0.name, value: $0.column.value) } }
  var leaves: [FromItem] { inputs.isEmpty ? [self] : inputs.flatMap { $0.leaves } }
  var isLockable: Bool { if case .subquery = syntax { true } else { relation != nil } }
  /// The number of columns that this join merges. They come first.
  var mergedCount = 0
  var merged: ArraySlice<FromColumn> { columns.prefix(mergedCount) }
}

/// Chooses the printed names of the columns in one FROM clause.
///
/// Tables may have gained or renamed columns since the query was stored. Lists of aliases restore what the query needs:
///
/// 1. The two columns that USING merges have the same name, which no other column below that join has.
/// 2. The names within an item are distinct.
/// 3. If any column `isUnqualified`, the names of USING are distinct in the whole clause.
struct FromNames {
  private let areGlobal: Bool
  /// Never iterated.
  private var globalNames: Set<Name> = []

  static func assign(to items: [FromItem]) {
    func hasUnqualified(_ item: FromItem) -> Bool {
      item.merged.contains { $0.isUnqualified } || item.inputs.contains(where: hasUnqualified)
    }
    var names = FromNames(areGlobal: items.contains(where: hasUnqualified))
    for item in items { names.assignMerged(of: item, reserved: []) }
    for item in items { names.assignOthers(of: item, reserved: names.globalNames) }
  }

  /// Appends `_1`, `_2` and so on if the name is taken.
  static func unique(_ name: String, among taken: Set<Name>) -> String {
    var candidate = name
    var number = 0
    while taken.contains(Name(candidate)) {
      number += 1
      let suffix = "_\(number)"
      candidate = name.truncated(toBytes: 63 - suffix.utf8.count) + suffix
    }
    return candidate
  }

  /// Works from the top down, because an outer join dictates the names of the columns that it merges.
  private mutating func assignMerged(of item: FromItem, reserved: Set<Name>) {
    var taken = reserved.union(globalNames).union(item.columns.compactMap { $0.assignedName.map(Name.init) })
    for column in item.merged {
      let name = column.assignedName ?? Self.unique(column.name, among: taken)
      for same in [column] + column.inputs { same.assignedName = name }
      taken.insert(Name(name))
      if areGlobal { globalNames.insert(Name(name)) }
    }
    for input in item.inputs { assignMerged(of: input, reserved: reserved.union(item.merged.map { Name($0.name) })) }
  }

  /// Works from the bottom up, because a join's columns are named after those of its inputs. Older columns have the first choice.
  private func assignOthers(of item: FromItem, reserved: Set<Name>) {
    for input in item.inputs { assignOthers(of: input, reserved: reserved.union(item.merged.map { Name($0.name) })) }
    var taken = reserved.union(item.columns.compactMap { $0.assignedName.map(Name.init) })
    let known = Set(item.visible.map { $0.column.number })
    for column in item.columns.filter({ known.contains($0.number) }) + item.columns where column.assignedName == nil {
      column.assignedName = Self.unique(column.name, among: taken)
      taken.insert(Name(column.name))
    }
  }
}
