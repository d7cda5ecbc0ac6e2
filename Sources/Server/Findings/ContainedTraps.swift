/// The bugs that have ended sessions of one role or one background task on a node, since its start.
struct ContainedTraps: Decodable {
  /// One of these two is set.
  var user: String?
  var task: String?
  var count: UInt64
  var leakedBytes: UInt64
  var refused: Bool

  func finding(on node: String) -> Finding {
    let owner = user.map { "role \($0)" } ?? "the background task \"\(task ?? "")\""
    let sessions = count == 1 ? "1 session" : "\(count) sessions"
    let consequence = refused ? " The node now refuses that \(user == nil ? "task" : "role")." : ""
    return Finding(
      kind: .containedTrap, severity: refused ? .critical : .warning, nodes: [node],
      cause: "Internal errors have ended \(sessions) of \(owner) on \(node), and leaked \(leakedBytes >> 10) KiB."
        + consequence,
      remedy: "Report the lines \"contained a trap\" of the node's log as a bug, and avoid their statements. "
        + "A restart of \(node) frees the memory.")
  }
}
