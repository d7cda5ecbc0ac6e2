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
  private(set) var showsMemory = false
  /// Nil unless the option is given.
  private(set) var showsIdentifiers: Bool?
  /// Whether the statement may have parameters, whose values the plan does not depend on.
  private(set) var isGeneric = false
  /// The format to which the rows of the result are converted, if any.
  private(set) var serialization: Formats?
  private var timing: Bool?
  private var summary: Bool?

  var showsTime: Bool { timing ?? analyzes }
  var showsSummary: Bool { summary ?? analyzes }
  var column: ResultColumn { ResultColumn(name: "QUERY PLAN", type: format == .json ? .json : .text) }

  /// Throws 42601, 22023 or 0A000.
  init(_ options: [Syntax.Option]) throws {
    for option in options { try apply(option) }
    guard analyzes || !showsTime else { throw SQLError.invalidParameter("EXPLAIN option TIMING requires ANALYZE") }
    guard analyzes || serialization == nil else {
      throw SQLError.invalidParameter("EXPLAIN option SERIALIZE requires ANALYZE")
    }
    guard !analyzes || !isGeneric else {
      throw SQLError.invalidParameter("EXPLAIN options ANALYZE and GENERIC_PLAN cannot be used together")
    }
  }

  private mutating func apply(_ option: Syntax.Option) throws {
    func isOn() throws -> Bool {
      guard let value = TextFormat.boolean(option.values.first ?? "on") else {
        throw SQLError(.syntaxError, "\(option.name) requires a Boolean value")
      }
      return value
    }
    func unrecognized(_ value: String) -> SQLError {
      SQLError(
        .invalidParameterValue, "unrecognized value for EXPLAIN option \"\(option.name)\": \"\(value)\"",
        at: option.location)
    }
    switch option.name {
    case "analyze": analyzes = try isOn()
    case "verbose": isVerbose = try isOn()
    case "costs": showsCosts = try isOn()
    case "buffers": showsBuffers = try isOn()
    case "settings": showsSettings = try isOn()
    case "rules": showsRules = try isOn()
    case "identifiers": showsIdentifiers = try isOn()
    case "timing": timing = try isOn()
    case "summary": summary = try isOn()
    case "memory": showsMemory = try isOn()
    case "generic_plan": isGeneric = try isOn()
    case "serialize":
      switch option.values.first ?? "text" {
      case "none", "off": serialization = nil
      case "text": serialization = .text
      case "binary": serialization = .binary
      case let other: throw unrecognized(other)
      }
    case "wal": if try isOn() { throw SQLError.unsupported("the EXPLAIN option WAL", at: option.location) }
    case "format":
      guard let name = option.values.first else { throw SQLError(.syntaxError, "format requires a parameter") }
      guard let named = Format(rawValue: name) else { throw unrecognized(name) }
      format = named
    default: throw SQLError(.syntaxError, "unrecognized EXPLAIN option \"\(option.name)\"", at: option.location)
    }
  }
}
