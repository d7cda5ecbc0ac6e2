import ArgumentParser
import FSAdmin

/// `fscluster users`: manages the roles that can log in (Docs/Operating/Access-control.md).
struct Users: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "List, create, change or drop users.",
    discussion: "A user is a role that can log in. Give it privileges with `fscluster grant`.",
    subcommands: [List.self, Create.self, Passwd.self, Alter.self, DropRole.self], defaultSubcommand: List.self)

  /// `fscluster users list`
  struct List: ParsableCommand {
    static let configuration = CommandConfiguration(commandName: "list", abstract: "List the roles that can log in.")

    @OptionGroup var options: AccessOptions

    func run() throws(CommandError) { options.print(try options.connect().roles().filter(\.login), as: "users") }
  }

  /// `fscluster users create NAME`
  struct Create: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Create a user.", discussion: "A user without a password logs in with a token or a client certificate.")

    @Argument(help: "The user's name: 1 to 63 bytes, case-sensitive.") var name: SQLName
    @Flag(help: "Ask for a password.") var password = false
    @Flag(help: "Read a password from the first line of standard input.") var passwordStdin = false
    @Option(name: .customLong("role"), help: ArgumentHelp("Make it a member of this role.", valueName: "role"))
    var roles: [SQLName] = []
    @OptionGroup var attributes: AttributeOptions
    @OptionGroup var options: AccessOptions

    func run() throws(CommandError) {
      let cluster = try options.connect()
      var wanted = attributes.value
      wanted.login = true
      if password || passwordStdin {
        wanted.password = .verifier(try PasswordInput.readVerifier(fromStandardInput: passwordStdin))
      }
      try cluster.execute(AccessStatement.create(name, wanted, memberOf: roles))
      options.report("created", name)
    }
  }

  /// `fscluster users passwd NAME`
  struct Passwd: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Set or remove a user's password.",
      discussion: """
        Only a hash of the password is sent to the cluster. To change your own password, log in with the current one \
        (FS_USER and FS_PASSWORD) or with a certificate. A token does not suffice, unless you are a superuser.
        """)

    @Argument(help: "The user's name.") var name: SQLName
    @Flag(help: "Read the password from the first line of standard input, instead of asking.") var passwordStdin = false
    @Flag(help: "Remove the password.") var remove = false
    @OptionGroup var options: AccessOptions

    func validate() throws {
      if remove, passwordStdin { throw ValidationError("--remove and --password-stdin cannot be combined.") }
    }

    func run() throws(CommandError) {
      let cluster = try options.connect()
      let password: AccessStatement.Attributes.Password =
        remove ? .removed : .verifier(try PasswordInput.readVerifier(fromStandardInput: passwordStdin))
      try cluster.execute(AccessStatement.alter(name, .init(password: password)))
      options.report("altered", name)
    }
  }

  /// `fscluster users alter NAME`
  struct Alter: ParsableCommand {
    static let configuration = CommandConfiguration(abstract: "Change the attributes of a user or another role.")

    @Argument(help: "The role's name.") var name: SQLName
    @Flag(inversion: .prefixedNo, exclusivity: .exclusive, help: "Whether it may log in, with any credential.")
    var login: Bool?
    @OptionGroup var attributes: AttributeOptions
    @OptionGroup var options: AccessOptions

    func validate() throws {
      if login == nil, attributes.value == .init() { throw ValidationError("Specify at least one attribute.") }
    }

    func run() throws(CommandError) {
      var wanted = attributes.value
      wanted.login = login
      try options.connect().execute(AccessStatement.alter(name, wanted))
      options.report("altered", name)
    }
  }

  struct AttributeOptions: ParsableArguments {
    @Flag(inversion: .prefixedNo, exclusivity: .exclusive, help: "Whether it bypasses all privilege checks.")
    var superuser: Bool?
    @Flag(inversion: .prefixedNo, exclusivity: .exclusive, help: "Whether it may create databases.")
    var createdb: Bool?
    @Flag(inversion: .prefixedNo, exclusivity: .exclusive, help: "Whether it may create, change and grant roles.")
    var createrole: Bool?

    var value: AccessStatement.Attributes {
      .init(superuser: superuser, createDatabases: createdb, createRoles: createrole)
    }
  }
}
