import ArgumentParser
import FSAdmin
import FSSchema
import FileStoreClient

/// `fscluster watch [TABLE]`: prints a change feed, or the changes of some keys.
struct WatchCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "watch", abstract: "Print the changes of rows as they are committed.",
    discussion: """
      Each line is a JSON object: a row change, a created or dropped table, or a checkpoint. Pass the `resolved` of the \
      last checkpoint as --after to continue later. The command continues through node failures, and ends when its \
      table is dropped. A key is written as for `fscluster get`, with --key before each argument, and a bound as for \
      `fscluster scan`.

      Example: fscluster watch orders --snapshot
      """)

  @Argument(help: "The table (default: all tables).") var table: String?
  @Option(parsing: .unconditionalSingleValue, help: ArgumentHelp("Only the row with this key.", valueName: "key"))
  var key: [String] = []
  @OptionGroup var bounds: KeyBounds
  @Option(help: ArgumentHelp("Start after this checkpoint (default: now).", valueName: "timestamp")) var after: UInt64?
  @Flag(help: "Start with the current rows.") var snapshot = false
  @Flag(inversion: .prefixedNo, help: "Wait for further changes after the present ones.") var follow = true
  @Option(help: ArgumentHelp("Continue from this bookmark, and acknowledge what was printed.", valueName: "name"))
  var bookmark: String?
  /// The name of `--bookmark` in release 1.1.
  @Option(help: .private) var subscription: String?
  @OptionGroup var scope: ScopeOptions
  @OptionGroup var connection: LocationOptions

  private static let acknowledgementInterval = Duration.seconds(1)

  func validate() throws {
    if table != nil, (bookmark ?? subscription) != nil {
      throw ValidationError("A bookmark has its own table: omit the table.")
    }
    if after != nil, snapshot { throw ValidationError("--after and --snapshot cannot be combined.") }
    if table == nil, !key.isEmpty || !bounds.isEmpty {
      throw ValidationError("--key, --prefix, --start and --end need a table.")
    }
    if !key.isEmpty, !bounds.isEmpty { throw ValidationError("Give either --key, or the bounds of a range.") }
  }

  func run() throws(CommandError) {
    var options = ChangeStream.Options()
    (options.table, options.subscription, options.after, options.startsWithSnapshot) = (
      table, bookmark ?? subscription, after, snapshot
    )
    options.follows = follow
    let configuration = try scope.applied(to: connection.clientConfiguration())
    let cluster = try Cluster(configuration)
    if let table, !key.isEmpty {
      options.selection = ["key=\(try bounds.syntax.key(key, of: table, in: cluster).inQuery)"]
    } else if let table, !bounds.isEmpty {
      options.selection = try bounds.parameters(for: table, in: cluster)
    }
    let stream = try Self.reporting { () throws(FileStoreError) in try ChangeStream(configuration, options) }
    var (checkpoint, acknowledgedAt) = (UInt64?.none, ContinuousClock.now)
    while let lines = try Self.reporting(stream.next) {
      Console.write(lines.flatMap { $0.json + [UInt8(ascii: "\n")] }, to: 1)
      try Console.checkOutput()
      checkpoint = lines.last(where: \.isCheckpoint)?.timestamp ?? checkpoint
      guard acknowledgedAt.duration(to: .now) >= Self.acknowledgementInterval, let due = checkpoint.take() else {
        continue
      }
      try acknowledge(due, cluster)
      acknowledgedAt = .now
    }
    if let checkpoint { try acknowledge(checkpoint, cluster) }
  }

  private func acknowledge(_ checkpoint: UInt64, _ cluster: Cluster) throws(CommandError) {
    guard let name = bookmark ?? subscription else { return }
    let body = Array(Console.json(["cursor": String(checkpoint)]).utf8)
    _ = try cluster.send(ClientRequest(.patch, URLText.subscriptionPath(name), body: body, isSafeToRetry: true))
  }

  private static func reporting<Value>(_ body: () throws(FileStoreError) -> Value) throws(CommandError) -> Value {
    do throws(FileStoreError) { return try body() } catch {
      guard let problem = error.problem else {
        throw .failed("\(error)", next: "Check the cluster with `fscluster status`, and continue with --after.")
      }
      var failure = Cluster.error(problem)
      if problem.status == 404 { failure.outcome = .notFound }
      failure.next = failure.next?.replacing("`snapshot=true`", with: "--snapshot")
      throw failure
    }
  }
}
