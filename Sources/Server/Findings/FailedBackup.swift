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
    // `backup verify` would fail again after a full backup, because it also reads the older ones.
    let remedy =
      kind == "rehearsal"
      ? "If a file is damaged, take a full backup. Then run `fscluster backup rehearse` again."
      : "If a file is damaged, take and verify a full backup with `fscluster backup create DESTINATION --verify-every 1d`. "
        + "Otherwise, correct the problem, and run `fscluster backup verify` again."
    return Finding(kind: .failedBackup, severity: .critical, nodes: [], cause: cause, remedy: remedy)
  }
}
