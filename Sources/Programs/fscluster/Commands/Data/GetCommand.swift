import ArgumentParser
import FSAdmin
import FSEncoding
import FileStoreClient

/// `fscluster get TABLE KEY…`: prints one row.
struct GetCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "get", abstract: "Print a row.",
    discussion: """
      Exits with 4 if the row does not exist.

      Pass one argument for each key column, without any escaping. Put -- before values that start with a dash. \
      A key with several columns can also be one argument as in a URL path, such as eu,17.

      Example: fscluster get orders eu 17 --json
      """)

  @OptionGroup var table: TableName
  @Argument(help: ArgumentHelp("The value of each primary key column.", valueName: "key")) var values: [String]
  @OptionGroup var syntax: KeySyntax
  @Flag(help: "Also print the row's version, for --if-match.") var etag = false
  @OptionGroup var format: RowOutputOptions
  @OptionGroup var scope: ScopeOptions
  @OptionGroup var connection: ConnectionOptions

  func run() throws(CommandError) {
    let cluster = try Cluster(scope.applied(to: connection.clientConfiguration()))
    let key = try syntax.key(values, of: table.name, in: cluster)
    let target = try key.target(in: table.name, parameters: format.parameters())
    let response = try cluster.access(ClientRequest(.get, target))
    var output = RowOutput(isJSON: format.json)
    let version = response.version ?? ""
    let row: [UInt8] =
      etag && format.json
      ? Array(#"{"etag":"\#(version)","row":"#.utf8) + response.body + [UInt8(ascii: "}")] : response.body
    try row.withBytes { (text) throws(CommandError) in try output.print([JSONPart(text)]) }
    if etag, !format.json { Console.out("\netag \(version)") }
  }
}
