import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

/// The options of EXPLAIN, with PostgreSQL's defaults.
struct ExplainOptions {
  enum Format: String { case text, json, yaml, xml }

  private(set) var format = Format.text
  private(set) var analyzes = false
  private(set) var isVerbose = false
  private(set) var showsCosts = true
  private(set) var showsBuffers = false
  private(set) var showsSettings = false
  private(set) var showsRules = false
  private var timing: Bool?
  private var summary: Bool?

  var showsTime: Bool { timing ?? analyzes }
  var showsSummary: Bool { summary ?? analyzes }
  var column: ResultColumn { ResultColumn(name: "QUERY PLAN", type: format == .json ? .json : .text) }

  /// Throws 42601, 22023 or 0A000.
  init(_ options: [Syntax.Option]) throws {
    for option in options { try apply(option) }
    guard analyzes || !showsTime else { throw SQLError.invalidParameter("EXPLAIN option TIMING requires ANALYZE") }
  }

  private mutating func apply(_ option: Syntax.Option) throws {
    func isOn() throws -> Bool {
      guard let value = TextFormat.boolean(option.values.first ?? "on") else {
        throw SQLError(.syntaxError, "\(option.name) requires a Boolean value")
      }
      return value
    }
    switch option.name {
    case "analyze": analyzes = try isOn()
    case "verbose": isVerbose = try isOn()
    case "costs": showsCosts = try isOn()
    case "buffers": showsBuffers = try isOn()
    case "settings": showsSettings = try isOn()
    case "rules": showsRules = try isOn()
    case "timing": timing = try isOn()
    case "summary": summary = try isOn()
    case "serialize" where option.values == ["none"] || option.values == ["off"]: break
    case "wal", "memory", "generic_plan", "serialize":
      guard try option.name == "serialize" || isOn() else { break }
      throw SQLError.unsupported("the EXPLAIN option \(option.name.uppercased())", at: option.location)
    case "format":
      guard let name = option.values.first else { throw SQLError(.syntaxError, "format requires a parameter") }
      guard let named = Format(rawValue: name) else {
        throw SQLError(
          .invalidParameterValue, "unrecognized value for EXPLAIN option \"format\": \"\(name)\"", at: option.location)
      }
      format = named
    default: throw SQLError(.syntaxError, "unrecognized EXPLAIN option \"\(option.name)\"", at: option.location)
    }
  }
}
