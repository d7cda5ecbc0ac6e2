import FSSQLTypes

/// An optional check that `plpgsql.extra_warnings` and `plpgsql.extra_errors` can name.
package enum ProceduralCheck: String, CaseIterable {
  case shadowedVariables = "shadowed_variables"
  case strictMultiAssignment = "strict_multi_assignment"
  case tooManyRows = "too_many_rows"

  /// Reads `all`, `none` or a list. Returns nil for anything else.
  package static func parse(_ setting: String) -> [ProceduralCheck]? {
    guard let names = Quoting.identifiers(in: setting, separator: ",") else { return nil }
    if names == ["all"] { return allCases }
    let checks = names.compactMap(ProceduralCheck.init(rawValue:))
    return checks.count == names.count || names == ["none"] ? checks : nil
  }
}
