import FSSQLPlanner
import FSSQLTypes

extension RuleSet {
  /// Reads a value of `filestore.disabled_rules`: names that are separated by commas, or `all`. Throws 22023.
  init(setting: String) throws {
    self = []
    for name in setting.asciiLowercased.split(whereSeparator: { $0 == "," || $0.isWhitespace }) {
      let named = OptimizerRule.allCases.filter { name == "all" || $0.rawValue == name }
      guard !named.isEmpty else {
        throw SQLError(
          .invalidParameterValue, "invalid value for parameter \"filestore.disabled_rules\": \"\(name)\"",
          hint: "Available rules: \(OptimizerRule.allCases.map { $0.rawValue }.joined(separator: ", ")).")
      }
      for rule in named { formUnion(RuleSet(rule)) }
    }
  }
}
