/// A role that holds as much of a pool as it may.
struct ReachedShare {
  let role: String
  let usage: WorkloadReport.Usage
  /// Nil for a pool of the cluster.
  let node: String?

  var finding: Finding {
    let (unit, remedy) = LimitRules.advice(on: usage.limit)
    let place = node.map { " on \($0)" } ?? ""
    // No user's role has this prefix.
    let isRole = !role.hasPrefix("fs_")
    let command = AdvisedCommand("fscluster users alter", [role], options: [("--no-login", nil)])
    let lockout = isRole && role != "admin" ? " `\(command)` locks the role out." : ""
    return Finding(
      kind: .reachedShare, nodes: node.map { [$0] } ?? [],
      cause: "\(isRole ? "Role" : "The work of") \(role) has reached its share of \(usage.used) \(unit)\(place).",
      remedy: remedy + lockout)
  }
}
