import FSEncoding
import FSRing
import FSTables
import FSYAML

/// The unvalidated settings from the file, the environment and the flags. For each setting, the last source wins.
package struct RawSettings: Sendable {
  package private(set) var values: [Setting: RawSetting] = [:]
  package private(set) var errors: [String] = []

  package init() {}

  package subscript(setting: Setting) -> RawSetting? { values[setting] }

  /// Reads the YAML file, which must be one mapping of known settings.
  package mutating func readFile(_ path: String) throws(ConfigurationError) {
    let bytes: [UInt8]
    do throws(SystemError) { bytes = try FileSystem.read(path, limit: 1 << 20) } catch {
      throw ConfigurationError("\(error)")
    }
    guard let text = String(validating: bytes, as: UTF8.self) else {
      throw ConfigurationError("\(path): the file is not UTF-8")
    }
    try readYAML(text, path: path)
  }

  package mutating func readYAML(_ text: String, path: String) throws(ConfigurationError) {
    let root: YAMLNode?
    do throws(YAMLError) { root = try YAMLNode.parse(text) } catch {
      throw ConfigurationError("\(path):\(error.line): \(error.problem)")
    }
    guard let root else { throw ConfigurationError("\(path): the file is empty") }
    guard case .mapping(let mapping) = root.content else {
      throw ConfigurationError("\(path):\(root.line): expected `setting: value` lines")
    }
    for (key, value) in mapping { read(key, value, path) }
  }

  private mutating func read(_ key: YAMLNode, _ value: YAMLNode, _ path: String) {
    let place = "\(path):\(key.line)"
    let name = key.text ?? "?"
    guard let setting = Setting(rawValue: name) else {
      guard ClusterSetting(name: name) == nil else {
        return errors.append("\(place): `\(name)` applies to the whole cluster; use `fscluster settings set \(name)`")
      }
      errors.append("\(place): unknown setting `\(name)`\(nearest(to: name, among: Setting.allCases.map(\.rawValue)))")
      return
    }
    switch value.content {
    case .scalar(let text, _): store(setting, .text(text), .file(path, line: key.line))
    case .mapping(let mapping): storeMapping(setting, mapping, path, place)
    case .sequence: errors.append("\(place): `\(name)` takes a value, not a list")
    }
  }

  private mutating func storeMapping(
    _ setting: Setting, _ mapping: [(key: YAMLNode, value: YAMLNode)], _ path: String, _ place: String
  ) {
    var fields: [RawValue.Field] = []
    for (key, value) in mapping {
      guard let name = key.text, let text = value.text else {
        errors.append("\(path):\(key.line): `\(setting.rawValue)` must contain only `name: value` lines")
        return
      }
      fields.append(RawValue.Field(name: name, text: text, line: key.line))
    }
    guard setting == .peers || setting == .log else {
      errors.append("\(place): `\(setting.rawValue)` takes a single value")
      return
    }
    store(setting, .mapping(fields), .file(path, line: Int(place.split(separator: ":").last ?? "0") ?? 0))
  }

  /// Reads the variables that begin with `FILESTORED_`. A variable that matches no setting is an error, unless a
  /// container platform has injected it.
  package mutating func readEnvironment(_ variables: [(name: String, value: String)]) {
    for (name, value) in variables where name.hasPrefix("FILESTORED_") {
      guard let setting = Setting.allCases.first(where: { $0.environmentName == name }) else {
        if ServiceLinks.contains(name: name, value: value) { continue }
        let hint = nearest(to: name, among: Setting.allCases.map(\.environmentName))
        errors.append("environment \(name): unknown setting\(hint)")
        continue
      }
      store(setting, .text(value), .environment(name))
    }
  }

  package mutating func readFlag(_ setting: Setting, _ text: String) {
    store(setting, .text(text), .flag(setting.flagName))
  }

  private mutating func store(_ setting: Setting, _ value: RawValue, _ source: SettingSource) {
    values[setting] = RawSetting(value: value, source: source)
  }
}

/// Returns a "did you mean" suggestion if a known name is within an edit distance of two.
private func nearest(to name: String, among known: [String]) -> String {
  let candidates = known.filter { editDistance(from: $0, to: name) <= 2 }
  return candidates.first.map { "; did you mean `\($0)`?" } ?? ""
}
