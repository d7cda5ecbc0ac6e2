import ArgumentParser
import FSAdmin

/// The options that select a range of primary keys.
struct KeyBounds: ParsableArguments {
  @Option(parsing: .unconditionalSingleValue, help: ArgumentHelp("Only keys with this prefix.", valueName: "key"))
  var prefix: [String] = []
  @Option(parsing: .unconditionalSingleValue, help: ArgumentHelp("The lower bound, inclusive.", valueName: "key"))
  var start: [String] = []
  @Option(parsing: .unconditionalSingleValue, help: ArgumentHelp("The upper bound, exclusive.", valueName: "key"))
  var end: [String] = []
  @OptionGroup var syntax: KeySyntax

  var isEmpty: Bool { prefix.isEmpty && start.isEmpty && end.isEmpty }

  /// Returns the parameters of a scan or a watch, each as `name=value`.
  func parameters(for table: String, in cluster: Cluster) throws(CommandError) -> [String] {
    var parameters: [String] = []
    for (name, values) in [("prefix", prefix), ("start", start), ("end", end)] where !values.isEmpty {
      let bound = try syntax.bound(values, option: "--\(name)", of: table, in: cluster)
      parameters.append("\(name)_key=\(bound.inQuery)")
    }
    return parameters
  }
}
