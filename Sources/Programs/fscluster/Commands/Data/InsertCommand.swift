import ArgumentParser
import FSAdmin
import FileStoreClient

/// `fscluster insert TABLE [ROW]`: inserts rows with generated keys.
struct InsertCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "insert", abstract: "Insert rows with generated keys, and print each key as JSON.",
    discussion: """
      A key column that a row omits gets its default or identity. Without one, the last key column is generated if it \
      is an int64, a uuid or a text. Rows are read and written as by `fscluster put`.

      Example: fscluster insert jobs '{"task":"resize"}'
      """)

  @OptionGroup var table: TableName
  @Argument(help: "The row; - reads standard input.") var row = "-"
  @OptionGroup var scope: ScopeOptions
  @OptionGroup var connection: ConnectionOptions

  func run() throws(CommandError) {
    let cluster = try Cluster(scope.applied(to: connection.clientConfiguration()))
    let rows = try RowInput.objects(in: row == "-" ? RowInput.read(row) : Array(row.utf8))
    guard !rows.isEmpty else { throw .usage("no row was given", next: "Pass a JSON object, or pipe it in.") }
    for index in rows.indices {
      var request = ClientRequest(.post, table.path + "/rows", body: rows[index])
      request.usesIdempotencyKey = true
      do throws(CommandError) { Console.write(try cluster.access(request).body + "\n".utf8, to: 1) } catch {
        throw error.occurring(after: index, "inserted")
      }
    }
  }
}
