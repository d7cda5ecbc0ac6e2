import ArgumentParser
import FSAdmin

/// `fscluster roles`: manages the roles that group privileges (Docs/Operating/Access-control.md).
struct Roles: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "List, create or drop roles.",
    discussion: "The members of a role have its privileges. Add one with `fscluster grant ROLE --to USER`.",
    subcommands: [List.self, Create.self, DropRole.self], defaultSubcommand: List.self)

  /// `fscluster roles list`
  struct List: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "list", abstract: "List all roles, including users and the predefined roles.")

    @OptionGroup var options: AccessOptions

    func run() throws(CommandError) { options.print(try options.connect().roles(), as: "roles") }
  }

  /// `fscluster roles create NAME`
  struct Create: ParsableCommand {
    static let configuration = CommandConfiguration(abstract: "Create a role that cannot log in.")

    @Argument(help: "The role's name: 1 to 63 bytes, case-sensitive.") var name: SQLName
    @Option(name: .customLong("role"), help: ArgumentHelp("Make it a member of this role.", valueName: "role"))
    var roles: [SQLName] = []
    @OptionGroup var options: AccessOptions

    func run() throws(CommandError) {
      try options.connect().execute(AccessStatement.create(name, .init(), memberOf: roles))
      options.report("created", name)
    }
  }
}

/// `fscluster roles drop NAME` and `fscluster users drop NAME`
struct DropRole: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "drop", abstract: "Drop a user or another role.",
    discussion: "A role that owns objects or has privileges on them can only be dropped with --reassign-to.")

  @Argument(help: "The role's name.") var name: SQLName
  @Option(
    help: ArgumentHelp(
      "In every database, first give its objects to this role and revoke its privileges.", valueName: "role"))
  var reassignTo: SQLName?
  @Flag(help: "Do not ask for confirmation.") var yes = false
  @OptionGroup var options: AccessOptions

  func validate() throws {
    // The role would keep its objects, and DROP OWNED would then drop them.
    if reassignTo == name { throw ValidationError("--reassign-to must name another role.") }
  }

  func run() throws(CommandError) {
    let cluster = try options.connect()
    if !yes {
      let shown = Pretty.printable(name.text)
      let danger = "dropping \(shown) removes its access and its memberships"
      try Console.confirm(
        by: shown, "Type \(shown) to confirm: \(danger).", orThrow: .usage(danger, next: "Pass --yes."))
    }
    if let reassignTo {
      for database in try cluster.databases() {
        let expiring = try cluster.expiringTables(in: database)
        for statement in AccessStatement.release(name, to: reassignTo) { try cluster.execute(statement, in: database) }
        let remaining = try expiring.isEmpty ? [] : cluster.expiringTables(in: database)
        for table in expiring where !remaining.contains(table) {
          Console.note(
            "fscluster: warning: the rows of \(Pretty.printable(table)) in database \(Pretty.printable(database)) no longer expire. Review the "
              + "code that \(Pretty.printable(name.text)) has owned, and then set the table's expiry_column again.")
        }
      }
    }
    try cluster.execute(AccessStatement.drop(name))
    options.report("dropped", name)
  }
}
