/// A replication slot, a chain of backups or a feed's bookmark whose changes were discarded before it had read them.
struct LostConsumer: Decodable {
  /// `slot`, `backup` or `bookmark`.
  var kind: String
  var name: String
  /// Only for a slot.
  var database: String?
  /// Only for the others.
  var owner: String?

  var isBackup: Bool { kind == "backup" }

  var finding: Finding {
    let drop = Phrase.droppingBookmark(name)
    if let database {
      return Finding(
        kind: .lostConsumer, severity: .critical, nodes: [],
        cause: "Replication slot \(name) in database \(database) is lost. Its consumer gets no further changes.",
        remedy: "Run `\(AdvisedCommand(calling: "pg_drop_replication_slot", name))`. If the consumer is still needed, "
          + "create the slot again and copy its tables again.")
    }
    guard isBackup else {
      return Finding(
        kind: .lostConsumer, nodes: [],
        cause: "The changes after bookmark \(name) of user \(owner ?? "") were discarded.",
        remedy: "Start its consumer again from a snapshot. \(drop)")
    }
    return Finding(
      kind: .lostConsumer, severity: .critical, nodes: [],
      cause: "The backups of user \(owner ?? "") (bookmark \(name)) have a gap. Writes since the last one cannot be "
        + "restored, and no incremental backup can follow it.",
      remedy: "Take a full backup. \(drop)")
  }
}
