/// Recognizes the variables that Kubernetes and Docker give to a container for each service or linked container that it
/// can reach. For a service named `filestored` or `filestored-…`, they look like settings.
///
///     NAME_SERVICE_HOST  NAME_SERVICE_PORT  NAME_SERVICE_PORT_HTTPS            Kubernetes
///     NAME_PORT=tcp://…  NAME_PORT_7101_TCP  NAME_PORT_7101_TCP_ADDR  …        both
///     NAME_NAME=/web/filestored  NAME_ENV_VARIABLE                             Docker
enum ServiceLinks {
  private static let protocols: [Substring] = ["TCP", "UDP", "SCTP"]

  /// `FILESTORED_PORT=7101` is not such a variable: its author expects an effect, and must learn that it has none.
  static func contains(name: String, value: String) -> Bool {
    let words = name.split(separator: "_")
    return words.indices.dropFirst().contains { isSuffix(Array(words[$0...]), value: value) }
  }

  private static func isSuffix(_ words: [Substring], value: String) -> Bool {
    switch words[0] {
    case "SERVICE": words == ["SERVICE", "HOST"] || words.starts(with: ["SERVICE", "PORT"])
    case "PORT" where words.count == 1: protocols.contains { value.hasPrefix($0.lowercased() + "://") }
    case "PORT": words.count >= 3 && UInt16(words[1]) != nil && protocols.contains(words[2])
    case "NAME": words.count == 1 && value.hasPrefix("/")
    case "ENV": words.count > 1
    default: false
    }
  }
}
