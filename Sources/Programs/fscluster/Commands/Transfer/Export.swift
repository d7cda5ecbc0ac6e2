import ArgumentParser
import FSAdmin
import FSEncoding
import FSImport
import FSSchema
import FileStoreClient

/// `fscluster export TABLE FILE|-`: writes all rows of a table to a file, in key order.
struct Export: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Export all rows of a table, in key order.",
    discussion: """
      The rows come from one snapshot, which stays pinned while the export runs; writes continue meanwhile. The file appears \
      under its name only when it is complete. See Docs/API/Import-export.md.
      """)

  enum Format: String, CaseIterable, ExpressibleByArgument {
    case csv, ndjson
  }

  @Argument(help: "The table.") var table: String
  @Argument(help: "The output file; - writes to standard output.") var file: String
  @Option(help: "The file's format. By default csv for *.csv and *.tsv, and otherwise ndjson.") var format: Format?
  @OptionGroup var fields: FieldOptions
  @Option(help: ArgumentHelp("Rows per page, at most 10000.", valueName: "number")) var page = 5000
  @Option(
    help: ArgumentHelp("How long the snapshot stays pinned if the export is killed or suspended.", valueName: "time"))
  var lease = "60s"
  @Flag(help: "Print the result as JSON, on standard error if rows go to standard output.") var json = false
  @OptionGroup var scope: ScopeOptions
  @OptionGroup var connection: ConnectionOptions

  func validate() throws {
    guard (1...10_000).contains(page) else { throw ValidationError("--page must be between 1 and 10000.") }
  }

  private struct Summary: Codable {
    var table: String
    /// The snapshot that the rows come from.
    var snapshot: String
    var rows: Int
    var seconds: Double
  }

  func run() throws(CommandError) {
    if let error = Name(table).tableNameError { throw .usage(error) }
    guard let leaseSeconds = Lifetime.seconds(lease), (5...168 * 3600).contains(leaseSeconds) else {
      throw .usage("--lease must be between 5s and 168h")
    }
    let isCSV = format.map { $0 == .csv } ?? (FileFormat(fileName: file) == .csv)
    let dialect = try Dialect(isCSV ? .csv : .ndjson, fileName: file, delimiter: fields.delimiter, null: fields.null)
    let configuration = try scope.applied(to: connection.clientConfiguration())
    let cluster = try Cluster(configuration)
    let path = URLText.tablePath(table)
    let shape = try TableShape.parse(
      cluster.send(ClientRequest(.get, path)).body, source: "the response to GET \(path)")
    let writer = isCSV ? CSVWriter(shape, dialect: dialect) : nil
    let output = try ExportFile(file)
    let summary = try SnapshotLease.withSnapshot(
      of: cluster, configuration: configuration, seconds: leaseSeconds, onFailure: output.abandon
    ) { (snapshot) throws(CommandError) in try copy(snapshot, from: cluster, writer: writer, to: output) }
    try output.finish()
    let text =
      json
      ? Console.json(summary)
      : "\(table): \(Pretty.count(summary.rows, "row")) exported in \(Pretty.seconds(summary.seconds))"
    if output.isStandardOutput { Console.note(text) } else { Console.out(text) }
  }

  /// Reads pages rather than a stream: the server bounds the bytes of a page, and a page that fails can be requested again.
  private func copy(
    _ snapshot: String, from cluster: Cluster, writer: CSVWriter?, to output: ExportFile
  ) throws(CommandError) -> Summary {
    var progress = ProgressMeter(title: "exporting \(table)", unit: "rows")
    defer { progress.clear() }
    if let writer { try output.write(writer.header) }
    var count = 0
    var cursor: String?
    repeat {
      var lines: [UInt8] = []
      try fetchPage(cursor, of: snapshot, from: cluster).withBytes { (body) throws(CommandError) in
        let page = try RowPage(body)
        lines = if let writer { try writer.lines(of: page) } else { page.jsonLines }
        count += page.rows.count
        cursor = page.cursor
      }
      try output.write(lines)
      progress.update(count: count, share: nil)
    } while cursor != nil
    return Summary(table: table, snapshot: snapshot, rows: count, seconds: progress.elapsed)
  }

  private func fetchPage(_ cursor: String?, of snapshot: String, from cluster: Cluster) throws(CommandError) -> [UInt8]
  {
    let query = "?limit=\(page)" + (cursor.map { "&cursor=" + URLText.encoded($0) } ?? "")
    var request = ClientRequest(.get, URLText.tablePath(table) + "/rows" + query)
    request.headers = [Header("fs-read", "snapshot=\(snapshot)")]
    request.timeoutMilliseconds = 60_000
    let response = try cluster.response(to: request)
    guard let problem = response.problem else { return response.body }
    guard problem.code == "snapshot-too-old" else { throw Cluster.error(problem) }
    throw .failed(
      "the export's snapshot is no longer pinned",
      next: "It was released, or its lease expired. Export again, with a longer --lease if the export was suspended.")
  }
}
