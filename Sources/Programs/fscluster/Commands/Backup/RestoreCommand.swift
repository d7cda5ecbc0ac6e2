import ArgumentParser
import FSAdmin
import FSBackup
import FSImport
import FSSchema

import struct FSAPI.RestoreCall

/// `fscluster restore [LOCATION]`: restores everything, or one object, from backups, or one table from the retained history.
struct RestoreCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "restore", abstract: "Restore everything, or one database, schema or table, into a running cluster.",
    discussion: """
      The restored objects must not exist.

      With a location and no --to, a dropped object is restored as it was just before the drop. An \
      interrupted restore is resumed by the same command. See Docs/Operating/Backup.md.

      Without a location, a table is restored from the cluster's own history of the last minutes. --to is then required, \
      also for a dropped table, and can be an interval, such as '-5 minutes'. See Docs/Operating/Undo.md.

      Example: fscluster restore /srv/backups --table orders --as orders_before --to 2027-01-05T09:30:00Z
      """)

  @Argument(help: "A directory, or s3://bucket/prefix (default: the retained history).", completion: .directory)
  var location: String?
  @Option(
    help: ArgumentHelp("The keys that encrypt the backups (default: FS_BACKUP_KEY_FILE).", valueName: "file"),
    completion: .file())
  var encryptionKeyFile: String?
  @OptionGroup var point: BackupPointOptions
  @Option(help: ArgumentHelp("Restore only this database, or a schema or a table of it.", valueName: "name"))
  var database: String?
  @Option(help: ArgumentHelp("Restore only this schema, or a table of it.", valueName: "name")) var schema: String?
  @Option(help: ArgumentHelp("Restore only this table.", valueName: "name")) var table: String?
  @Option(
    name: .customLong("as"), help: ArgumentHelp("A new name for the table, schema or database.", valueName: "name"))
  var newName: String?
  @Option(help: ArgumentHelp("An existing database for the table or schema.", valueName: "name")) var intoDatabase:
    String?
  @Option(help: ArgumentHelp("An existing schema for the table.", valueName: "name")) var intoSchema: String?
  @Flag(help: "Discard what the same command has written before it was interrupted.") var abandon = false
  @Option(help: ArgumentHelp("Requests in flight.", valueName: "number")) var writers = 16
  @Flag(help: "Print the result as JSON.") var json = false
  @OptionGroup var connection: ConnectionOptions

  func validate() throws {
    if location == nil, table == nil {
      throw ValidationError("Name the location of the backups, or pass --table and --to to restore from the history.")
    }
    if location == nil, point.to == nil, !abandon {
      throw ValidationError(
        "A restore from the history needs --to, also for a dropped table. Pass a point at which the table existed, such as "
          + "--to '-5 minutes', or name the location of the backups.")
    }
    if newName != nil, object == nil { throw ValidationError("--as requires --table, --schema or --database.") }
    if intoSchema != nil, table == nil { throw ValidationError("--into-schema requires --table.") }
    if intoDatabase != nil, table ?? schema == nil {
      throw ValidationError("--into-database requires --table or --schema.")
    }
    guard (1...256).contains(writers) else { throw ValidationError("--writers must be between 1 and 256.") }
  }

  private var object: (source: RestoreCall.Object, destination: RestoreCall.Object)? {
    guard table ?? schema ?? database != nil else { return nil }
    let source = RestoreCall.Object(
      database: database ?? "filestore", schema: schema ?? (table == nil ? nil : "public"), table: table)
    var destination = RestoreCall.Object(
      database: intoDatabase ?? source.database, schema: intoSchema ?? source.schema, table: table)
    switch newName {
    case nil: break
    case let name? where table != nil: destination.table = name
    case let name? where schema != nil: destination.schema = name
    case let name?: destination.database = name
    }
    return (source, destination)
  }

  func run() throws {
    try BackupError.reporting {
      let result = if let location { try restoreFromBackups(in: location) } else { try restoreFromHistory() }
      guard let summary = result else {
        return Console.out(json ? Console.json(["abandoned": true]) : "abandoned the restore")
      }
      guard !json else { return Console.out(Console.json(summary)) }
      for warning in summary.warnings { Console.note("warning: " + Pretty.printable(warning)) }
      let tables = Pretty.count(summary.tables, "table")
      let subject = object.map { Pretty.printable($0.destination.label) + (table == nil ? " with " + tables : "") }
      Console.out(
        "restored \(subject ?? tables) to timestamp \(summary.timestamp) in \(Pretty.seconds(summary.seconds)) "
          + "(rows and index entries written: \(summary.rows))")
    }
  }

  /// Returns nil for --abandon.
  private func restoreFromBackups(in location: String) throws -> Restorer.Summary? {
    let request = Restorer.Request(target: try point.target(), object: object, writers: writers)
    let restorer = try Restorer(
      Cluster(connection.clientConfiguration()), BackupOptions.open(location, keyFile: encryptionKeyFile), request)
    guard abandon else { return try restorer.run() }
    try restorer.abandon()
    return nil
  }

  /// Returns nil for --abandon.
  private func restoreFromHistory() throws -> Restorer.Summary? {
    guard let (source, destination) = object else { preconditionFailure("the options are validated") }
    let restorer = HistoryRestorer(
      try Cluster(connection.clientConfiguration()), source: source, destination: destination, writers: writers)
    guard abandon else { return try restorer.run(to: point.pastTime()) }
    try restorer.abandon()
    return nil
  }
}

/// The option that chooses a point of the backups.
struct BackupPointOptions: ParsableArguments {
  @Option(
    parsing: .unconditional,
    help: ArgumentHelp(
      "A time with its zone, or a timestamp (default for backups: the latest point).", valueName: "point"))
  var to: String?

  func target() throws(CommandError) -> RestoreTarget {
    guard let to else { return .latest }
    // SQL writes a timestamp with an `@`.
    if let timestamp = UInt64(to.dropFirst(to.hasPrefix("@") ? 1 : 0)) { return .timestamp(timestamp) }
    guard let time = DateTime(zonedText: to) else {
      throw .usage(
        "--to must be a time with its zone and at most six decimals, or a timestamp",
        next: "Use 2027-01-05T09:30:00Z, '2027-01-05 09:30:00+00' or 73400324. Append UTC to a time from the console.")
    }
    return .time(time.microseconds)
  }

  /// Returns the point as a value of `filestore.as_of`. The server reads an interval, so that it counts from the cluster's time.
  func pastTime() throws(CommandError) -> String {
    if let to, to.hasPrefix("-") { return to }
    guard case .timestamp(let timestamp) = try target() else { return to ?? "" }
    return "@\(timestamp)"
  }
}
