import ArgumentParser
import FSAdmin
import FSSchema
import FileStoreClient

/// `fscluster replicas [COUNT] [--database NAME] [--table NAME]`: shows or changes the number of replicas.
struct Replicas: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Show or change the number of replicas of a database or a table.",
    discussion: """
      Without a count, it shows how many node failures each database tolerates. After a change, the cluster adds or \
      removes replicas in the background. The default for all databases is the cluster setting `replicas`.

      Example: fscluster replicas 5 --database shop
      """)

  @Argument(help: "The new number, from 1 to 9, or `default`.") var count: String?
  @Option(help: ArgumentHelp("Change this table instead of a database.", valueName: "name")) var table: String?
  @Flag(help: "Print the list as JSON.") var json = false
  @OptionGroup var scope: ScopeOptions
  @OptionGroup var connection: ConnectionOptions

  /// A table that shares its shard is copied within the request.
  private static let timeoutMilliseconds: UInt32 = 120_000

  func run() throws(CommandError) {
    guard let count else { return try list() }
    guard count == "default" || UInt8(count) != nil else {
      throw .usage("`\(Pretty.printable(count))` is not a number of replicas", next: "Give a number, or `default`.")
    }
    let member = "\"replicas\":" + (UInt8(count).map { String($0) } ?? "null")
    if let table {
      let cluster = try Cluster(scope.applied(to: connection.clientConfiguration()))
      try patch("/v1/tables/", table, #"{"changes":[{"op":"set_replicas",\#(member)}]}"#, in: cluster)
    } else if let database = scope.database, scope.inSchema == nil {
      try patch("/v1/databases/", database, "{\(member)}", in: Cluster(connection.clientConfiguration()))
    } else {
      throw .usage(
        "a change needs either --database or --table", next: "For the whole cluster, see `fscluster settings --help`.")
    }
    Console.out("The number of replicas has been set. `fscluster jobs` shows the progress.")
  }

  private func patch(_ collection: String, _ name: String, _ body: String, in cluster: Cluster) throws(CommandError) {
    var request = ClientRequest(.patch, collection + URLText.encoded(name), body: Array(body.utf8), isSafeToRetry: true)
    request.headers = [Header("content-type", "application/json")]
    request.attemptMilliseconds = Self.timeoutMilliseconds
    request.timeoutMilliseconds = Self.timeoutMilliseconds
    _ = try cluster.send(request)
  }

  private func list() throws(CommandError) {
    guard table == nil else { throw .usage("--table needs a count", next: "See `fscluster tables describe`.") }
    let all = try Cluster(connection.clientConfiguration()).decode(ClusterInfo.self, "/v1/cluster").databases ?? []
    let shown = all.filter { scope.database == nil || $0.name == scope.database }
    if json { return Console.out(Console.json(shown)) }
    DatabaseSummary(databases: shown).table.forEach(Console.out)
  }
}
