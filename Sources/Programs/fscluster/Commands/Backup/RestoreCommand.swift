import ArgumentParser
import FSAdmin
import FSBackup

import struct FSAPI.RestoreCall

/// `fscluster restore LOCATION`: restores everything, or one object, from backups.
struct RestoreCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "restore", abstract: "Restore everything, or one database, schema or table, into a running cluster.",
    discussion: """
      The restored objects must not exist. Without --to, a dropped object is restored as it was just before the drop. An \
      interrupted restore is resumed by the same command. See Docs/Operating/Backup.md.

      Example: fscluster restore /srv/backups --table orders --as orders_before --to 2027-01-05T09:30:00Z
      """)

  @OptionGroup var backups: BackupOptions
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
    let request = Restorer.Request(target: try point.target(), object: object, writers: writers)
    try BackupError.reporting {
      let restorer = try Restorer(Cluster(connection.clientConfiguration()), backups.open(), request)
      guard !abandon else {
        try restorer.abandon()
        return Console.out(json ? Console.json(["abandoned": true]) : "abandoned the restore")
      }
      let summary = try restorer.run()
      guard !json else { return Console.out(Console.json(summary)) }
      for warning in summary.warnings { Console.note("warning: " + Pretty.printable(warning)) }
      let tables = Pretty.count(summary.tables, "table")
      let subject = object.map { Pretty.printable($0.destination.label) + (table == nil ? " with " + tables : "") }
      Console.out(
        "restored \(subject ?? tables) to timestamp \(summary.timestamp): "
          + "\(Pretty.count(summary.rows, "row")) written in \(Pretty.seconds(summary.seconds))")
    }
  }
}

/// The option that chooses a point of the backups.
struct BackupPointOptions: ParsableArguments {
  @Option(help: ArgumentHelp("An RFC 3339 time, or a timestamp (default: the latest point).", valueName: "point"))
  var to: String?

  func target() throws(CommandError) -> RestoreTarget {
    guard let target = to.map(RestoreTarget.init) ?? .latest else {
      throw .usage(
        "--to must be a time with an offset and at most six decimals, such as 2027-01-05T09:30:00Z, or a timestamp")
    }
    return target
  }
}
