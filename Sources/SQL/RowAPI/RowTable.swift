import FSAPI
import FSEncoding
import FSSQLCatalog
import FSSQLSession
import FSSQLTypes
import FSSchema
import FSTables

/// The row API's view of the tables of one catalog.
final class RowTables {
  private unowned let session: SessionState
  private var catalog: StoredCatalog?
  /// Never iterated.
  private var tables: [OID: RowTable] = [:]

  init(_ session: SessionState) { self.session = session }

  func table(for descriptor: TableDescriptor, in current: CatalogSnapshot) throws -> RowTable {
    if catalog !== current.stored || tables.count >= 1_000 { (catalog, tables) = (current.stored, [:]) }
    guard descriptor.native == nil else { return try RowTable(descriptor, session) }
    let table = try tables[descriptor.oid] ?? RowTable(descriptor, session)
    tables[descriptor.oid] = table
    return table
  }
}

/// Converts the keys and rows of one table between the forms of the row API and SQL's values.
struct RowTable {
  /// The values that a request gives, by the position of their column.
  typealias Assignments = [(position: Int, value: Datum)]

  let descriptor: TableDescriptor
  /// The table as clients of the row API know it. It has the same columns in the same order.
  let facade: Table
  private unowned let session: SessionState

  init(_ descriptor: TableDescriptor, _ session: SessionState) throws {
    self.descriptor = descriptor
    self.session = session
    facade =
      try descriptor.native ?? Table(TableDescription.parse(response: TableDefinitions.describe(descriptor, nil)))
  }

  var keyPositions: [Int] { facade.keyColumns }
  var keyTypes: [SQLType] { keyPositions.map { descriptor.columns[$0].type } }

  // MARK: - Keys

  private func checkKeyCount(_ count: Int) throws {
    guard !keyPositions.isEmpty else {
      throw facade.invalidKey("Table \(descriptor.name) has no primary key, so its rows can only be scanned.")
    }
    guard count == keyPositions.count else {
      throw facade.invalidKey("The key columns are \(facade.keyList), but \(count) values were given.")
    }
  }

  func key(path: [UInt8]) throws -> [Datum] {
    try checkKeyCount(path.count { $0.is(",") } + 1)
    return try values(path: path, as: keyTypes)
  }

  func key(json: ArraySlice<UInt8>) throws -> [Datum] {
    guard let path = URLText.pathKey(json: Array(json)) else {
      _ = try JSONValue.parse(Array(json))
      throw facade.invalidKey("A key is a string, a number or a Boolean, or an array of them.")
    }
    return try key(path: path)
  }

  func key(encoded: [UInt8]) throws -> [Datum] {
    guard !keyPositions.isEmpty, encoded.withBytes(facade.isValidKey) else {
      throw facade.invalidKey("The key is not one of table \(descriptor.name).")
    }
    let values = encoded.withBytes(facade.values(key:))
    return try zip(values, keyTypes).map { value, type in try asKey { try datum(value, as: type) } }
  }

  /// Parses the leading values of a path key.
  func values(path: [UInt8], as types: [SQLType]) throws -> [Datum] {
    let parts = path.split(separator: UInt8(ascii: ","), omittingEmptySubsequences: false)
    guard parts.count <= types.count else {
      throw facade.invalidKey("The key has \(types.count) values, but \(parts.count) were given.")
    }
    return try zip(parts, types).map { part, type in
      guard let text = Array(part).withBytes(Percent.decode) else {
        throw facade.invalidKey("The key has a % without two hexadecimal digits.")
      }
      guard type == .bytea else { return try asKey { try datum(.text(text), as: type) } }
      guard let bytes = text.withBytes(Base64.lenientURL.decode) else {
        throw facade.invalidKey("A key of type bytes must be base64.")
      }
      return .bytes(bytes)
    }
  }

  private func asKey(_ convert: () throws -> Datum) throws -> Datum {
    do { return try convert() } catch let error as SQLError where error.isDataException {
      throw facade.invalidKey("The key is not valid: \(error.message).")
    }
  }

  // MARK: - Rows in requests

