import ArgumentParser
import FSAdmin
import FSEncoding
import FSSchema
import FileStoreClient

/// `fscluster scan TABLE`: prints a range of rows.
///
/// It requests pages rather than one stream, because a page that fails can be requested again from another node.
struct ScanCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "scan", abstract: "Print rows in key order.",
    discussion: """
      For a composite key, repeat --prefix, --start or --end with the leading values. If its first column is not \
      text, the values can also be separated by commas, as in --start 7,1. Rows are printed as they \
      arrive, and the exit code is 0 only if the output is complete. A long scan may see concurrent writes; \
      `fscluster export` reads one snapshot.

      Example: fscluster scan orders --prefix eu --limit 10
      """)

  private static let pageRows = 1000

  @OptionGroup var table: TableName
  @OptionGroup var bounds: KeyBounds
  @Flag(help: "Print the rows in descending order.") var reverse = false
  @Option(help: ArgumentHelp("The maximum number of rows (default: all).", valueName: "number")) var limit: Int?
  @OptionGroup var format: RowOutputOptions
  @OptionGroup var scope: ScopeOptions
  @OptionGroup var connection: ConnectionOptions

  func validate() throws {
    if let limit, limit < 1 { throw ValidationError("--limit must be at least 1.") }
  }

  func run() throws(CommandError) {
    let columns = try format.parameters()
    let cluster = try Cluster(scope.applied(to: connection.clientConfiguration()))
    let range = try bounds.parameters(for: table.name, in: cluster) + (reverse ? ["order=desc"] : [])
    var output = RowOutput(isJSON: format.json)
    let wanted = limit ?? Int.max
    var count = 0
    var cursor: String?
    repeat {
      // The cursor includes the range and the order, but not the columns.
      let position: [String] = cursor.map { ["cursor=" + URLText.encoded($0)] } ?? range
      let query = (position + columns + ["limit=\(min(wanted - count, Self.pageRows))"]).joined(separator: "&")
      do throws(CommandError) {
        try cluster.access(ClientRequest(.get, table.path + "/rows?" + query)).body.withBytes {
          (body) throws(CommandError) in
          let page = try RowPage(body)
          try output.print(page.rows)
          count += page.rows.count
          cursor = page.cursor
        }
      } catch { throw error.occurring(after: count, "printed") }
    } while cursor != nil && count < wanted
  }
}
