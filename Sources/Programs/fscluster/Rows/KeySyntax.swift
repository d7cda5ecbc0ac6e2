import ArgumentParser
import FSAdmin
import FSImport
import FSSchema
import FileStoreClient

/// How commands read a key or a bound from their arguments (Docs/API/Command-line.md).
///
/// Each argument is the literal value of one key column. For a key with several columns, a single argument may instead have the
/// values separated by commas, as reports print them. Only such an argument needs the table's description.
struct KeySyntax: ParsableArguments {
  @Flag(help: "Read each key value as JSON, for text that an argument cannot hold.") var jsonKeys = false

  /// The types whose values have no comma.
  private static let plainTypes: Set<String> = ["bool", "int64", "float64", "decimal", "bytes", "timestamp", "uuid"]

  /// Reads a whole key.
  func key(_ arguments: [String], of table: String, in cluster: Cluster) throws(CommandError) -> RowKey {
    guard try compositeTable(table, ifJoinedIn: arguments, cluster) != nil else {
      return try RowKey(arguments: arguments, isJSON: jsonKeys)
    }
    return try RowKey(path: arguments[0])
  }

  /// Reads the leading values of a key, which were given with `option`.
  ///
  /// Throws if the argument can be either one text with a comma or several values. They select different rows, and a guess could make
  /// `delete-range` delete the wrong ones.
  func bound(_ arguments: [String], option: String, of table: String, in cluster: Cluster) throws(CommandError)
    -> RowKey
  {
    guard let shape = try compositeTable(table, ifJoinedIn: arguments, cluster) else {
      return try RowKey(arguments: arguments, isJSON: jsonKeys)
    }
    let first = shape.primaryKey[0]
    if let type = shape.column(first)?.type, Self.plainTypes.contains(type) { return try RowKey(path: arguments[0]) }
    guard let joined = try? RowKey(path: arguments[0]), joined.values.count <= shape.primaryKey.count else {
      return RowKey(text: arguments[0])
    }
    throw .usage(
      "`\(option) \(Pretty.printable(arguments[0]))` can be one value of the column `\(Pretty.printable(first))`, or several values",
      next: "For several values, repeat \(option) with each. For one, put it in double quotes and add --json-keys.")
  }

  /// Reads the boundary of a shard, and returns it in the form of a path. A single argument always has that form, because the key of
  /// a shard or an index has no description.
  func boundary(_ arguments: [String]) throws(CommandError) -> String {
    guard arguments.count > 1 || jsonKeys else { return arguments[0] }
    return try RowKey(arguments: arguments, isJSON: jsonKeys).inPath
  }

  /// Returns the table's description if its key has several columns, and `arguments` is a single one with a comma.
  private func compositeTable(_ table: String, ifJoinedIn arguments: [String], _ cluster: Cluster) throws(CommandError)
    -> TableShape?
  {
    guard !jsonKeys, arguments.count == 1, arguments[0].utf8.contains(UInt8(ascii: ",")) else { return nil }
    let path = URLText.tablePath(table)
    let shape = try TableShape.parse(cluster.access(ClientRequest(.get, path)).body, source: path)
    return shape.primaryKey.count > 1 ? shape : nil
  }
}
