import ArgumentParser
import FSAdmin
import FSSchema
import FileStoreClient

/// `fscluster bookmarks`: manages the bookmarks, which retain changes while their consumers are away.
struct Bookmarks: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Manage the saved positions of change feeds.",
    discussion: "`fscluster watch --bookmark NAME` reads one.", subcommands: [List.self, Create.self, Drop.self],
    defaultSubcommand: List.self)

  /// The path of release 1.1, so that the command also works during an upgrade.
  private static let path = "/v1/subscriptions"

  /// One entry of the listing, and the response to a creation.
  private struct Entry: Codable {
    var name: String
    var table: String?
    var cursor: String
    var owner: String
  }

  private struct Listing: Codable {
    var bookmarks: [Entry]
    var retainedBytes: UInt64

    enum CodingKeys: String, CodingKey {
      case bookmarks = "subscriptions"
      case retainedBytes = "retained_bytes"
    }

    var lines: [String] {
      let rows = bookmarks.map { [$0.name, $0.table ?? "(all)", $0.cursor, $0.owner] }
      let table = Pretty.table([["name", "table", "cursor", "owner"]] + rows, right: [2]) + [""]
      return (rows.isEmpty ? ["No bookmarks."] : table) + ["Retained changes: \(Pretty.bytes(retainedBytes))"]
    }
  }

  private struct Output: Encodable {
    var bookmarks: [Entry]
    var retainedBytes: UInt64
  }

  /// `fscluster subscriptions`: the name of this command in release 1.1.
  struct Deprecated: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "subscriptions", abstract: "The former name of `fscluster bookmarks`.", shouldDisplay: false,
      subcommands: [DeprecatedList.self, Create.self, Drop.self], defaultSubcommand: DeprecatedList.self)
  }

  /// `fscluster subscriptions list`, whose JSON has the member `subscriptions`.
  struct DeprecatedList: ParsableCommand {
    static let configuration = CommandConfiguration(commandName: "list", abstract: "List the bookmarks.")

    @Flag(help: "Print the result as JSON.") var json = false
    @OptionGroup var connection: ConnectionOptions

    func run() throws(CommandError) {
      let found = try Cluster(connection.clientConfiguration()).decode(Listing.self, path)
      json ? Console.out(Console.json(found)) : found.lines.forEach(Console.out)
    }
  }

  /// `fscluster bookmarks list`
  struct List: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "list", abstract: "List the bookmarks, and the space that changes use on the catalog's leader.")

    @Flag(help: "Print the result as JSON.") var json = false
    @OptionGroup var connection: ConnectionOptions

    func run() throws(CommandError) {
      let found = try Cluster(connection.clientConfiguration()).decode(Listing.self, path)
      guard json else { return found.lines.forEach(Console.out) }
      Console.out(Console.json(Output(bookmarks: found.bookmarks, retainedBytes: found.retainedBytes)))
    }
  }

  /// `fscluster bookmarks create NAME [--table TABLE]`
  struct Create: ParsableCommand {
    static let configuration = CommandConfiguration(abstract: "Retain the changes from now on, until they are read.")

    @Argument(help: "The bookmark's name.") var name: String
    @Option(help: "The table (default: all tables, including future ones).") var table: String?
    @Flag(help: "Print the result as JSON.") var json = false
    @OptionGroup var scope: ScopeOptions
    @OptionGroup var connection: ConnectionOptions

    func run() throws(CommandError) {
      let body = Array(Console.json(["name": name, "table": table]).utf8)
      let response = try send(
        ClientRequest(.post, path, body: body), scope.applied(to: connection.clientConfiguration()))
      let created = try Cluster.decode(Entry.self, response.body, of: path)
      Console.out(json ? Console.json(created) : "created \(Pretty.printable(name)) at \(created.cursor)")
    }
  }

  /// `fscluster bookmarks drop NAME`
  struct Drop: ParsableCommand {
    static let configuration = CommandConfiguration(abstract: "Drop a bookmark and release its changes.")

    @Argument(help: "The bookmark's name.") var name: String
    @OptionGroup var connection: ConnectionOptions

    func run() throws(CommandError) {
      _ = try send(ClientRequest(.delete, URLText.subscriptionPath(name)), connection.clientConfiguration())
      Console.out("dropped \(Pretty.printable(name))")
    }
  }

  private static func send(_ request: ClientRequest, _ configuration: ClientConfiguration) throws(CommandError)
    -> ClientResponse
  {
    let response = try Cluster(configuration).response(to: request)
    guard let problem = response.problem else { return response }
    var error = Cluster.error(problem)
    if problem.status == 404 { error.outcome = .notFound }
    if problem.code == "subscription-exists" { error.outcome = .conditionFailed }
    throw error
  }
}
