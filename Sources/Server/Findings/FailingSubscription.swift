/// A subscription of SQL that does not apply all changes of its source, or whose password needs attention.
struct FailingSubscription: Decodable, Equatable {
  var name: String
  var database: String
  var state: String
  /// The SQLSTATE.
  var code: String

  /// Each node lists the failures of the whole cluster, and the passwords that it cannot handle itself.
  static func findings(in reports: [WorkloadReport]) -> [Finding] {
    let failures = reports.compactMap { $0.failingSubscriptions }.first?.filter { !$0.concernsPassword } ?? []
    var passwords: [FailingSubscription] = []
    for entry in reports.flatMap({ $0.failingSubscriptions ?? [] }) where entry.concernsPassword {
      if !passwords.contains(entry) { passwords.append(entry) }
    }
    return failures.map { $0.finding }
      + passwords.map { entry in
        entry.passwordFinding(on: reports.filter { $0.failingSubscriptions?.contains(entry) == true }.map { $0.node })
      }
  }

  private var concernsPassword: Bool { state.hasSuffix("-password") }

  private func passwordFinding(on nodes: [String]) -> Finding {
    let subject = "The password of subscription \(name) in database \(database)"
    let list = nodes.joined(separator: ", ")
    guard state == "unencrypted-password" else {
      return Finding(
        kind: .subscription, nodes: nodes, cause: "\(subject) cannot be decrypted on \(list).",
        remedy: "Append the key from `ca/secret-keys` of the node or cluster that has stored it to that file there.")
    }
    return Finding(
      kind: .subscription, nodes: nodes, cause: "\(subject) is stored unencrypted, because \(list) found no key.",
      remedy: "Create `ca/secret-keys` with `(umask 077; openssl rand -hex 32 > FILE)`, and copy it to every node.")
  }

  private var finding: Finding {
    let problem =
      switch state {
      case "stopped": "has stopped with error \(code), so its source retains its log."
      case "retrying": "is retrying after error \(code)."
      default: "ignores the changes of a table that was published after its last refresh."
      }
    return Finding(
      kind: .subscription, nodes: [], cause: "Subscription \(name) in database \(database) \(problem)",
      remedy: "As a superuser, run `select error, error_detail, remedy from fs_subscription_status` in that database.")
  }
}
