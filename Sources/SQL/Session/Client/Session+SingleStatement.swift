import FSAPI
import FSSQLPlanner
import FSSQLTypes

extension UntypedParameter {
  package func text(as type: SQLType) throws -> [UInt8]? {
    switch self {
    case .null: return nil
    case .text(let text): return text
    case .json(let text):
      guard type != .json, type != .jsonb else { return text }
      return try Self.text(of: JSONDocument(text), as: type)
    }
  }

  private static func text(of document: JSONDocument, as type: SQLType) throws -> [UInt8]? {
    try StackGuard.check()
    guard type != .json, type != .jsonb else { return Array(document.text) }
    var out: [UInt8] = []
    if let element = type.element, case .array(let items) = document.content {
      for item in items {
        if !out.isEmpty { out.append(",") }
        if case .array = item.content, element != .json, element != .jsonb, !element.isEmbedding, element.element == nil
        {
          out += try text(of: item, as: type) ?? []
        } else {
          try append(text(of: item, as: element), null: "NULL", to: &out)
        }
      }
      return [UInt8(ascii: "{")] + out + [UInt8(ascii: "}")]
    }
    if type == .hstore, case .object(let members) = document.content {
      return try HStore(pairs: members.reversed().map { (key: $0.key, value: $0.value.unquoted) }).text()
    }
    guard let fields = type.fields, case .object(let members) = document.content else {
      return document.unquoted.isNull ? nil : document.unquoted.bytes
    }
    for member in members where !fields.contains(where: { $0.name.utf8.elementsEqual(member.key) }) {
      throw SQLError(
        .invalidTextRepresentation, "type \(type.displayName) has no field \"\(String(utf8: member.key))\"")
    }
    for (position, field) in fields.enumerated() {
      if position > 0 { out.append(",") }
      guard let member = document[key: Array(field.name.utf8)], !member.unquoted.isNull else { continue }
      try append(text(of: member, as: field.type), null: "", to: &out)
    }
    return [UInt8(ascii: "(")] + out + [UInt8(ascii: ")")]
  }

  private static func append(_ item: [UInt8]?, null: String, to out: inout [UInt8]) throws {
    guard let item else { return out.append(null) }
    out.append("\"")
    for byte in item {
      if byte.is("\"") || byte.is("\\") { out.append("\\") }
      out.append(byte)
    }
    out.append("\"")
    try SQLLimits.checkLength(out.count)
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
    try run(text, parameters: parameters, commits: true, begin: begin)
  }

  /// Like `runAlone`, but leaves the transaction open. The statement is treated like one in a transaction block, so one that would
  /// commit on its own throws 25001 or 2D000.
  package func runUncommitted(_ text: [UInt8], parameters: [UntypedParameter], begin: ([ResultColumn]) throws -> Void)
    throws
  {
    let endings = blocks.endings
    blocks.isInMultipleStatements = true
    defer { blocks.isInMultipleStatements = false }
    try run(text, parameters: parameters, commits: false, begin: begin)
    guard blocks.endings == endings else { throw Self.transactionControlError }
  }

  private static let transactionControlError = SQLError.unsupported(
    "a transaction block in this interface",
    hint: "Each statement is a transaction. Use a PostgreSQL driver for longer ones.")

  private func run(
    _ text: [UInt8], parameters: [UntypedParameter], commits: Bool, begin: ([ResultColumn]) throws -> Void
  ) throws {
    try parse(name: "", text: text, parameterTypes: [])
    let (types, columns) = try describe(statement: "")
    guard types.count == parameters.count else {
      throw SQLError(.syntaxError, "the statement has \(types.count) parameters, but \(parameters.count) were given")
    }
    let values = try zip(parameters, types).map { try $0.text(as: $1) }
    try bind(statement: "", texts: values)
    try columns.map(begin)
    _ = try execute(portal: "", rowsMax: .max, commits: commits)
    guard status == .idle else { throw Self.transactionControlError }
  }
}
