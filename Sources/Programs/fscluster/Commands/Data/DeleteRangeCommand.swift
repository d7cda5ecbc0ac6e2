import ArgumentParser
import FSAdmin
import FSEncoding
import FileStoreClient

/// `fscluster delete-range TABLE`: deletes the rows in a range of keys.
struct DeleteRangeCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "delete-range", abstract: "Delete the rows in a range of keys, all or none.",
    discussion: """
      The bounds are written as for `fscluster scan`.

      Example: fscluster delete-range orders --prefix eu
      """)

  /// The longest timeout that a node accepts.
  private static let timeoutMilliseconds: UInt32 = 120_000

  @OptionGroup var table: TableName
  @OptionGroup var bounds: KeyBounds
  @Flag(help: "Delete all rows of the table.") var all = false
  @Option(help: ArgumentHelp("Delete only the first rows in key order.", valueName: "number")) var limit: Int?
  @Flag(help: "Print the result as JSON.") var json = false
  @OptionGroup var scope: ScopeOptions
  @OptionGroup var connection: ConnectionOptions

  func validate() throws {
    if let limit, limit < 1 { throw ValidationError("--limit must be at least 1.") }
    if bounds.isEmpty != all { throw ValidationError("Give either --prefix, --start or --end, or else --all.") }
  }

  func run() throws(CommandError) {
    let cluster = try Cluster(scope.applied(to: connection.clientConfiguration()))
    var parameters = all ? ["all=true"] : try bounds.parameters(for: table.name, in: cluster)
    if let limit { parameters.append("limit=\(limit)") }
    var request = ClientRequest(.delete, table.path + "/rows?" + parameters.joined(separator: "&"))
    request.usesIdempotencyKey = true
    request.timeoutMilliseconds = Self.timeoutMilliseconds
    request.attemptMilliseconds = Self.timeoutMilliseconds
    let body = try cluster.access(request).body
    guard !json else { return Console.write(body + "\n".utf8, to: 1) }
    body.withUnsafeBytes { text in
      let count = Pretty.count(Int(clamping: JSONPart(text)["deleted"]?.unsigned ?? 0), "row")
      Console.out("deleted \(count)" + (JSONPart(text)["more"]?.text.equals("true") == true ? "; more remain" : ""))
    }
  }
}
