import ArgumentParser
import FSAdmin
import FileStoreClient

/// `fscluster increment TABLE KEY… --by AMOUNTS`: adds to numeric columns of one row.
struct IncrementCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "increment", abstract: "Add to numeric columns of a row, and print their new values as JSON.",
    discussion: """
      The key is written as for `fscluster get`. The increment takes effect once, even if it has to be retried. \
      Exits with 4 if the row does not exist.

      Example: fscluster increment pages /home --by '{"hits":1}' --create
      """)

  @OptionGroup var table: TableName
  @Argument(help: ArgumentHelp("The value of each primary key column.", valueName: "key")) var values: [String]
  @OptionGroup var syntax: KeySyntax
  @Option(help: ArgumentHelp("A JSON object with the amount for each column.", valueName: "amounts")) var by: String
  @Flag(help: "Create a missing row with the amounts as its values.") var create = false
  @Option(help: ArgumentHelp("Write only if the row has this version.", valueName: "etag")) var ifMatch: UInt64?
  @OptionGroup var scope: ScopeOptions
  @OptionGroup var connection: ConnectionOptions

  func run() throws(CommandError) {
    let cluster = try Cluster(scope.applied(to: connection.clientConfiguration()))
    let key = try syntax.key(values, of: table.name, in: cluster)
    let path = table.path + "/row/increment?key=\(key.inQuery)&create=\(create)"
    var request = ClientRequest(.post, path, body: Array(by.utf8))
    request.headers = ifMatch.map { [Header.ifMatch($0)] } ?? []
    request.usesIdempotencyKey = true
    let response = try cluster.access(request)
    Console.write(response.body + "\n".utf8, to: 1)
  }
}
