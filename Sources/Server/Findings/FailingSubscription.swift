/// A subscription of SQL that does not apply all changes of its source.
struct FailingSubscription: Decodable {
  var name: String
  var database: String
  var state: String
  /// The SQLSTATE.
  var code: String

  var finding: Finding {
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
