import Node
import Tables
import Transport

/// The types of a table's columns, by which the messages `Value`, `Key` and `Row` become JSON and come from it. The number of a field
/// of `Value` is the raw value of its `ColumnType`.
struct RowTypes: Equatable {
  private var columns: [Name: ColumnType] = [:]
  private var key: [Name] = []

  /// For calls that are about no rows.
  init() {}

  init(_ table: TableDescription) {
    for column in table.columns { columns[Name(column.name)] = column.type }
    key = table.primaryKey.compactMap { table.index(ofColumn: $0) }.map { Name(table.columns[$0].name) }
  }

  /// Of a description as the node answers it.
  init(described table: JSONPart) {
    for column in table["columns"]?.elements ?? [] {
      columns[Name(column["name"]?.string ?? "")] = column["type"]?.string.flatMap(ColumnType.init(name:))
    }
    key = table["primary_key"]?.elements.compactMap(\.string).map(Name.init) ?? []
  }

  var columnCount: Int { columns.count }

  // MARK: - Requests

  /// Members are sorted: a map has no order, and a write that is repeated with its idempotency key has to be the same bytes.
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

  /// As it stands in a body.
  func json(key message: ProtoMessage) throws(Problem) -> [UInt8] {
    let values = try components(message).map(\.json)
    return key.count == 1 ? values[0] : [UInt8(ascii: "[")] + values.joined(separator: ",".utf8) + "]".utf8
  }

  /// The key in the path form.
  func path(key message: ProtoMessage) throws(Problem) -> String {
    try components(message).map { type, json in
      json.withUnsafeBytes { text in
        if type == .bytes, case .bytes(let bytes) = JSONPart(text).value(.bytes) {
          return percentEncoded(Base64URL.encode(bytes))
        }
        return JSONPart(text).string.map { percentEncoded($0.utf8) } ?? percentEncoded(text)
      }
    }.joined(separator: ",")
  }

  private func components(_ message: ProtoMessage) throws(Problem) -> [(type: ColumnType, json: [UInt8])] {
    let values = try message.all(1)
    guard !values.isEmpty, values.count <= key.count else {
      let names = key.map(\.text).joined(separator: ", ")
      throw Problem(.invalidKey, "A key has the values of \(names); \(values.count) were given.")
    }
    // Roughly: the node knows how long it is when encoded.
    guard values.reduce(0, { $0 + $1.count }) <= JSONRequest.targetBytesMax else {
      throw Problem(.tooLarge, "A key has at most \(TableLimits.keyBytesMax) bytes: shorten it.")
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

  /// Always exactly one JSON value. Whether a decimal or a uuid is well formed is the node's to say.
  static func json(_ message: ProtoMessage, _ type: ColumnType, column: String) throws(Problem) -> [UInt8] {
    guard let field = message.which(1...9) else { return Array("null".utf8) }
    guard field == type.rawValue else { throw Problem(.typeMismatch, "Column \(column) takes a \(type.name)_value.") }
    guard let value = try value(message, type) else {
      throw Problem(.typeMismatch, "The value of column \(column) is no valid \(type.name), or out of its range.")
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
      let moment = Moment(microseconds: try message.signed(field))
      return moment.isPrintable ? .timestamp(moment) : nil
    case .json: return JSONPart(try message.bytes(field)).value(.json)
    case .decimal, .text, .uuid, .bytes:
      let bytes = try message.bytes(field)
      guard bytes.count <= TableLimits.rowBytesMax else {
        throw Problem(.tooLarge, "A row has at most \(TableLimits.rowBytesMax) bytes.")
      }
      return type == .bytes ? .bytes(Array(bytes)) : .string(try message.string(field, bytesMax: .max))
    }
  }

  // MARK: - Answers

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

  /// Nil when it is not of the type.
  static func message(_ json: JSONPart, _ type: ColumnType) -> ProtoWriter? {
    guard let value = json.isNull ? .null : json.value(type) else { return nil }
    let field = Int(type.rawValue)
    var message = ProtoWriter()
    switch value {
    case .null: break
    case .bool(let value): message.add(field, bool: value)
    case .int64(let value): message.add(field, signed: value)
    case .float64(let value): message.add(field, double: value)
    case .timestamp(let moment): message.add(field, signed: moment.microseconds)
    case .text(let bytes), .bytes(let bytes), .json(let bytes): message.add(field, bytes: bytes)
    case .decimal, .uuid: message.add(field, json.string ?? "")
    }
    return message
  }
}

/// Those of the last tables that were called: thousands of calls that wait share one.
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
  static let tableReplaced = Problem(.conflict, "The table was dropped or replaced while it was read. Ask again.")
}
