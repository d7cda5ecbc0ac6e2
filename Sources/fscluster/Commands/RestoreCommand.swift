import ArgumentParser
import FSAdmin
import FSBackup
import FSSchema

/// `fscluster restore LOCATION`: restores tables from backups.
struct RestoreCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "restore", abstract: "Restore all tables, or one, from backups into a running cluster.",
    discussion: """
      The tables must not exist. An interrupted restore is resumed by the same command. See Docs/Operating/Backup.md.

      Example: fscluster restore /srv/backups --table orders --as orders_before --to 2027-01-05T09:30:00Z
      """)

  @OptionGroup var backups: BackupOptions
  @Option(help: ArgumentHelp("An RFC 3339 time, or a timestamp (default: the latest point).", valueName: "point"))
  var to: String?
  @Option(help: "Restore only this table. Without --to, a dropped table is restored as it was just before the drop.")
  var table: String?
  @Option(name: .customLong("as"), help: ArgumentHelp("The name for the restored table.", valueName: "name"))
  var newName: String?
  @Option(help: ArgumentHelp("Requests in flight.", valueName: "number")) var writers = 16
  @Flag(help: "Print the result as JSON.") var json = false
  @OptionGroup var connection: ConnectionOptions

  func validate() throws {
    if newName != nil, table == nil { throw ValidationError("--as requires --table.") }
    guard (1...256).contains(writers) else { throw ValidationError("--writers must be between 1 and 256.") }
    for name in [table, newName].compactMap({ $0.map(Name.init) }) {
      if let error = name.tableNameError { throw ValidationError(error) }
      if name.isReserved { throw ValidationError("Table names that start with fs_ are reserved.") }
    }
  }

  func run() throws {
    guard let target = to.map(RestoreTarget.init) ?? .latest else {
      throw CommandError.usage("--to must be a time with an offset, such as 2027-01-05T09:30:00Z, or a timestamp")
    }
    let request = Restorer.Request(
      target: target, table: table.map(Name.init), newName: newName.map(Name.init), writers: writers)
    try BackupError.reporting {
      let summary = try Restorer(Cluster(connection.clientConfiguration()), backups.open(), request).run()
      Console.out(
        json
          ? Console.json(summary)
          : "restored \(Pretty.count(summary.tables, "table")) to timestamp \(summary.timestamp): "
            + "\(Pretty.count(summary.rows, "row")) written in \(Pretty.seconds(summary.seconds))")
    }
  }
}
