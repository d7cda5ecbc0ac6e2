import ArgumentParser
import FSAdmin
import FSBackup
import FoundationEssentials

/// `fscluster backup rehearse LOCATION`: restores the latest point into a scratch node, and checks it.
struct RehearseCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "rehearse",
    abstract: "Restore the latest point into a scratch node on this machine, and check its data.",
    discussion: """
      The node listens on 127.0.0.1, needs disk space for one copy of the data, and is removed at the end. The command \
      needs no cluster. If it finds the cluster of the backups, it records the result there.

      Example: fscluster backup rehearse /srv/backups --scratch /srv/scratch
      """)

  @OptionGroup var backups: BackupOptions
  @Option(
    help: ArgumentHelp("An existing directory for the node's files.", valueName: "dir"), completion: .directory)
  var scratch = "/var/tmp"
  @Option(help: ArgumentHelp("The memory of the node.", valueName: "size")) var memory = "1GiB"
  @Flag(help: "Print the result as JSON.") var json = false
  @OptionGroup var connection: ConnectionOptions

  private struct Summary: Encodable {
    var timestamp: String
    var time: String
    var restoreSeconds: Double
    var checkSeconds: Double
  }

  func run() throws {
    try BackupError.reporting {
      let archive = try backups.open()
      let survey = try archive.survey()
      guard let newest = survey.manifests.last else {
        throw survey.problems.first ?? .noBackups(location: archive.storage.location)
      }
      Interruption.install()
      let node = try ScratchNode(in: URL(fileURLWithPath: scratch).path)
      defer { node.remove() }
      try node.start(memory: memory, isEncrypted: !archive.keys.isEmpty)
      let summary: Summary
      do throws(CommandError) { summary = try rehearse(through: newest.through, on: node) } catch {
        if !Interruption.isRequested { connection.recorder(for: newest.cluster)?.recordFailure(of: .rehearsal, error) }
        throw error
      }
      connection.recorder(for: newest.cluster)?.recordSuccess(of: .rehearsal, through: newest.through)
      let sentence =
        "the backups up to \(summary.time) were restored in \(Pretty.seconds(summary.restoreSeconds)), "
        + "and checked in \(Pretty.seconds(summary.checkSeconds))"
      Console.out(json ? Console.json(summary) : sentence)
    }
  }

  /// It restores the latest point as an operator would. That includes `point`, which was the latest when the command began.
  private func rehearse(through point: BackupPoint, on node: ScratchNode) throws(CommandError) -> Summary {
    let key = backups.encryptionKeyFile.map { ["--encryption-key-file=\($0)"] } ?? []
    let started = Monotonic.now()
    try node.run("restore", key + ["--", backups.location])
    let restored = Monotonic.now()
    try node.run("check", [])
    return Summary(
      timestamp: String(point.timestamp), time: BackupPoint.text(point.time), restoreSeconds: restored - started,
      checkSeconds: Monotonic.now() - restored)
  }
}
