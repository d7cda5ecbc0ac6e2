import FSSQLCatalog
import FSSQLPlanner
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// Writes the parts of a user's routine as CREATE FUNCTION would have them, for the functions `pg_get_function…`.
struct RoutinePrinter {
  private let routine: RoutineDescriptor
  private let view: SystemView

  init(_ routine: RoutineDescriptor, _ view: SystemView) {
    self.routine = routine
    self.view = view
  }

  func argumentList(withDefaults: Bool) throws -> String {
    let items = try routine.parameters.indices.filter { routine.parameters[$0].mode != .table }.map {
      position -> String in
      let value = withDefaults ? try defaultValue(at: position) : nil
      return text(of: routine.parameters[position]) + (value.map { " DEFAULT " + $0 } ?? "")
    }
    return items.joined(separator: ", ")
  }

  /// The position counts all parameters, from 0.
  func defaultValue(at position: Int) throws -> String? {
    guard routine.parameters.indices.contains(position), let stored = routine.parameters[position].defaultValue else {
      return nil
    }
    let (expression, deparser) = try view.printer.bind(stored, in: nil, isPretty: false)
    return try deparser.text(expression)
  }

  /// Nil for a procedure.
  var result: String? {
    guard routine.kind != .procedure else { return nil }
    let columns = routine.parameters.filter { $0.mode == .table }.map(text)
    guard columns.isEmpty else { return "TABLE(\(columns.joined(separator: ", ")))" }
    return (routine.returnsSet ? "SETOF " : "") + view.names.displayName(ofParameterType: routine.result)
  }

  private func text(of parameter: RoutineDescriptor.Parameter) -> String {
    let mode: String =
      switch parameter.mode {
      case .input: routine.kind == .procedure ? "IN " : ""
      case .output: "OUT "
      case .inputOutput: "INOUT "
      case .variadic: "VARIADIC "
      case .table: ""
      }
    let name: String = parameter.name.map { Quoting.identifier($0) + " " } ?? ""
    return mode + name + view.names.displayName(ofParameterType: parameter.type)
  }

  /// Returns nil if the body is a string.
  func standardBody() throws -> String? {
    guard routine.bodyForm != .string else { return nil }
    return try QueryPrinter.body(of: routine, view.session.routines.binder(forBodyOf: routine))
  }

  /// Returns the whole statement. Throws 42809 for an aggregate.
  func definition() throws -> String {
    guard routine.kind != .aggregate else {
      throw SQLError(.wrongObjectType, "\"\(routine.name)\" is an aggregate function")
    }
    let name = view.names.displayName(routine, isQualified: true)
    var lines = [
      "CREATE OR REPLACE \(routine.kind.rawValue.uppercased()) \(name)(\(try argumentList(withDefaults: true)))"
    ]
    if let result { lines.append(" RETURNS " + result) }
    lines.append(" LANGUAGE " + routine.language.rawValue)
    if !attributes.isEmpty { lines.append(" " + attributes.joined(separator: " ")) }
    for setting in routine.settings {
      let list = setting.name == "search_path" ? Quoting.identifiers(in: setting.value, separator: ",") ?? [] : []
      let values = (list.isEmpty ? [setting.value] : list).map { Quoting.standardLiteral($0) }
      lines.append(" SET \(Quoting.identifier(setting.name)) TO \(values.joined(separator: ", "))")
    }
    var tag = "$" + routine.kind.rawValue
    while routine.source.contains(tag) {
      try view.node.checkInterrupt()
      tag += "x"
    }
    lines.append(try standardBody() ?? "AS \(tag)$\(routine.source)\(tag)$")
    return lines.joined(separator: "\n") + "\n"
  }

  /// Those that differ from their defaults.
  private var attributes: [String] {
    func number(_ value: Double) -> String { Int32(exactly: value).map { String($0) } ?? String(value) }
    var words: [String] = []
    if routine.volatility != .volatile { words.append(routine.volatility.rawValue.uppercased()) }
    if routine.parallelSafety != .unsafe { words.append("PARALLEL " + routine.parallelSafety.rawValue.uppercased()) }
    if routine.isStrict { words.append("STRICT") }
    if routine.isSecurityDefiner { words.append("SECURITY DEFINER") }
    if routine.isLeakproof { words.append("LEAKPROOF") }
    if routine.cost != RoutineDescriptor.defaultCost { words.append("COST " + number(routine.cost)) }
    if routine.returnsSet, routine.rows != RoutineDescriptor.defaultRows {
      words.append("ROWS " + number(routine.rows))
    }
    return words
  }
}
