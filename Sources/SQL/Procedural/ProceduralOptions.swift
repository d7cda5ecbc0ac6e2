import FSSQLPlanner
import FSSQLSession
import FSSQLTypes

/// The settings whose names begin with `plpgsql.`.
final class ProceduralOptions {
  let settings: Settings
  let checksAssertions: Bool
  let printsStrictParameters: Bool
  let nameConflict: NameConflict
  private let errors: [ProceduralCheck]
  private let warnings: [ProceduralCheck]

  init(_ settings: Settings) throws {
    self.settings = settings
    checksAssertions = try settings.get("plpgsql.check_asserts").value == "on"
    printsStrictParameters = try settings.get("plpgsql.print_strict_params").value == "on"
    nameConflict = NameConflict(keyword: try settings.get("plpgsql.variable_conflict").value) ?? .error
    errors = ProceduralCheck.parse(try settings.get("plpgsql.extra_errors").value) ?? []
    warnings = ProceduralCheck.parse(try settings.get("plpgsql.extra_warnings").value) ?? []
  }

  func enables(_ check: ProceduralCheck) -> Bool { errors.contains(check) || warnings.contains(check) }

  /// Throws the finding of a check, sends it as a warning, or ignores it.
  func report(_ finding: SQLError, of check: ProceduralCheck, _ nested: NestedStatements) throws {
    if errors.contains(check) { throw finding }
    if warnings.contains(check) { try nested.notify(finding.with(severity: .warning)) }
  }
}

extension NameConflict {
  init?(keyword: String) {
    switch keyword {
    case "error": self = .error
    case "use_variable": self = .useVariable
    case "use_column": self = .useColumn
    default: return nil
    }
  }
}
