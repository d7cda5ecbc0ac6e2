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

  /// Reads values that are percent-encoded and separated by commas, as in a URL path and in the output of `fscluster shards`.
  init(path: String) throws(CommandError) {
    let parts = path.utf8.split(separator: UInt8(ascii: ","), omittingEmptySubsequences: false)
    var decoded: [String] = []
    for part in parts {
      guard let bytes = Array(part).withUnsafeBytes(Percent.decode), let text = String(validating: bytes, as: UTF8.self)
      else {
        throw .usage(
          "the key `\(Pretty.printable(path))` is not percent-encoded UTF-8",
          next: "Write % as %25, or pass each key column as an argument of its own.")
      }
      decoded.append(text)
    }
    values = decoded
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

  /// The form that `init(path:)` reads.
  var inPath: String { values.map(URLText.encoded).joined(separator: ",") }

  /// Returns the row's path and query, in a form that no proxy rewrites (Docs/Decisions/0037).
  func target(in table: String, parameters: [String] = []) -> String {
    let pathKey = Array(inPath.utf8)
    let target = String(decoding: URLText.rowTarget(table: table, pathKey: pathKey), as: UTF8.self)
    guard !parameters.isEmpty else { return target }
    return target + (target.contains("?") ? "&" : "?") + parameters.joined(separator: "&")
  }
}
