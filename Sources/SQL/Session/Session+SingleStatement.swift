import FSSQLPlanner
import FSSQLTypes

/// A parameter from a client that does not know its type, which is inferred from the statement.
package enum UntypedParameter: Equatable, Sendable {
  case null
  /// The text form of a value.
  case text([UInt8])
  /// A JSON value. It is passed unchanged to a `json` or `jsonb` parameter. Otherwise a string stands for its contents, and an
  /// array for an SQL array.
  case json([UInt8])

  func text(as type: SQLType) throws -> [UInt8]? {
    switch self {
    case .null: return nil
    case .text(let text): return text
    case .json(let text):
      guard type != .json, type != .jsonb else { return text }
      let document = try JSONDocument(text)
      guard let element = type.element, case .array(let elements) = document.content else {
        return document.unquoted.isNull ? nil : document.unquoted.bytes
      }
      let values = elements.map { element == .json || element == .jsonb ? .bytes(Array($0.text)) : $0.unquoted }
      let quoted = values.map { value -> [UInt8] in
        value.isNull
          ? Array("NULL".utf8)
          : [0x22] + value.bytes.flatMap { $0.is("\"") || $0.is("\\") ? [0x5C, $0] : [$0] } + [0x22]
      }
      return Array("{".utf8) + quoted.joined(separator: ",".utf8) + "}".utf8
    }
  }
}

extension Session {
  /// Binds the unnamed portal, with parameters and results in the text format.
  package func bind(statement: String, texts: [[UInt8]?]) throws {
    var bytes: [UInt8] = []
    let ranges = texts.map { text in
      text.map { text in
        bytes += text
        return (bytes.count - text.count)..<bytes.count
      }
    }
    try bytes.withUnsafeBytes {
      try bind(portal: "", statement: statement, formats: .text, values: ranges, in: $0, resultFormats: .text)
    }
  }

  /// Runs one statement as a transaction of its own, for a client that has no session. `begin` is called if it returns rows.
  /// Throws the statement's error, and 0A000 for a statement that would leave a transaction open.
  package func runAlone(_ text: [UInt8], parameters: [UntypedParameter], begin: ([ResultColumn]) throws -> Void) throws
  {
    try parse(name: "", text: text, parameterTypes: [])
    let (types, columns) = try describe(statement: "")
    guard types.count == parameters.count else {
      throw SQLError(.syntaxError, "the statement has \(types.count) parameters, but \(parameters.count) were given")
    }
    let values = try zip(parameters, types).map { try $0.text(as: $1) }
    try bind(statement: "", texts: values)
    try columns.map(begin)
    _ = try execute(portal: "", rowsMax: .max, commits: true)
    guard status == .idle else {
      throw SQLError.unsupported(
        "a transaction block in this interface",
        hint: "Each statement is a transaction. Use a PostgreSQL driver for longer ones.")
    }
  }
}
