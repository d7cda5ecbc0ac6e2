import ArgumentParser
import FSAdmin

/// `fscluster grant`: runs GRANT (Docs/Operating/Access-control.md).
struct Grant: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Grant privileges on objects, or membership in roles.",
    discussion: """
      Examples: fscluster grant select insert --table orders --to alice; fscluster grant usage --schema shop --to \
      alice; fscluster grant fs_backup --to nightly
      """)

  @OptionGroup var granted: GrantedOptions
  @Option(help: ArgumentHelp("The role that receives them, or `public` for all roles.", valueName: "role"))
  var to: [SQLName]
  @Flag(help: "Let the role grant them to others.") var grantOption = false
  @OptionGroup var options: AccessOptions

  func run() throws(CommandError) {
    let statement = AccessStatement.grant(try granted.value(), to: to, withOption: grantOption)
    try granted.execute(statement, on: options.connect())
    options.report("granted", statement: statement)
  }
}

/// `fscluster revoke`: runs REVOKE.
struct Revoke: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Revoke privileges on objects, or membership in roles.",
    discussion: """
      To revoke a token, use `fscluster token --revoke`.

      Examples: fscluster revoke insert --table orders --from alice; fscluster revoke fs_backup --from nightly
      """)

  @OptionGroup var granted: GrantedOptions
  @Option(help: ArgumentHelp("The role that loses them, or `public`.", valueName: "role")) var from: [SQLName]
  @Flag(help: "Revoke only the right to grant them to others.") var grantOption = false
  @Flag(help: "Also revoke them from those to whom the role has granted them.") var cascade = false
  @OptionGroup var options: AccessOptions

  func run() throws(CommandError) {
    let statement = AccessStatement.revoke(try granted.value(), from: from, onlyOption: grantOption, cascades: cascade)
    try granted.execute(statement, on: options.connect())
    options.report("revoked", statement: statement)
  }
}

/// The arguments that say what is granted or revoked. The most specific object that they name is the one that is meant.
struct GrantedOptions: ParsableArguments {
  private static let privilegeNames = AccessStatement.Privilege.allCases.map(\.rawValue).joined(separator: ", ")

  @Argument(help: "Privileges (\(privilegeNames)), or roles if no object is named.") var names: [SQLName]
  @Option(name: .customLong("table"), help: ArgumentHelp("A table or a view.", valueName: "name"))
  var tables: [SQLName] = []
  @Option(name: .customLong("sequence"), help: ArgumentHelp("A sequence.", valueName: "name"))
  var sequences: [SQLName] = []
  @Flag(help: "All tables and views that the schema has now.") var allTables = false
  @Flag(help: "All sequences that the schema has now.") var allSequences = false
  @Option(help: ArgumentHelp("The schema, or the one that has the objects (default: public).", valueName: "name"))
  var schema: SQLName?
  @Option(help: ArgumentHelp("The database, or the one that has the objects (default: filestore).", valueName: "name"))
  var database: SQLName?

  func validate() throws {
    guard [!tables.isEmpty, !sequences.isEmpty, allTables, allSequences].count(where: { $0 }) <= 1 else {
      throw ValidationError("Specify at most one of --table, --sequence, --all-tables and --all-sequences.")
    }
  }

  /// Runs a GRANT or a REVOKE. Without a grant option it would only raise a warning, which HTTP does not deliver.
  func execute(_ statement: String, on cluster: Cluster) throws(CommandError) {
    struct Row: Decodable { var name: String }
    if case .privileges(let privileges, let objects) = try value(),
      let row = try cluster.query(Row.self, AccessStatement.ungrantable(privileges, on: objects), in: database?.text)
        .first
    {
      throw .failed(
        "permission denied to grant or revoke these privileges on \(Pretty.printable(row.name))",
        next: "Only its owner, a superuser, or a role with the grant option can. Nothing was changed.")
    }
    try cluster.execute(statement, in: database?.text)
  }

  func value() throws(CommandError) -> AccessStatement.Granted {
    guard let objects else { return .roles(names) }
    let words = names.flatMap { $0.text.lowercased().split(separator: ",", omittingEmptySubsequences: false) }
    let privileges = try words.map { (word) throws(CommandError) in
      guard let privilege = AccessStatement.Privilege(rawValue: String(word)) else {
        throw .usage("`\(word)` is not a privilege", next: "The privileges are: \(Self.privilegeNames).")
      }
      return privilege
    }
    return .privileges(privileges.contains(.all) ? [.all] : privileges, on: objects)
  }

  private var objects: AccessStatement.Objects? {
    let container = schema ?? SQLName("public")
    if !tables.isEmpty { return .tables(tables, schema: container) }
    if !sequences.isEmpty { return .sequences(sequences, schema: container) }
    if allTables { return .allTables(schema: container) }
    if allSequences { return .allSequences(schema: container) }
    return schema.map { .schema($0) } ?? database.map { .database($0) }
  }
}
