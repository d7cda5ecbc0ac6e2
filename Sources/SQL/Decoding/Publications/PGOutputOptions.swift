import FSSQLTypes
import FSSchema

/// The options that a consumer passes to `pgoutput`.
///
/// `streaming` and `two_phase` only permit further kinds of messages, for which there is never a cause.
struct PGOutputOptions {
  private(set) var publications: [String] = []
  private(set) var isBinary = false
  private(set) var sendsMessages = false

  private static let versions = 1...3

  /// Throws 22023, 42601, 42602, or 0A000 for a version of the protocol.
  init(_ options: [(name: String, value: String?)]) throws {
    guard Set(options.map { $0.name }).count == options.count else {
      throw SQLError(.syntaxError, "conflicting or redundant options")
    }
    var version = 0
    var versionMin = Self.versions.lowerBound
    for (name, value) in options {
      func isOn() throws -> Bool {
        guard let isOn = TextFormat.boolean(value ?? "on") else {
          throw SQLError(.syntaxError, "\(name) requires a Boolean value")
        }
        return isOn
      }
      switch name {
      case "proto_version":
        guard let number = Int(value ?? "") else { throw SQLError.invalidParameter("proto_version must be a number") }
        version = number
      case "publication_names":
        guard let names = Quoting.identifiers(in: value ?? "", separator: ",") else {
          throw SQLError(.invalidName, "publication_names must be a list of names")
        }
        publications = Set(names.map(Name.init)).sorted().map { $0.text }
      case "binary": isBinary = try isOn()
      case "messages": sendsMessages = try isOn()
      case "streaming": if try isOn() { versionMin = max(versionMin, 2) }
      case "two_phase": if try isOn() { versionMin = 3 }
      default: throw SQLError.invalidParameter("unrecognized pgoutput option \"\(name)\"")
      }
    }
    guard version >= versionMin, Self.versions.contains(version) else {
      throw SQLError(
        .featureNotSupported, "these options require a proto_version from \(versionMin) to \(Self.versions.upperBound)")
    }
    guard !publications.isEmpty else { throw SQLError.invalidParameter("the option publication_names is missing") }
  }
}
