import FSAdmin

/// `GET /v1/jobs`
struct RunningJobs: Codable {
  /// A node that the balancer does not move replicas or leaders to.
  struct PassedOver: Codable {
    var node: String
    /// `suspect`, `degraded`, `drained`, `down`, `dead`.
    var state: String
  }

  var jobs: [JobInfo]
  /// Whether no replica or leader is moving or about to move.
  var balanced: Bool
  var passedOver: [PassedOver]

  enum CodingKeys: String, CodingKey {
    case jobs, balanced
    case passedOver = "passed_over"
  }

  /// Returns why the scheduler skips a node, or nil if it does not.
  func state(of node: String) -> String? { passedOver.first { $0.node == node }?.state }

  /// A description of the rebalancing progress.
  var progress: String {
    let moves = jobs.filter { $0.kind == "move" || $0.kind == "leader" }
    guard let oldest = moves.first else { return balanced ? "nothing to move" : "shards are about to move" }
    let obstacle = oldest.waitsFor.map { ", job \(oldest.id) is waiting for \($0)" } ?? ""
    return "\(Pretty.count(moves.count, "move")) in progress\(obstacle)"
  }
}

/// `GET /v1/jobs/{id}`
struct JobInfo: Codable {
  var id: UInt64
  var kind: String
  /// `running`, `saving` (a split has taken effect and awaits checkpoints), `cancelling`, `done` or `cancelled`.
  var state: String
  var shards: [UInt64]
  var nodes: [String]
  /// The table that a detach moves.
  var table: String?
  /// Why the job was started and, if it was cancelled, why.
  var reason: String
  /// The condition that the job is waiting for; nil once the job has ended.
  var waitsFor: String?

  enum CodingKeys: String, CodingKey {
    case id, kind, state, shards, nodes, table, reason
    case waitsFor = "waits_for"
  }

  var isOver: Bool { state == "done" || state == "cancelled" }
  var subject: String {
    let tables = table.map { ["table \(Pretty.printable($0))"] } ?? []
    return (tables + shards.map { "shard \($0)" } + nodes).joined(separator: ", ")
  }
  var line: String { "job \(id), \(kind) (\(subject)): \(state)" }

  var cancelledError: CommandError {
    .failed(
      "job \(id) (\(kind)) was cancelled: \(reason)",
      next: "Retry. A large transaction can delay a split or a merge: see `fscluster transactions`.")
  }
}
