import ArgumentParser
import FSAdmin
import FileStoreClient

/// `fscluster delete TABLE KEY…`: deletes one row.
struct DeleteCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "delete", abstract: "Delete a row.",
    discussion: """
      Exits with 4 if the row does not exist.

      The key is written as for `fscluster get`.
      """)

  @OptionGroup var table: TableName
  @Argument(help: ArgumentHelp("The value of each primary key column.", valueName: "key")) var values: [String]
  @OptionGroup var syntax: KeySyntax
  @Option(help: ArgumentHelp("Delete only if the row has this version.", valueName: "etag")) var ifMatch: UInt64?
  @Flag(help: "Print the result as JSON.") var json = false
  @OptionGroup var scope: ScopeOptions
  @OptionGroup var connection: ConnectionOptions

  func run() throws(CommandError) {
    let cluster = try Cluster(scope.applied(to: connection.clientConfiguration()))
    let key = try syntax.key(values, of: table.name, in: cluster)
    let conditions: [Header] = ifMatch.map { [Header.ifMatch($0)] } ?? []
    _ = try cluster.write(.delete, key, in: table.name, conditions: conditions)
    Console.out(json ? Console.json(["result": "deleted"]) : "deleted")
  }
}
