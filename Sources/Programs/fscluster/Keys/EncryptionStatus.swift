import FSAdmin
import FoundationEssentials

/// The response of `GET /v1/encryption`.
struct EncryptionStatus: Codable, Equatable {
  var node: String
  var enabled: Bool
  var key: String?
  /// In RFC 3339 format.
  var keyCreated: String?
  var oldKeys: Int
  var hasPlaintext: Bool
  /// From 0 to 1.
  var progress: Double
  /// Nil unless the node is re-encrypting.
  var stage: String?
  var waitingFor: String?

  enum CodingKeys: String, CodingKey {
    case node, enabled, key, progress, stage
    case keyCreated = "key_created"
    case oldKeys = "old_keys"
    case hasPlaintext = "has_plaintext"
    case waitingFor = "waiting_for"
  }

  static func print(_ nodes: [EncryptionStatus], asJSON: Bool) {
    guard !asJSON else { return Console.out(Console.json(nodes)) }
    let rows = nodes.map {
      [$0.node, $0.key ?? "-", $0.age, "\($0.oldKeys)", $0.hasPlaintext ? "yes" : "no", $0.state]
    }
    let header = ["NODE", "DATA KEY", "AGE", "OLD KEYS", "PLAINTEXT", "STATE"]
    Pretty.listing(header, rows, ifEmpty: "None of the nodes responded.").forEach(Console.out)
  }

  private var age: String {
    guard let created = keyCreated.flatMap({ try? Date($0, strategy: .iso8601) }) else { return "-" }
    let seconds = max(0, Date().timeIntervalSince(created))
    return seconds < 86_400 ? Pretty.seconds(seconds) : Pretty.count(Int(seconds / 86_400), "day")
  }

  var state: String {
    guard enabled else { return "not encrypted" }
    guard stage != nil else { return "encrypted" }
    let waiting = waitingFor.map { ", waiting for \(Pretty.printable($0))" } ?? ""
    return "re-encrypting, \(Int((progress * 100).rounded())) %\(waiting)"
  }
}
