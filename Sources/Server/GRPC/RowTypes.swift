import FSAPI
import FSEncoding
import FSNode
import FSSchema
import FSTables
import FSTransport

/// A table's column types, used to convert the messages `Value`, `Key` and `Row` to and from JSON. Each field number of
/// `Value` is the raw value of its `ColumnType`.
struct RowTypes: Equatable {
  private var columns: [Name: ColumnType] = [:]
  private var key: [Name] = []

  /// Creates an empty instance, for calls that involve no rows.
  init() {}

  init(_ table: TableDescription) {
    for column in table.columns { columns[Name(column.name)] = column.type }
    key = table.primaryKey.compactMap { table.index(ofColumn: $0) }.map { Name(table.columns[$0].name) }
  }

  /// Reads the types from the node's JSON description of a table.
  init(described table: JSONPart) {
    for column in table["columns"]?.elements ?? [] {
      columns[Name(column["name"]?.string ?? "")] = column["type"]?.string.flatMap(ColumnType.init(name:))
    }
    key = table["primary_key"]?.elements.compactMap(\.string).map(Name.init) ?? []
  }

  var columnCount: Int { columns.count }

  // MARK: - Requests

  /// Returns a row as JSON. Members are sorted, because maps are unordered and a write that is retried with its
  /// idempotency key must have identical bytes.
  func json(row: ProtoMessage) throws(Problem) -> [UInt8] {
    var values: [Name: ProtoMessage] = [:]
    for bytes in try row.all(1) {
      let entry = try ProtoMessage(bytes, known: 2)
      values[Name(try entry.string(1))] = try entry.message(2, known: 9).onlyLast
    }
    var (json, count) = (JSONObjectWriter(), 0)
    for (name, value) in values.sorted(by: { $0.key < $1.key }) {
      let text = try Self.json(value, type(of: name), column: name.text)
      try JSONRequest.count(text, in: &count)
      json.add(name.text, json: text)
    }
    return json.finish()
  }

  /// Returns a key in the JSON form used in request bodies.
  func json(key message: ProtoMessage) throws(Problem) -> [UInt8] {
    let values = try components(message).map(\.json)
    return key.count == 1 ? values[0] : [UInt8(ascii: "[")] + values.joined(separator: ",".utf8) + "]".utf8
  }

  /// The key in the path form.
  func path(key message: ProtoMessage) throws(Problem) -> String {
    try components(message).map { type, json in
      json.withUnsafeBytes { text in
        if type == .bytes, case .bytes(let bytes) = JSONPart(text).value(.bytes) {
          return String(decoding: Base64.url.encode(bytes), as: UTF8.self)
        }
        return JSONPart(text).withContent { Percent.encode($0, isPlain: URLText.isPlainInKey) }
      }
    }.joined(separator: ",")
  }

  private func components(_ message: ProtoMessage) throws(Problem) -> [(type: ColumnType, json: [UInt8])] {
    let values = try message.all(1)
    guard !values.isEmpty, values.count <= key.count else {
      let names = key.map(\.text).joined(separator: ", ")
      throw Problem(.invalidKey, "The key columns are \(names), but \(values.count) values were given.")
    }
    // This check is approximate. The node checks the exact encoded length.
    guard values.reduce(0, { $0 + $1.count }) <= JSONRequest.targetBytesMax else {
      throw Problem(.tooLarge, "The key exceeds the limit of \(TableLimits.keyBytesMax) bytes.")
    }
    return try zip(key, values).map { (name, bytes) throws(Problem) in
      let (value, type) = (try ProtoMessage(bytes, known: 9), try type(of: name))
      guard value.which(1...9) == Int(type.rawValue) else {
        throw Problem(.invalidKey, "Key column \(name.text) takes a \(type.name)_value.")
      }
      return (type, try Self.json(value, type, column: name.text))
    }
  }

  private func type(of column: Name) throws(Problem) -> ColumnType {
    guard let type = columns[column] else { throw Problem(.unknownColumn, "The table has no column \(column.text).") }
    return type
  }

  /// Returns exactly one JSON value. The node validates the syntax of decimals and UUIDs.
  static func json(_ message: ProtoMessage, _ type: ColumnType, column: String) throws(Problem) -> [UInt8] {
    guard let field = message.which(1...9) else { return Array("null".utf8) }
    guard field == type.rawValue else { throw Problem(.typeMismatch, "Column \(column) takes a \(type.name)_value.") }
    guard let value = try value(message, type) else {
      throw Problem(.typeMismatch, "The value of column \(column) is not a valid \(type.name) or is out of range.")
    }
    var json: [UInt8] = []
    value.appendJSON(to: &json)
    return json
  }

  private static func value(_ message: ProtoMessage, _ type: ColumnType) throws(Problem) -> Value? {
    let field = Int(type.rawValue)
    switch type {
    case .bool: return .bool(try message.bool(field))
    case .int64: return .int64(try message.signed(field))
    case .float64:
      let number = try message.double(field)
      return number.isFinite ? .float64(number) : nil
    case .timestamp:
      let time = DateTime(microseconds: try message.signed(field))
      return time.isPrintable ? .timestamp(time) : nil
    case .json: return JSONPart(try message.bytes(field)).value(.json)
    case .decimal, .text, .uuid, .bytes:
      let bytes = try message.bytes(field)
      guard bytes.count <= TableLimits.rowBytesMax else {
        throw Problem(.tooLarge, "The row exceeds the limit of \(TableLimits.rowBytesMax) bytes.")
      }
      return type == .bytes ? .bytes(Array(bytes)) : .string(try message.string(field, bytesMax: .max))
    }
  }

  // MARK: - Responses

  func message(row: JSONPart) throws(Problem) -> ProtoWriter {
    var message = ProtoWriter()
    for (name, json) in row.members {
      guard let type = columns[Name(name)], let value = Self.message(json, type) else { throw .tableReplaced }
      var entry = ProtoWriter()
      entry.add(1, name)
      entry.add(2, value)
      message.add(1, entry)
    }
    return message
  }

  /// Returns a `Value` message, or nil if the JSON does not have the given type.
  static func message(_ json: JSONPart, _ type: ColumnType) -> ProtoWriter? {
    guard let value = json.isNull ? .null : json.value(type) else { return nil }
    let field = Int(type.rawValue)
    var message = ProtoWriter()
    switch value {
    case .null: break
    case .bool(let value): message.add(field, bool: value)
    case .int64(let value): message.add(field, signed: value)
    case .float64(let value): message.add(field, double: value)
    case .timestamp(let time): message.add(field, signed: time.microseconds)
    case .text(let bytes), .bytes(let bytes), .json(let bytes): message.add(field, bytes: bytes)
    case .decimal, .uuid: message.add(field, json.string ?? "")
    }
    return message
  }
}

/// A cache of the column types of recently used tables, so that thousands of pending calls share one copy.
struct RecentRowTypes {
  private static let countMax = 256
  private var known: [TableID: (schema: UInt32, types: RowTypes)] = [:]

  mutating func of(_ table: TableDescription) -> RowTypes {
    if let found = known[table.id], found.schema == table.schema { return found.types }
    if known.count == Self.countMax { known.removeAll() }
    let types = RowTypes(table)
    known[table.id] = (table.schema, types)
    return types
  }
}

extension Problem {
  static let tableReplaced = Problem(.conflict, "The table was dropped or replaced during the read. Retry.")
}
