/// A table in which the deletion of expired rows keeps failing, or is paused.
struct FailingExpiry: Decodable {
  var table: String
  /// The SQLSTATE, `paused` after a change of owners, or `expiry_paused` for a table with that parameter.
  var code: String

  var finding: Finding {
    guard code != "expiry_paused" else {
      return Finding(
        kind: .expiry, nodes: [],
        cause: "The expiry of rows in table \(table) is paused, by a statement or by a restore.",
        remedy: "Reset the table's parameter `expiry_paused` to resume it, or `expiry_column` to keep all rows.",
        table: table)
    }
    guard code != "paused" else {
      return Finding(
        kind: .expiry, nodes: [],
        cause:
          "The expiry of rows in table \(table) is paused, because the table or its code has an owner with more rights.",
        remedy: "Review the table's triggers and functions. Then set the parameter `expiry_column` again, or reset it.",
        table: table)
    }
    return Finding(
      kind: .expiry, nodes: [], cause: "Expired rows of table \(table) cannot be deleted: error \(code).",
      remedy: "As the table's owner, delete its expired rows with SQL, which shows the whole error."
        + (code == "42501"
          ? " If that succeeds, make the functions of other roles SECURITY DEFINER. If it is a partition, give it the owner of its parent."
          : ""),
      table: table)
  }
}
