/// `GET /v1/jobs`
struct RunningJobs: Codable {
  /// A node that gets nothing for the sake of balance.
  struct PassedOver: Codable {
    var node: String
    /// `suspect`, `strained`, `drained`, `down`, `dead`.
    var state: String
  }

  var jobs: [JobAnswer]
  /// No replica and no leader is on its way to another node, or about to be.
  var balanced: Bool
  var passedOver: [PassedOver]

  enum CodingKeys: String, CodingKey {
    case jobs, balanced
    case passedOver = "passed_over"
  }

  /// Why the scheduler passes a node over; nil: it does not.
  func state(of node: String) -> String? { passedOver.first { $0.node == node }?.state }

  /// How far balancing is.
  var progress: String {
    let moves = jobs.filter { $0.kind == "move" || $0.kind == "leader" }
    guard let oldest = moves.first else { return balanced ? "nothing is to move" : "shards are about to move" }
    let obstacle = oldest.waitsFor.map { ", job \(oldest.id) waits for \($0)" } ?? ""
    return "\(Humane.count(moves.count, "move")) under way\(obstacle)"
  }
}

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
