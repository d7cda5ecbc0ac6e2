import FSSQLTypes

/// The properties in an extension's control file, which has lines such as `comment = 'Utilities'`.
package struct ExtensionControl {
  package private(set) var defaultVersion: String?
  package private(set) var comment: String?
  package private(set) var schema: String?
  package private(set) var requires: [String] = []
  /// The required extensions that must not be moved afterwards.
  package private(set) var unmovable: [String] = []
  package private(set) var isRelocatable = false
  package private(set) var needsSuperuser = true
  /// Replaces `MODULE_PATHNAME` in scripts.
  package private(set) var modulePath: String?
  /// Describes a property that keeps the extension from being installed.
  package private(set) var unsupportedFeature: String?

  /// Adds the properties of a file. Throws 42601 or 22023.
  mutating func read(_ text: [UInt8], from file: String, isSecondary: Bool) throws {
    func invalid(_ problem: String) -> SQLError { SQLError(.syntaxError, "\(problem) in control file \"\(file)\"") }
    for (index, line) in text.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false).enumerated() {
      var rest = line.drop(while: \.isSpace)
      guard rest.first?.is("#") == false else { continue }
      let name = String(utf8: rest.prefix { $0.isLetter || $0.isDigit || $0.is("_") })
      rest = rest.dropFirst(name.utf8.count).drop(while: \.isSpace)
      if rest.first?.is("=") == true { rest = rest.dropFirst().drop(while: \.isSpace) }
      guard !name.isEmpty, let value = Self.readValue(&rest), rest.drop(while: \.isSpace).first?.is("#") ?? true else {
        throw invalid("syntax error on line \(index + 1)")
      }
      guard !isSecondary || name != "directory" && name != "default_version" else {
        throw invalid("parameter \"\(name)\" is not allowed")
      }
      guard try set(name, to: value) else { throw invalid("unrecognized parameter \"\(name)\"") }
    }
    guard !isRelocatable || schema == nil else { throw invalid("a relocatable extension has the parameter \"schema\"") }
  }

  /// Reads a word, or a string in which a quote is doubled or follows a backslash. Returns nil if there is neither.
  private static func readValue(_ rest: inout ArraySlice<UInt8>) -> String? {
    guard rest.first?.is("'") == true else {
      let word = rest.prefix { !$0.isSpace && !$0.is("#") }
      rest = rest.dropFirst(word.count)
      return word.isEmpty ? nil : String(utf8: word)
    }
    rest.removeFirst()
    var value: [UInt8] = []
    while let byte = rest.popFirst() {
      if byte.is("\\"), let escaped = rest.popFirst() {
        value.append(escaped.is("n") ? 0x0A : escaped.is("t") ? 0x09 : escaped)
      } else if !byte.is("'") {
        value.append(byte)
      } else if rest.first == byte {
        value.append(rest.removeFirst())
      } else {
        return String(utf8: value)
      }
    }
    return nil
  }

  /// Returns false for an unknown parameter.
  private mutating func set(_ name: String, to value: String) throws -> Bool {
    func boolean() throws -> Bool {
      guard let result = TextFormat.boolean(value) else {
        throw SQLError.invalidParameter("parameter \"\(name)\" requires a Boolean value")
      }
      return result
    }
    func list() throws -> [String] {
      guard let names = Quoting.identifiers(in: value, separator: ",") else {
        throw SQLError.invalidParameter("parameter \"\(name)\" must be a list of extension names")
      }
      return names.filter { !$0.isEmpty }
    }
    switch name {
    case "default_version": defaultVersion = value
    case "comment": comment = value
    case "schema": schema = value
    case "module_pathname": modulePath = value
    case "requires": requires = try list()
    case "no_relocate": unmovable = try list()
    case "relocatable": isRelocatable = try boolean()
    case "superuser": needsSuperuser = try boolean()
    // A script never runs with more rights than the role that installs it.
    case "trusted": _ = try boolean()
    case "directory": unsupportedFeature = "an extension whose scripts are in another directory"
    case "encoding":
      if TextEncoding(name: value)?.isUTF8 != true { unsupportedFeature = "an extension's script that is not in UTF-8" }
    default: return false
    }
    return true
  }
}
