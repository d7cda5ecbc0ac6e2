/// A mapping whose values are read by key. It includes the entries of merge keys (`<<`, yaml.org/type/merge.html).
///
/// An accessor returns nil if the key is absent or its value is null, and throws if the value has another type.
package struct YAMLMapping {
  private var values: [String: YAMLNode] = [:]

  /// Parses a document whose root is a mapping.
  package init(_ text: String) throws(YAMLError) {
    guard let root = try YAMLNode.parse(text) else { throw YAMLError(line: 1, problem: "the file is empty") }
    try self.init(root)
  }

  private init(_ node: YAMLNode) throws(YAMLError) {
    guard case .mapping = node.content else {
      throw YAMLError(line: node.line, problem: "expected `name: value` lines")
    }
    addMissingEntries(of: node)
  }

  /// A mapping's own entries take precedence over merged ones, and earlier merged mappings over later ones.
  private mutating func addMissingEntries(of node: YAMLNode) {
    guard case .mapping(let entries) = node.content else { return }
    var merged: [YAMLNode] = []
    for (key, value) in entries {
      if key.plainText == "<<" {
        merged = if case .sequence(let nodes) = value.content { nodes } else { [value] }
      } else if let name = key.text, values[name] == nil {
        values[name] = value
      }
    }
    for mapping in merged { addMissingEntries(of: mapping) }
  }

  /// Returns a scalar as it is written, even if it looks like a number.
  package func string(_ key: String) throws(YAMLError) -> String? {
    guard let node = value(key) else { return nil }
    return try Self.text(of: node, key: key)
  }

  /// Returns a Boolean in any spelling of YAML 1.1, such as `true`, `yes` or `on`.
  package func bool(_ key: String) throws(YAMLError) -> Bool? {
    guard let node = value(key) else { return nil }
    switch node.plainText?.lowercased() {
    case "true", "yes", "on": return true
    case "false", "no", "off": return false
    default: throw YAMLError(line: node.line, problem: "`\(key)` must be true or false")
    }
  }

  /// Returns a nested mapping whose values are scalars.
  package func strings(_ key: String) throws(YAMLError) -> [String: String]? {
    guard let node = value(key) else { return nil }
    var strings: [String: String] = [:]
    for (name, value) in try YAMLMapping(node).values.sorted(by: { $0.key < $1.key }) {
      strings[name] = try Self.text(of: value, key: name)
    }
    return strings
  }

  private func value(_ key: String) -> YAMLNode? {
    guard let node = values[key] else { return nil }
    return ["", "~", "null", "Null", "NULL"].contains(node.plainText) ? nil : node
  }

  private static func text(of node: YAMLNode, key: String) throws(YAMLError) -> String {
    guard let text = node.text else { throw YAMLError(line: node.line, problem: "`\(key)` takes a single value") }
    return text
  }
}
