import ArgumentParser
import FSAdmin
import FSEncoding
import FSTables
import FileStoreClient

/// `fscluster settings`: shows and changes the cluster settings.
struct SettingsCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "settings", abstract: "Show and change the settings of the whole cluster.",
    discussion: """
      A cluster setting takes effect on all nodes without a restart, and overrides the same setting in a node's own \
      configuration. See Docs/Operating/Settings.md.
      """,
    subcommands: [ListCommand.self, GetCommand.self, SetCommand.self, ResetCommand.self],
    defaultSubcommand: ListCommand.self)

  struct ListCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "list", abstract: "Show each setting's value on the responding node, and where it comes from.")

    @Flag(help: "Print the result as JSON.") var json = false
    @OptionGroup var connection: ConnectionOptions

    func run() throws(CommandError) {
      let list = try SettingList.fetch(ClientRequest(.get, SettingList.path), connection)
      guard !json else { return Console.out(Console.json(list.settings)) }
      let rows = list.settings.map { [$0.name, $0.value, $0.origin(on: list.node)].map(Pretty.printable) }
      Pretty.table([["SETTING", "VALUE", "SOURCE"]] + rows).forEach(Console.out)
    }
  }

  struct GetCommand: ParsableCommand {
    static let configuration = CommandConfiguration(commandName: "get", abstract: "Print the value of one setting.")

    @Argument(help: "The setting, such as election-timeout.") var name: String
    @Flag(help: "Print the result as JSON.") var json = false
    @OptionGroup var connection: ConnectionOptions

    func run() throws(CommandError) {
      let entry = try SettingList.fetch(ClientRequest(.get, SettingList.path), connection).entry(name)
      Console.out(json ? Console.json(entry) : Pretty.printable(entry.value))
    }
  }

  struct SetCommand: ParsableCommand {
    static let configuration = CommandConfiguration(commandName: "set", abstract: "Set a value for all nodes.")

    @Argument(help: "The setting, such as election-timeout.") var name: String
    @Argument(help: "The new value, such as 1s.") var value: String
    @Flag(help: "Print the result as JSON.") var json = false
    @OptionGroup var connection: ConnectionOptions

    func run() throws(CommandError) {
      let body = Array(Console.json(["value": value]).utf8)
      let request = ClientRequest(.put, try SettingList.path(of: name), body: body, isSafeToRetry: true)
      try SettingList.fetch(request, connection, changing: name).show(name, asJSON: json)
    }
  }

  struct ResetCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "reset", abstract: "Return each node to its own configuration, or else to the default.")

    @Argument(help: "The setting, such as election-timeout.") var name: String
    @Flag(help: "Print the result as JSON.") var json = false
    @OptionGroup var connection: ConnectionOptions

    func run() throws(CommandError) {
      let request = ClientRequest(.delete, try SettingList.path(of: name), isSafeToRetry: true)
      try SettingList.fetch(request, connection, changing: name).show(name, asJSON: json)
    }
  }
}

/// The response to the calls of `/v1/settings`.
struct SettingList: Decodable {
  struct Entry: Codable {
    var name, value, source, validValues: String
    var nodeValue: String?

    enum CodingKeys: String, CodingKey {
      case name, value, source
      case validValues = "valid_values"
      case nodeValue = "node_value"
    }

    func origin(on node: String) -> String {
      guard source == "cluster" else { return source == "node" ? "configuration of \(node)" : source }
      guard let nodeValue, nodeValue != value else { return source }
      return "cluster (overrides \(nodeValue) in the configuration of \(node))"
    }
  }

  var node: String
  var settings: [Entry]
  var inherited: [String: String]

  static let path = "/v1/settings"

  static func path(of name: String) throws(CommandError) -> String {
    guard !name.isEmpty, name.allSatisfy({ $0.isASCII && $0.isLetter || $0 == "-" }) else { throw unknown(name) }
    return path + "/" + name
  }

  static func fetch(_ request: ClientRequest, _ connection: ConnectionOptions, changing name: String? = nil)
    throws(CommandError) -> SettingList
  {
    let response = try Cluster(connection.clientConfiguration()).response(to: request)
    guard let problem = response.problem else { return try Cluster.decode(Self.self, response.body, of: path) }
    if problem.status == 404, let name, ClusterSetting(name: name) == nil { throw unknown(name) }
    guard problem.status == 400 || problem.status == 404 else { throw Cluster.error(problem) }
    throw .usage("the cluster rejected the request (\(problem.code))", next: problem.detail)
  }

  func entry(_ name: String) throws(CommandError) -> Entry {
    guard let entry = settings.first(where: { $0.name == name }) else { throw Self.unknown(name) }
    return entry
  }

  func show(_ name: String, asJSON json: Bool) throws(CommandError) {
    let entry = try entry(name)
    Console.out(json ? Console.json(entry) : Pretty.printable("\(name)  \(entry.value)  \(entry.origin(on: node))"))
  }

  private static func unknown(_ name: String) -> CommandError {
    let message = "`\(Pretty.printable(name))` is not a cluster setting"
    let list = "`fscluster settings` lists the cluster settings."
    guard let meant = ClusterSetting.allCases.first(where: { editDistance(from: $0.name, to: name) <= 2 }) else {
      return .usage(message, next: "\(list) Set any other in each node's configuration, and restart the node.")
    }
    return .usage(message, next: "Did you mean `\(meant.name)`? \(list)")
  }
}

extension Cluster {
  /// Returns the settings that a joining node copies from a member's file.
  func inheritedSettings() throws(CommandError) -> [String: String] {
    try decode(SettingList.self, SettingList.path).inherited
  }
}
