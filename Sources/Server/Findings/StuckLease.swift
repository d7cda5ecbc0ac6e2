/// A client's lease that has ended, and whose rows could not be deleted in many attempts.
struct StuckLease: Decodable {
  var id: String
  var owner: String
  /// The table at which the last attempt has failed, if it has reached one.
  var table: String?

  var finding: Finding {
    Finding(
      kind: .stuckLease, nodes: [],
      cause: "Lease \(id) of role \(owner) has ended, but its rows cannot be deleted"
        + (table.map { " from table \($0)." } ?? "."),
      remedy: "Read `waits_for` in GET /v1/leases/\(id)?all=true. End the transaction that has locked a row, or remove "
        + "the trigger, reference or publication that refuses the delete. It is retried every second.", table: table)
  }
}
