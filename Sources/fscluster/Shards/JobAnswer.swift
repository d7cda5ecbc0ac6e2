/// `GET /v1/jobs/{id}`
struct JobAnswer: Codable {
  var id: UInt64
  var kind: String
  /// `running`, `saving` (a split that has happened, until checkpoints hold it), `cancelling`, `done`, `cancelled`.
  var state: String
  var shards: [UInt64]
  var nodes: [String]
  /// Why it was begun, and why it was given up.
  var reason: String
  /// Nil when it has ended.
  var waitsFor: String?

  enum CodingKeys: String, CodingKey {
    case id, kind, state, shards, nodes, reason
    case waitsFor = "waits_for"
  }

  var isOver: Bool { state == "done" || state == "cancelled" }
  var subject: String { (shards.map { "shard \($0)" } + nodes).joined(separator: ", ") }
  var line: String { "job \(id), \(kind) (\(subject)): \(state)" }

  var givenUp: CommandError {
    .failed("job \(id) (\(kind)) was cancelled: \(reason)", next: "Repeat the command if it is still wanted.")
  }
}
