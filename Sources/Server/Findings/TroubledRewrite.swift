/// An online rewrite that is paused, or has failed recently.
struct TroubledRewrite: Decodable {
  /// `DATABASE/ID`
  var job: String
  /// The first of its tables.
  var table: String
  /// For a paused job: `request`, `retention` or `space`.
  var pauseReason: String?
  var waitingFor: String?
  /// The SQLSTATE of a failed job.
  var code: String?

  var finding: Finding {
    let subject = "Job \(job), which rewrites table \(table),"
    if let code {
      return finding(
        "\(subject) has failed with error \(code). The table is unchanged.",
        remedy:
          "`\(AdvisedCommand("fscluster jobs explain", [job]))` shows the error. Remove its cause, and start again.")
    }
    let cancel = "To cancel the job, run `\(AdvisedCommand("fscluster jobs cancel", [job]))`."
    guard let waitingFor else {
      return finding(
        "\(subject) is paused on request. Meanwhile the table's writes cost more, and its definition cannot change.",
        remedy: "Run `\(AdvisedCommand("fscluster jobs resume", [job]))`. \(cancel)")
    }
    let action =
      pauseReason == "space"
      ? "Enlarge the node's disk or `disk-limit`, or delete rows or tables."
      : "Let that consumer continue, drop it, or raise `change-retention-size`."
    return finding(
      "\(subject) is paused, and waits for \(waitingFor).", remedy: "\(action) The job then continues. \(cancel)")
  }

  private func finding(_ cause: String, remedy: String) -> Finding {
    Finding(kind: .rewrite, nodes: [], cause: cause, remedy: remedy, table: table)
  }
}
