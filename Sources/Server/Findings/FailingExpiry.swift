/// A table in which the deletion of expired rows keeps failing.
struct FailingExpiry: Decodable {
  var table: String
  /// The SQLSTATE.
  var code: String

  var finding: Finding {
    Finding(
      kind: .expiry, nodes: [], cause: "Expired rows of table \(table) cannot be deleted: error \(code).",
      remedy: "As the table's owner, delete its expired rows with SQL, which shows the whole error."
        + (code == "42501" ? " If it is a partition, give it the owner of its parent." : ""), table: table)
  }
}