  func assignments(json: ArraySlice<UInt8>) throws -> Assignments {
    let text = Array(json)
    guard case .object = try JSONValue.parse(text) else {
      throw Rejection(.invalidJSON, "A row must be a JSON object.")
    }
    return try text.withBytes { bytes in
      try JSONPart(bytes).members.map { name, part in
        guard let position = Array(name.utf8).withBytes({ facade.column(named: $0, guess: 0) }) else {
          throw Rejection(.unknownColumn, "Table \(descriptor.name) has no column \(name).", table: descriptor.name)
        }
        let type = facade.description.columns[position].type
        // A string can express what the row API's type cannot, such as NaN.
        let allowsText = descriptor.native == nil && [.float64, .decimal, .timestamp].contains(type)
        guard let value = part.value(type) ?? (allowsText ? part.string.map(Value.string) : nil) else {
          throw Rejection(
            .typeMismatch, "The value of column \(name) is not a valid \(type.name).", table: descriptor.name)
        }
        return (position, try datum(value, for: position))
      }
    }
  }

  func assignments(of change: TypedWrite.Change) throws -> Assignments {
    if change.kind == .put, descriptor.native != nil {
      let positions = descriptor.columns.indices.filter { !keyPositions.contains($0) }
      return zip(positions, change.body.withBytes(facade.values(row:))).map { ($0, Datum($1)) }
    }
    guard let values = change.body.withBytes(facade.values(patch:)) else {
      throw Rejection(.invalidRow, "The row was not encoded for table \(descriptor.name).", table: descriptor.name)
    }
    return try values.map { ($0.column, try datum($0.value, for: $0.column)) }
  }

  /// Makes a value fit the length or the precision of a column, as an assignment does.
  func fitted(_ value: Datum, for position: Int) throws -> Datum {
    let column = descriptor.columns[position]
    return value.isNull || column.modifier < 0
      ? value : try TypeModifier.apply(column.modifier, to: value, of: column.type, isExplicit: false)
  }

  private func datum(_ value: Value, for position: Int) throws -> Datum {
    do { return try fitted(datum(value, as: descriptor.columns[position].type), for: position) } catch var error
      as SQLError
    {
      error.message = "column \"\(descriptor.columns[position].name)\": " + error.message
      throw error
    }
  }

  private func datum(_ value: Value, as type: SQLType) throws -> Datum {
    switch value {
    case .text(let text) where descriptor.native != nil && type == .text: return .bytes(text)
    case .text(let text):
      return try TextFormat.parse(text.validatedText(), as: type, session)
    case .json(let json):
      return try UntypedParameter.json(json).text(as: type).map { try TextFormat.parse($0, as: type, session) } ?? .null
    case .int64: return try Cast.convert(Datum(value), from: .int8, to: type, session)
    case .float64: return try Cast.convert(Datum(value), from: .float8, to: type, session)
    default: return Datum(value)
    }
  }

  // MARK: - Rows in responses

  /// Returns a value of the column's type in the row API, or else its text.
  func value(_ datum: Datum, at position: Int) throws -> Value {
    guard !datum.isNull else { return .null }
    let type = descriptor.columns[position].type
    let shown = facade.description.columns[position].type
    guard shown != .json else {
      let json = try JSONWriter.text(datum, of: type, session)
      return Value(json: json) ?? .json(json.map { $0.is("\n") || $0.is("\r") ? UInt8(ascii: " ") : $0 })
    }
    // A real keeps its shortest form.
    if type == .float4, datum.float.isFinite, shown == .float64 {
      return .float64(Double(Float(datum.float).description) ?? datum.float)
    }
    if shown != .text, type != .numeric || datum.numeric.isFinite, let value = try? Value(datum, as: shown) {
      return value
    }
    return .text(try TextFormat.format(datum, as: type, session))
  }

  func append(_ row: [Datum], columns: [Int], as format: ResponsePrinter.Format, to out: inout [UInt8]) throws {
    let values = try columns.map { try value(row[$0], at: $0) }
    guard format != .typed else { return try facade.appendResult(values, columns: columns, to: &out) }
    out.append("{")
    for (number, (position, value)) in zip(columns, values).enumerated() {
      if number > 0 { out.append(",") }
      out.append(jsonString: Array(descriptor.columns[position].name.utf8))
      out.append(":")
      value.appendJSON(to: &out)
    }
    out.append(format == .lines ? "}\n" : "}")
  }
}

extension SQLType {
  /// The closest type of the row API.
  var rowType: ColumnType {
    switch self {
    case .bool: .bool
    case .int2, .int4, .int8, .oid: .int64
    case .float4, .float8: .float64
    case .numeric: .decimal
    case .bytea: .bytes
    case .timestamp, .timestamptz: .timestamp
    case .uuid: .uuid
    case .json, .jsonb: .json
    default: element == nil ? .text : .json
    }
  }
}
