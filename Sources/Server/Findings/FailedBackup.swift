/// A backup, a verification or a rehearsal whose last run has failed.
struct FailedBackup: Decodable {
  var bookmark: String
  /// `backup`, `verification` or `rehearsal`.
  var kind: String
  var failure: String

  var finding: Finding {
    let cause = "The last \(kind) (bookmark \(bookmark)) has failed: \(failure)."
    guard kind != "backup" else {
      let remedy = "Correct the problem, and take the backup again. \(Phrase.droppingBookmark(bookmark))"
      return Finding(kind: .failedBackup, nodes: [], cause: cause, remedy: remedy)
    }
    let again =
      kind == "rehearsal" ? "Then run `fscluster backup rehearse` again." : "Then run `fscluster backup verify` again."
    return Finding(
      kind: .failedBackup, severity: .critical, nodes: [], cause: cause,
      remedy: "If a file is damaged, take a full backup. " + again)
  }
}
