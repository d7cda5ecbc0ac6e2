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
      Run check, start, verify and cutover, in this order. To resume an interrupted step, run it again. FileStore's \
      user must be a superuser. PostgreSQL's needs REPLICATION, and must own the database and the tables. \
      Put passwords in ~/.pgpass, or in the strings of FS_MIGRATE_SOURCE and FS_MIGRATE_TARGET.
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

  struct AcceptOption: ParsableArguments {
    @Option(
      help: ArgumentHelp(
        "Tolerate a routine that fails, or a generated column that differs. May be repeated.", valueName: "object"))
    var accept: [String] = []
  }

  /// The options of the comparison that precedes a move of the writes.
  struct SwitchOptions: ParsableArguments {
    @OptionGroup var databases: Databases
    @OptionGroup var dump: DumpOption
    @OptionGroup var pause: PauseOption
    @OptionGroup var accepted: AcceptOption
    @Flag(help: "Compare only the tables that `verify` has not found equal since their last schema change.")
    var trustVerify = false

    func options() throws(CommandError) -> MigrationOptions {
      var options = try databases.options()
      options.dumpProgram = dump.pgDump
      options.pauseSecondsMax = pause.maxPause
      options.accepted = accepted.accept
      options.trustsVerification = trustVerify
      return options
    }
  }

  struct CopyOptions: ParsableArguments {
    @OptionGroup var databases: Databases
    @OptionGroup var dump: DumpOption
    @Option(help: ArgumentHelp("Connection options that differ when the nodes reach the source.", valueName: "string"))
    var sourceForNodes: String?
    @Option(
      help: ArgumentHelp("Move only these tables. A * stands for any text. May be repeated.", valueName: "schema.table")
    )
    var table: [String] = []
    @Option(
      help: ArgumentHelp(
        "Leave out an object, as `check` names it, with its dependents. May be repeated.", valueName: "object"))
    var skip: [String] = []
    @OptionGroup var accepted: AcceptOption

    func migration() throws(CommandError) -> Migration {
      var options = try databases.options()
      options.dumpProgram = dump.pgDump
      options.sourceForNodes = try Databases.parse(argument: sourceForNodes, of: "--source-for-nodes")
      options.selection = Selection(tables: table, skipped: skip)
      options.accepted = accepted.accept
      return Migration(options)
    }
  }

  struct CheckStep: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "check", abstract: "Report what would prevent the migration, and change nothing.")

    @OptionGroup var options: CopyOptions
    @Option(help: ArgumentHelp("The share of the rows that is copied on trial.", valueName: "percent"))
    var sample = 100.0

    func validate() throws {
      guard sample >= 0, sample <= 100 else { throw ValidationError("--sample must be between 0 and 100.") }
    }

    func run() throws(CommandError) { try options.migration().check(samplePercent: sample) }
  }

  struct StartStep: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "start", abstract: "Copy the roles, the schema and the rows, and make FileStore follow the source.")

    @OptionGroup var options: CopyOptions
    @Option(
      help: ArgumentHelp("Replace the rows of a table with a new copy. May be repeated.", valueName: "schema.table"))
    var copyAgain: [String] = []

    func run() throws(CommandError) { try options.migration().start(copyingAgain: copyAgain) }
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
    @OptionGroup var accepted: AcceptOption
    @Option(help: ArgumentHelp("Compare only these tables. May be repeated.", valueName: "schema.table"))
    var table: [String] = []

    func run() throws(CommandError) {
      var options = try databases.options()
      options.pauseSecondsMax = pause.maxPause
      options.accepted = accepted.accept
      try Migration(options).verify(tables: table)
    }
  }

  struct CutoverStep: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "cutover", abstract: "Compare the tables, stop the writes to the source, and wait for its last rows."
    )

    @OptionGroup var shared: SwitchOptions
    @Flag(help: "Make PostgreSQL follow FileStore afterwards.") var replicateBack = false
    @Option(
      help: ArgumentHelp("Connection options that differ when the source reaches the nodes.", valueName: "string"))
    var targetForSource: String?
    @Flag(help: "Confirm that the source's changed definitions were changed in FileStore too.")
    var acceptSchemaChanges = false

    func run() throws(CommandError) {
      var options = try shared.options()
      options.targetForSource = try Databases.parse(argument: targetForSource, of: "--target-for-source")
      try Migration(options).cutOver(replicatesBack: replicateBack, acceptsSchemaChanges: acceptSchemaChanges)
    }
  }

  struct AbortStep: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "abort", abstract: "Stop replicating, and remove the migration's slots and other objects.")

    @OptionGroup var shared: SwitchOptions
    @Option(help: ArgumentHelp("After the cutover: the server that takes the writes from now on.", valueName: "server"))
    var keep: Migration.Survivor?

    func run() throws(CommandError) { try Migration(shared.options()).abort(keeping: keep) }
  }
}

extension Migration.Survivor: ExpressibleByArgument {}
