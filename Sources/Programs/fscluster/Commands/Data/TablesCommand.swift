import ArgumentParser
import FSAdmin
import FSEncoding
import FSImport
import FSSchema
import FileStoreClient

/// `fscluster tables`: lists, describes, creates and drops tables.
///
/// A create or drop whose outcome is unknown is not retried. These calls have no idempotency key, and a second drop
/// could remove a table that someone has just created again.
struct TablesCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "tables", abstract: "List, describe, create or drop tables, or make their rows expire.",
    subcommands: [List.self, Describe.self, Create.self, Expire.self, Drop.self], defaultSubcommand: List.self)

  /// `fscluster tables list`
  struct List: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "list", abstract: "List the tables, without system tables.")

    @Flag(help: "Print the descriptions as JSON.") var json = false
    @OptionGroup var scope: ScopeOptions
    @OptionGroup var connection: ConnectionOptions

    private struct Listing: Decodable { var tables: [TableShape] }

    func run() throws(CommandError) {
      let body = try Cluster(scope.applied(to: connection.clientConfiguration())).send(
        ClientRequest(.get, "/v1/tables")
      ).body
      if json { return Console.out(String(decoding: body, as: UTF8.self)) }
      let tables = try Cluster.decode(Listing.self, body, of: "/v1/tables").tables
      guard !tables.isEmpty else { return Console.out("No tables.") }
      var rows = [["table", "columns", "partition", "primary key"]]
      for table in tables {
        let key = table.primaryKey.joined(separator: ", ")
        rows.append([table.name, String(table.columns.count), table.partition ?? "-", key])
      }
      Pretty.table(rows, right: [1]).forEach(Console.out)
    }
  }

  /// `fscluster tables describe TABLE`
  struct Describe: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Show a table's columns and options. Exits with 4 if it does not exist.")

    @OptionGroup var table: TableName
    @Flag(help: "Print the description as JSON, which `tables create --schema` accepts.") var json = false
    @OptionGroup var scope: ScopeOptions
    @OptionGroup var connection: ConnectionOptions

    func run() throws(CommandError) {
      let cluster = try Cluster(scope.applied(to: connection.clientConfiguration()))
      let body = try cluster.access(ClientRequest(.get, table.path), notFound: "table-not-found").body
      if json { return Console.out(String(decoding: body, as: UTF8.self)) }
      body.withBytes { Describe.lines(JSONPart($0)) }.forEach(Console.out)
    }

    private static func lines(_ description: JSONPart) -> [String] {
      func text(_ value: JSONPart?) -> String {
        value.map { $0.string ?? String(decoding: $0.text, as: UTF8.self) } ?? ""
      }
      var columns = [["column", "type", "nullable", "default"]]
      for column in description["columns"]?.elements ?? [] {
        let nullable = text(column["nullable"]) == "true" ? "yes" : "no"
        columns.append([text(column["name"]), text(column["type"]), nullable, text(column["default"])])
      }
      let key: [String] = (description["primary_key"]?.elements ?? []).map { text($0) }
      var options: [[String]] = [
        ["primary key", key.joined(separator: ", ")], ["partition", text(description["partition"])],
        ["replicas", text(description["replicas"])],
        ["auto split", text(description["auto_split"]) == "false" ? "no" : "yes"],
      ]
      if let column = description["expiry_column"] { options.append(["expiry column", text(column)]) }
      if let interval = description["expiry_interval"] { options.append(["expiry interval", text(interval)]) }
      if text(description["expiry_paused"]) == "true" { options.append(["expiry paused", "yes"]) }
      return Pretty.table(columns) + [""] + Pretty.table(options)
    }
  }

  /// `fscluster tables create TABLE COLUMN… --key COLUMNS`
  struct Create: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Create a table. Exits with 5 if it already exists.",
      discussion: """
        The types are \(ColumnType.allCases.map(\.name).joined(separator: ", ")). For default values and hash \
        partitioning, use --schema.

        Example: fscluster tables create people id:int64 name:text city:text:nullable --key id
        """)

    @OptionGroup var table: TableName
    @Argument(help: "The columns, each as NAME:TYPE or NAME:TYPE:nullable.") var columns: [String] = []
    @Option(help: ArgumentHelp("The primary key's columns, separated by commas.", valueName: "columns"))
    var key: String?
    @Option(
      help: ArgumentHelp(
        "A table description in JSON, whose name is ignored; - reads standard input.", valueName: "file"),
      completion: .file())
    var schema: String?
    @Option(help: ArgumentHelp("Replicas of each shard, 1 to 9 (default: 3).", valueName: "number"))
    var replicas: UInt32?
    @OptionGroup var sharding: ShardingOptions
    @Option(help: ArgumentHelp("Delete each row after its time in this timestamp column.", valueName: "column"))
    var expiryColumn: String?
    @Flag(help: "Print the new table's description as JSON.") var json = false
    @OptionGroup var scope: ScopeOptions
    @OptionGroup var connection: LocationOptions

    func validate() throws {
      let isValid = schema == nil ? !columns.isEmpty && key != nil : columns.isEmpty && key == nil
      guard isValid else { throw ValidationError("Specify either columns and --key, or --schema.") }
    }

    func run() throws(CommandError) {
      var members = if let schema { try Create.members(ofSchema: schema) } else { try membersFromArguments() }
      func set(_ name: String, _ value: JSONValue) {
        members.removeAll { $0.name == name }
        members.append(JSONValue.Member(name: name, value: value))
      }
      set("name", .string(table.name))
      if let replicas { set("replicas", .number(Array(String(replicas).utf8))) }
      for member in sharding.members { set(member.name, member.value) }
      if let expiryColumn { set("expiry_column", .string(expiryColumn)) }
      let request = ClientRequest(.post, "/v1/tables", body: JSONValue.object(members).bytes)
      let body = try Cluster(scope.applied(to: connection.clientConfiguration())).access(request).body
      Console.out(json ? String(decoding: body, as: UTF8.self) : "created table \(Pretty.printable(table.name))")
    }

    private static func members(ofSchema path: String) throws(CommandError) -> [JSONValue.Member] {
      let text = try RowInput.read(path)
      let value: JSONValue
      do throws(Rejection) { value = try JSONValue.parse(text) } catch {
        throw .usage("the table description is not valid JSON", next: error.detail)
      }
      guard case .object(let members) = value else { throw .usage("the table description is not a JSON object") }
      return members
    }

    private func membersFromArguments() throws(CommandError) -> [JSONValue.Member] {
      let names = try ColumnNames(list: key ?? "", option: "--key").all
      let columns = try self.columns.map { (text) throws(CommandError) in try Create.column(text) }
      return [
        JSONValue.Member(name: "columns", value: .array(columns)),
        JSONValue.Member(name: "primary_key", value: .array(names.map { .string($0) })),
      ]
    }

    /// Parses from the right, because a name may contain colons.
    private static func column(_ text: String) throws(CommandError) -> JSONValue {
      var parts = text.utf8.split(separator: UInt8(ascii: ":"), omittingEmptySubsequences: false)
        .map { String(decoding: $0, as: UTF8.self) }
      let isNullable = parts.last == "nullable"
      if isNullable { parts.removeLast() }
      guard parts.count >= 2, let type = parts.popLast(), ColumnType(name: type) != nil else {
        throw .usage(
          "`\(text)` is not a valid column",
          next: "Use NAME:TYPE or NAME:TYPE:nullable, with one of these types: "
            + ColumnType.allCases.map(\.name).joined(separator: ", ") + ".")
      }
      return .object([
        JSONValue.Member(name: "name", value: .string(parts.joined(separator: ":"))),
        JSONValue.Member(name: "type", value: .string(type)),
        JSONValue.Member(name: "nullable", value: .bool(isNullable)),
      ])
    }
  }

  /// `fscluster tables expire TABLE --column COLUMN`
  struct Expire: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Make a table's rows expire, or stop that. Exits with 4 if the table does not exist.")

    @OptionGroup var table: TableName
    @Option(help: ArgumentHelp("Delete each row after its time in this timestamp column.", valueName: "column"))
    var column: String?
    @Flag(help: "Stop deleting expired rows.") var never = false
    @Flag(help: "Print the table's description as JSON.") var json = false
    @OptionGroup var scope: ScopeOptions
    @OptionGroup var connection: ConnectionOptions

    func validate() throws {
      guard never == (column == nil) else { throw ValidationError("Specify either --column or --never.") }
    }

    func run() throws(CommandError) {
      let change = JSONValue.object([
        .init(name: "op", value: .string("set_expiry")),
        .init(name: "expiry_column", value: column.map(JSONValue.string) ?? .null),
      ])
      let body = JSONValue.object([.init(name: "changes", value: .array([change]))]).bytes
      let cluster = try Cluster(scope.applied(to: connection.clientConfiguration()))
      let response = try cluster.access(ClientRequest(.patch, table.path, body: body), notFound: "table-not-found")
      if json { return Console.out(String(decoding: response.body, as: UTF8.self)) }
      let effect = column.map { "expire by column \(Pretty.printable($0))" } ?? "do not expire"
      Console.out("the rows of table \(Pretty.printable(table.name)) \(effect)")
    }
  }

  /// `fscluster tables drop TABLE`
  struct Drop: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Drop a table and all its rows. Exits with 4 if it does not exist.")

    @OptionGroup var table: TableName
    @Flag(help: "Do not ask for confirmation.") var yes = false
    @Flag(help: "Print the result as JSON.") var json = false
    @OptionGroup var scope: ScopeOptions
    @OptionGroup var connection: ConnectionOptions

    func run() throws(CommandError) {
      let cluster = try Cluster(scope.applied(to: connection.clientConfiguration()))
      let name = Pretty.printable(table.name)
      if !yes {
        _ = try cluster.access(ClientRequest(.get, table.path), notFound: "table-not-found")
        let danger = "dropping \(name) permanently deletes all its rows"
        try Console.confirm(
          by: name, "Type \(name) to confirm: \(danger).", orThrow: .usage(danger, next: "Pass --yes."))
      }
      _ = try cluster.access(ClientRequest(.delete, URLText.dropTarget(table.name)), notFound: "table-not-found")
      Console.out(json ? Console.json(["result": "dropped"]) : "dropped table \(name)")
    }
  }
}
