import ArgumentParser
import FSAdmin
import FSImport
import FileStoreClient

/// `fscluster put TABLE [ROW]`: writes rows that are given as JSON.
struct PutCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "put", abstract: "Insert, replace or update rows.",
    discussion: """
      A row is a JSON object that includes its key columns. Standard input may hold several rows. They are written \
      one at a time, in order, until one fails. Each write takes effect once, even if it has to be retried.

      Example: fscluster put people '{"id":1,"name":"Ada"}'
      """)

  @OptionGroup var table: TableName
  @Argument(help: "The row; - reads standard input.") var row = "-"
  @Flag(help: "Change only the given columns of an existing row.") var update = false
  @Flag(help: "Write only if the row does not exist.") var ifAbsent = false
  @Option(help: ArgumentHelp("Write only if the row has this version.", valueName: "etag")) var ifMatch: UInt64?
  @Flag(help: "Print the result as JSON, one object per row.") var json = false
  @OptionGroup var scope: ScopeOptions
  @OptionGroup var connection: ConnectionOptions

  private struct Written: Encodable {
    /// `created`, `replaced` or `updated`.
    var result: String
    var etag: String
  }

  func validate() throws {
    if ifAbsent, update || ifMatch != nil {
      throw ValidationError("--if-absent cannot be combined with --update or --if-match.")
    }
  }

  func run() throws(CommandError) {
    let cluster = try Cluster(scope.applied(to: connection.clientConfiguration()))
    let rows = try RowInput.objects(in: row == "-" ? RowInput.read(row) : Array(row.utf8))
    guard !rows.isEmpty else { throw .usage("no row was given", next: "Pass a JSON object, or pipe it in.") }
    guard ifMatch == nil || rows.count == 1 else { throw .usage("--if-match applies to one row, not \(rows.count)") }
    let shape = try TableShape.parse(cluster.access(ClientRequest(.get, table.path)).body, source: table.path)
    let keys = try rows.indices.map { (index) throws(CommandError) in
      try RowKey(row: rows[index], of: shape, label: "row \(index + 1)")
    }
    for index in rows.indices {
      do throws(CommandError) { try write(rows[index], at: keys[index], to: cluster) } catch {
        throw error.occurring(after: index, "written")
      }
    }
  }

  private func write(_ row: [UInt8], at key: RowKey, to cluster: Cluster) throws(CommandError) {
    var conditions: [Header] = ifAbsent ? [Header("if-none-match", "*")] : []
    if let ifMatch { conditions.append(.ifMatch(ifMatch)) }
    let response = try cluster.write(update ? .patch : .put, key, in: table.name, row: row, conditions: conditions)
    let result = update ? "updated" : response.status == 201 ? "created" : "replaced"
    let written = Written(result: result, etag: response.version ?? "")
    Console.out(json ? Console.json(written) : "\(written.result)  etag \(written.etag)")
  }
}
