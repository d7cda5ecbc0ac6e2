import ArgumentParser
import FSAdmin
import FSEncoding
import FSImport
import FSSchema

/// A primary key or its leading values, as text. The server converts each value to its column's type, so only a key that
/// is taken from a row needs the table's description.
struct RowKey {
  let values: [String]

  /// The key of a table whose only key column is text.
  init(text: String) { values = [text] }

  /// Reads one value from each argument: literally, or as a JSON scalar if `isJSON` is set.
  init(arguments: [String], isJSON: Bool) throws(CommandError) {
    values = try arguments.map { (argument) throws(CommandError) in
      guard isJSON else { return argument }
      guard let value = RowKey.text(ofScalar: Array(argument.utf8)) else {
        throw .usage(
          "`\(Pretty.printable(argument))` is not a JSON string, number or boolean",
          next: "With --json-keys, write text in double quotes, and pass one argument for each key column.")
      }
      return value
    }
  }

  /// Takes the key from a JSON object. `label` names the row in an error.
  init(row: [UInt8], of table: TableShape, label: String) throws(CommandError) {
    values = try row.withBytes { (text) throws(CommandError) in
      let members = JSONPart(text).members
      return try table.primaryKey.map { (column) throws(CommandError) in
        guard let member = members.first(where: { Name($0.name) == Name(column) }),
          let value = RowKey.text(ofScalar: Array(member.value.text))
        else {
          throw .usage(
            "\(label) has no valid value for the key column `\(column)`",
            next: "A row must include its primary key: \(table.primaryKey.joined(separator: ", ")).")
        }
        return value
      }
    }
  }

  private static func text(ofScalar json: [UInt8]) -> String? {
    switch try? JSONValue.parse(json) {
    case .string(let text)?: text
    case .number(let digits)?: String(decoding: digits, as: UTF8.self)
    case .bool(let value)?: String(value)
    default: nil
    }
  }

  /// The percent-encoded value of a query parameter such as `prefix_key`.
  var inQuery: String { Percent.encode(JSONValue.array(values.map { .string($0) }).bytes) }

  /// Returns the row's path and query, in a form that no proxy rewrites (Docs/Decisions/0037).
  func target(in table: String, parameters: [String] = []) -> String {
    let pathKey = Array(values.map(URLText.encoded).joined(separator: ",").utf8)
    let target = String(decoding: URLText.rowTarget(table: table, pathKey: pathKey), as: UTF8.self)
    guard !parameters.isEmpty else { return target }
    return target + (target.contains("?") ? "&" : "?") + parameters.joined(separator: "&")
  }
}

/// The option that selects how key values are written.
struct KeySyntax: ParsableArguments {
  @Flag(help: "Read each key value as JSON, for text that an argument cannot hold.") var jsonKeys = false

  func key(_ arguments: [String]) throws(CommandError) -> RowKey { try RowKey(arguments: arguments, isJSON: jsonKeys) }
}
