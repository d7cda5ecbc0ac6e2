import FSSQLCatalog
import FSSQLFunctions
import FSSQLSyntax
import FSSQLTypes

/// Keeps what release 1.1 cannot parse or bind out of the catalog until cluster version 3 (Docs/Decisions/0227).
///
/// A statement that stores nothing may use every feature at any version. Each kind of feature is declared in one place:
///
/// | Feature | Declared by | Checked in |
/// |---|---|---|
/// | Syntax | `NewerSyntax` | the text that is stored |
/// | Functions and operators | `FunctionTable.addNew` | the binder, and the calls in a quoted body |
/// | Types | `SQLType.isNew`, which needs no change | the binder, and the entry that is saved |
/// | Anything else in a query | a call of `Binder.noteNewConstruct` | views, policies and standard bodies |
/// | Anything else in an expression | `Expression.newConstruct` | defaults, checks, indexes and similar expressions |
///
/// All checks throw 55000.
package struct UpgradeGate {
  private let context: any PlanningContext

  /// Returns nil if the cluster may store everything.
  package init?(_ context: any PlanningContext) {
    guard context.clusterVersion < .third else { return nil }
    self.context = context
  }

  package func reject(_ feature: String) throws { try context.require(.third, for: "\(feature) in a definition") }

  /// Checks the syntax of statements that have been bound.
  func check(statements text: String) throws {
    context.charge(work: Parser.work(bytes: text.utf8.count))
    if let feature = try Parser.outline(of: Array(text.utf8)).newerSyntax { try reject(feature) }
  }

  /// Checks statements in the quoted body of a routine. They are bound only when they run, so their names decide.
  package func check(body text: [UInt8], names: NameResolver) throws {
    context.charge(work: Parser.work(bytes: text.count))
    let outline = try Parser.outline(of: text)
    if let feature = outline.newerSyntax { try reject(feature) }
    for (name, argumentCount) in outline.calls where name.schema ?? "pg_catalog" == "pg_catalog" {
      let fitting = context.functions.named(name.name).filter {
        $0.parameters.count == argumentCount || $0.traits.contains(.variadic)
      }
      let isNew =
        fitting.isEmpty ? Syntax.JSON.isConstruct(name, argumentCount: argumentCount) : fitting.allSatisfy(\.isNew)
      guard isNew, try names.routines(named: name).isEmpty else { continue }
      try reject("the function \(name.name)")
    }
    // The type of a string is not known yet. One that refers to a document or a variable, and is a valid path, is taken for a path.
    for string in outline.strings where string.contains(UInt8(ascii: "$")) {
      if JSONPath.hasNewerSyntax(in: .bytes(string), of: .jsonpath) { try reject("newer syntax of jsonpath") }
    }
    let types = outline.types.filter { $0.schema ?? "pg_catalog" == "pg_catalog" }
    try check(types: types.compactMap { SQLType(name: $0.name) })
  }

  package func check(types: [SQLType]) throws {
    if let type = types.first(where: \.isNew) { try reject("the type \(type.displayName)") }
  }

  /// Checks the types of columns, fields, parameters and operands.
  package func check(_ entry: CatalogEntry) throws {
    switch entry {
    case .table(let table): try check(types: table.columns.map(\.type))
    case .view(let view): try check(types: view.columns.map(\.type))
    case .type(let type): try check(types: type.columns.map(\.type))
    case .routine(let routine): try check(types: routine.types)
    case .addOn(let addOn): try check(types: addOn.operation?.types ?? [])
    case .database, .schema, .sequence, .enumeration, .publication, .statistics: break
    }
  }
}
