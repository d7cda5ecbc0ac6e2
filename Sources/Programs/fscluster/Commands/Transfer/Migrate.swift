import ArgumentParser
import FSAdmin
import FSMigration
import FSPGClient
import FoundationEssentials

/// `fscluster migrate`: moves a live PostgreSQL database into FileStore (Docs/SQL/Migrating.md).
struct Migrate: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Move a live PostgreSQL database into FileStore.",
    discussion: """
      Run check, start, verify and cutover, in this order. To resume an interrupted step, run it again. Both connections \
      need a superuser. Put passwords in ~/.pgpass, or in the strings of FS_MIGRATE_SOURCE and FS_MIGRATE_TARGET.
      """,
    subcommands: [CheckStep.self, StartStep.self, StatusStep.self, VerifyStep.self, CutoverStep.self, AbortStep.self])

  struct Databases: ParsableArguments {
    @Option(help: ArgumentHelp("PostgreSQL's connection string (default: FS_MIGRATE_SOURCE).", valueName: "string"))
    var source: String?
    @Option(help: ArgumentHelp("FileStore's connection string (default: FS_MIGRATE_TARGET).", valueName: "string"))
    var target: String?

    func options() throws(CommandError) -> MigrationOptions {
      MigrationOptions(source: try Self.address(source, of: "source"), target: try Self.address(target, of: "target"))
    }

    private static func address(_ argument: String?, of side: String) throws(CommandError) -> PGConnectionString {
      let variable = "FS_MIGRATE_\(side.uppercased())"
      var address = try parse(argument: argument, of: "--\(side)")
      if address == nil { address = try parse(ProcessInfo.processInfo.environment[variable] ?? "", from: variable) }
      guard let address, address["dbname"]?.isEmpty == false else {
        throw .usage("no \(side) database specified", next: "Pass --\(side) 'host=… dbname=…', or set \(variable).")
      }
      return address
    }

    static func parse(argument: String?, of option: String) throws(CommandError) -> PGConnectionString? {
      guard let argument else { return nil }
      let address = try parse(argument, from: option)
      guard address.description == address.textWithPasswords else {
        throw .usage(
          "\(option) contains a password, which other users of this machine can see",
          next: "Use ~/.pgpass, FS_MIGRATE_SOURCE or FS_MIGRATE_TARGET.")
      }
      return address
    }

    private static func parse(_ text: String, from origin: String) throws(CommandError) -> PGConnectionString {
      do { return try PGConnectionString(text) } catch { throw .usage("\(origin): \(error.message)", next: error.hint) }
    }
  }

  struct DumpOption: ParsableArguments {
    @Option(help: ArgumentHelp("A pg_dump that is as new as the source.", valueName: "file"), completion: .file())
    var pgDump: String?
  }

  struct PauseOption: ParsableArguments {
    @Option(help: ArgumentHelp("Fail, and let writes continue, if they pause for longer.", valueName: "seconds"))
    var maxPause = MigrationOptions.defaultPauseSeconds

    func validate() throws {
      guard maxPause > 0, maxPause <= 3600 else {
        throw ValidationError("--max-pause must be above 0 and at most 3600.")
      }
    }
  }

  struct CopyOptions: ParsableArguments {
    @OptionGroup var databases: Databases
    @OptionGroup var dump: DumpOption
    @Option(help: ArgumentHelp("Connection options that differ when the nodes reach the source.", valueName: "string"))
    var sourceForNodes: String?
    @Option(help: ArgumentHelp("Leave out an object, as `check` names it. May be repeated.", valueName: "object"))
    var skip: [String] = []

    func migration() throws(CommandError) -> Migration {
      var options = try databases.options()
      options.dumpProgram = dump.pgDump
      options.sourceForNodes = try Databases.parse(argument: sourceForNodes, of: "--source-for-nodes")
      options.skipped = skip
      return Migration(options)
    }
  }

  struct CheckStep: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "check", abstract: "Report what would prevent the migration, and change nothing.")

    @OptionGroup var options: CopyOptions

    func run() throws(CommandError) { try options.migration().check() }
  }

  struct StartStep: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "start", abstract: "Copy the roles, the schema and the rows, and make FileStore follow the source.")

    @OptionGroup var options: CopyOptions

    func run() throws(CommandError) { try options.migration().start() }
  }

  struct StatusStep: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "status", abstract: "Show the phase, the progress and the lag. Exit with 3 if there is a problem.")

    @OptionGroup var databases: Databases
    @Flag(help: "Print JSON.") var json = false

    func run() throws(CommandError) { try Migration(databases.options()).status(asJSON: json) }
  }

  struct VerifyStep: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "verify", abstract: "Compare the rows of all tables, while the application runs.")

    @OptionGroup var databases: Databases
    @OptionGroup var pause: PauseOption

    func run() throws(CommandError) {
      var options = try databases.options()
      options.pauseSecondsMax = pause.maxPause
      try Migration(options).verify()
    }
  }

  struct CutoverStep: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "cutover", abstract: "Stop the writes to the source, wait for its last rows, and set the sequences.")

    @OptionGroup var databases: Databases
    @OptionGroup var dump: DumpOption
    @OptionGroup var pause: PauseOption
    @Flag(help: "Make PostgreSQL follow FileStore afterwards.") var replicateBack = false
    @Option(
      help: ArgumentHelp("Connection options that differ when the source reaches the nodes.", valueName: "string"))
    var targetForSource: String?
    @Flag(help: "Confirm that the source's changed definitions were changed in FileStore too.")
    var acceptSchemaChanges = false

    func run() throws(CommandError) {
      var options = try databases.options()
      options.dumpProgram = dump.pgDump
      options.pauseSecondsMax = pause.maxPause
      options.targetForSource = try Databases.parse(argument: targetForSource, of: "--target-for-source")
      try Migration(options).cutOver(replicatesBack: replicateBack, acceptsSchemaChanges: acceptSchemaChanges)
    }
  }

  struct AbortStep: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "abort", abstract: "Stop replicating, and remove the migration's slots and other objects.")

    @OptionGroup var databases: Databases
    @OptionGroup var dump: DumpOption
    @Option(help: ArgumentHelp("After the cutover: the server that takes the writes from now on.", valueName: "server"))
    var keep: Migration.Survivor?

    func run() throws(CommandError) {
      var options = try databases.options()
      options.dumpProgram = dump.pgDump
      try Migration(options).abort(keeping: keep)
    }
  }
}

extension Migration.Survivor: ExpressibleByArgument {}
