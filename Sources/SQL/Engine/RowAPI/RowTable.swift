import FSAPI
import FSEncoding
import FSSQLCatalog
import FSSQLFunctions
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Converts the keys and rows of one table between the forms of the row API and SQL's values.
final class RowTable {
  /// The values that a request gives, by the position of their column.
  typealias Assignments = [(position: Int, value: Datum)]
  typealias LargeValues = [(position: Int, pointer: ValuePointer)]

  /// What the conversions need of a column.
  private struct Column {
    let type: SQLType
    let modifier: Int32
    /// The type that clients see.
    let shown: ColumnType
    /// The name as a JSON string, and a colon.
    let label: [UInt8]
  }

  let descriptor: TableDescriptor
  /// The table as clients of the row API know it. It has the same columns in the same order.
  let facade: Table
  /// Nil unless the table has typed storage.
  let typed: TypedRows?
  let allPositions: [Int]
  let keyPositions: [Int]
  let keyTypes: [SQLType]
  /// If set, the table has no `layout`, and `RowRoutes` finds its rows.
  let isPartitioned: Bool
  /// Whether an online rewrite is about to give the rows other storage.
  let isBeingRewritten: Bool
  /// Set for a partitioned table that a session keeps from call to call.
  var partitionCache: RowPartitionCache?
  /// Nil until `DirectTableService` has found that the table qualifies.
  var directTarget: DirectTarget?
  /// Only for key-value storage.
  private(set) lazy var printer = TuplePrinter(descriptor)
  private let columns: [Column]
  private var knownLayout: TableLayout?
  private var knownWriter: RowTableWriter?
  private let statement: StatementContext

  /// The space that is reserved for a column's name and value in JSON, beyond the value's stored size.
  private static let memberBytes = 32

  init(_ descriptor: TableDescriptor, _ statement: StatementContext) throws {
    let typed = try descriptor.typedStorage.map { try TypedRows(descriptor, storage: $0, statement) }
    let facade = try typed?.facade ?? Table(describing: descriptor, statement)
    self.descriptor = descriptor
    self.statement = statement
    self.facade = facade
    self.typed = typed
    isPartitioned = descriptor.isPartitioned
    isBeingRewritten = descriptor.rewrite != nil
    allPositions = Array(descriptor.columns.indices)
    keyPositions = facade.keyColumns
    keyTypes = facade.keyColumns.map { descriptor.columns[$0].type }
    columns = zip(descriptor.columns, facade.description.columns).map { column, shown in
      var label: [UInt8] = []
      label.append(jsonString: Array(column.name.utf8))
      label.append(":")
      return Column(type: column.type, modifier: column.modifier, shown: shown.type, label: label)
    }
  }

  /// Returns the layout of the rows. It is looked up once, so the object must not outlast the directory.
  func layout() throws -> TableLayout {
    if let knownLayout { return knownLayout }
    try descriptor.checkHasOwnRows()
    let layout = try statement.layout(of: descriptor, index: nil)
    knownLayout = layout
    return layout
  }

  /// Returns the writer, which is compiled once. The table's descriptor must be locked.
  func writer() throws -> RowTableWriter {
    if let knownWriter { return knownWriter }
    let writer = try RowTableWriter(descriptor, statement)
    knownWriter = writer
    return writer
  }

  /// Returns the layout for which a typed request was encoded. Throws `conflict` if the table does not have it.
  func encoding(of reference: TableReference) throws -> Table {
    if reference.layoutHash == facade.layoutHash { return facade }
    guard let described = typed?.described, reference.layoutHash == described.layoutHash else {
      throw Rejection.columnsChanged(of: reference.name)
    }
    return described
  }

  // MARK: - Keys

  func checkHasKey() throws {
    guard !keyPositions.isEmpty else {
      throw facade.invalidKey("Table \(descriptor.name) has no primary key, so its rows can only be scanned.")
    }
  }

  private func checkKeyCount(_ count: Int) throws {
    try checkHasKey()
    guard count == keyPositions.count else {
      throw facade.invalidKey(facade.describeKeyMismatch(valueCount: count))
    }
  }

  func key(path: [UInt8]) throws -> [Datum] {
    if let typed { return try typed.key(path: path) }
    try checkKeyCount(path.count { $0.is(",") } + 1)
    return try values(path: path, as: keyTypes)
  }

  func key(json: ArraySlice<UInt8>) throws -> [Datum] {
    if let typed { return try typed.key(json: json) }
    guard let path = URLText.pathKey(json: Array(json)) else {
      _ = try JSONValue.parse(Array(json))
      throw facade.invalidKey("A key is a string, a number or a Boolean, or an array of them.")
    }
    return try key(path: path)
  }

  func key(encoded: [UInt8]) throws -> [Datum] { try key(encoded: encoded, for: facade) }

  /// `encoding` is a result of `encoding(of:)`.
  func key(encoded: [UInt8], for encoding: Table) throws -> [Datum] {
    guard !keyPositions.isEmpty, encoded.withBytes(encoding.isValidKey) else {
      throw facade.invalidKey("The key is not one of table \(descriptor.name).")
    }
    let values = encoded.withBytes(encoding.values(key:))
    return try zip(values, keyTypes).map { value, type in try asKey { try datum(value, as: type) } }
  }

  /// Parses the leading values of a path key.
  func values(path: [UInt8], as types: [SQLType]) throws -> [Datum] {
    let count = path.count { $0.is(",") } + 1
    guard count <= types.count else {
      throw facade.invalidKey("The key has \(types.count) values, but \(count) were given.")
    }
    return try path.withBytes { path in
      var values: [Datum] = []
      values.reserveCapacity(count)
      var start = 0
      for type in types.prefix(count) {
        let end = path[start...].firstIndex { $0.is(",") } ?? path.count
        values.append(try value(pathPart: path.part(start, end - start), as: type))
        start = end + 1
      }
      return values
    }
  }

  private func value(pathPart: UnsafeRawBufferPointer, as type: SQLType) throws -> Datum {
    guard let text = pathPart.contains(UInt8(ascii: "%")) ? Percent.decode(pathPart) : [UInt8](copying: pathPart) else {
      throw facade.invalidKey("The key has a % without two hexadecimal digits.")
    }
    // SQL's input function would ignore the offset.
    if type == .timestamp, let time = text.withBytes({ try? DateTime.parse($0) }) {
      return Datum(Value.timestamp(time))
    }
    guard type == .bytea else { return try asKey { try datum(.text(text), as: type) } }
    guard let bytes = text.withBytes(Base64.lenientURL.decode) else {
      throw facade.invalidKey("A key of type bytes must be base64.")
    }
    return .bytes(bytes)
  }

  private func asKey(_ convert: () throws -> Datum) throws -> Datum {
    do { return try convert() } catch let error as SQLError where error.isDataException {
      throw facade.invalidKey("The key is not valid: \(error.message).")
    }
  }

  // MARK: - Rows in requests

  /// Parses the body of a put or a patch of the row with this key.
  func assignments(json: ArraySlice<UInt8>, key: [Datum], isPut: Bool) throws -> Assignments {
    guard let typed else { return try assignments(json: json) }
    return try fitted(typed.assignments(json: json, key: key, isPut: isPut))
  }

  /// Parses a row in one pass. Only a text that is irregular is also parsed as a whole, so that its syntax error comes first.
  func assignments(json: ArraySlice<UInt8>) throws -> Assignments {
    var assignments = Assignments()
    assignments.reserveCapacity(min(columns.count, 32))
    var highest = -1
    do {
      let error = try json.withUnsafeBytes { text in
        try JSONPart(text).forEachMember { name, part in
          let assignment = try assignment(of: part, to: name, guess: highest + 1)
          if assignment.position <= highest, assignments.contains(where: { $0.position == assignment.position }) {
            try Self.checkSyntax(ofRow: json)
          }
          highest = max(highest, assignment.position)
          assignments.append(assignment)
        }
      }
      if error != nil { throw Self.notAnObject }
    } catch {
      try Self.checkSyntax(ofRow: json)
      throw error
    }
    return assignments
  }

  private static let notAnObject = Rejection(.invalidJSON, "A row must be a JSON object.")

  private static func checkSyntax(ofRow json: ArraySlice<UInt8>) throws {
    guard case .object = try JSONValue.parse(Array(json)) else { throw notAnObject }
  }

  /// `guess` is the position that is tried first.
  private func assignment(of part: JSONPart, to name: UnsafeRawBufferPointer, guess: Int) throws -> Assignments.Element
  {
    var nameText: String { String(decoding: name, as: UTF8.self) }
    guard let position = facade.column(named: name, guess: guess) else {
      throw Rejection(.unknownColumn, "Table \(descriptor.name) has no column \(nameText).", table: descriptor.name)
    }
    let type = columns[position].shown
    // A string can express what the row API's type cannot, such as NaN.
    let allowsText = type == .float64 || type == .decimal || type == .timestamp
    guard let value = part.value(type) ?? (allowsText ? part.string.map(Value.string) : nil) else {
      throw Rejection(
        .typeMismatch, "The value of column \(nameText) is not a valid \(type.name).", table: descriptor.name)
    }
    return (position, try datum(value, for: position))
  }

  /// Converts the JSON of one value, which has not been validated.
  func datum(json: UnsafeRawBufferPointer, at position: Int) throws -> Datum {
    statement.charge(work: 8 + json.count / 2)
    return try withText(descriptor.columns[position].name) {
      try assignment(of: JSONPart(json), to: $0, guess: position)
    }.value
  }

  func assignments(of change: TypedWrite.Change) throws -> Assignments {
    if let typed { return try fitted(typed.assignments(of: change)) }
    guard let values = change.body.withBytes(facade.values(patch:)) else {
      throw Rejection.notEncoded(for: descriptor.name)
    }
    return try values.map { ($0.column, try datum($0.value, for: $0.column)) }
  }

  /// Checks that the assignments agree with a key. Afterwards, they have the key's columns only if they are a put's.
  func merge(key values: [Datum], into assignments: inout Assignments, isPut: Bool) throws {
    for (position, value) in zip(keyPositions, values) {
      let stored = isPut ? try fitted(value, for: position) : value
      guard stored == value, assignments.allSatisfy({ $0.position != position || $0.value == value }) else {
        throw facade.invalidKey(
          "Key column \(descriptor.columns[position].name) would not have the value that the key gives.")
      }
      assignments.removeAll { $0.position == position }
      if isPut { assignments.append((position, stored)) }
    }
  }

  private func fitted(_ assignments: Assignments) throws -> Assignments {
    try assignments.map { ($0.position, try fitted($0.value, for: $0.position)) }
  }

  /// Makes a value fit the length, the precision or the domains of a column, as an assignment does.
  func fitted(_ value: Datum, for position: Int) throws -> Datum {
    if columns[position].type.hasDomains { return try statement.conform(value, to: columns[position].type) }
    let modifier = columns[position].modifier
    guard modifier >= 0, !value.isNull else { return value }
    return try TypeModifier.apply(modifier, to: value, of: columns[position].type, isExplicit: false)
  }

  /// Converts a value of the row API for a column.
  func datum(_ value: Value, for position: Int) throws -> Datum {
    do { return try fitted(datum(value, as: columns[position].type), for: position) } catch var error
      as SQLError
    {
      error.message = "column \"\(descriptor.columns[position].name)\": " + error.message
      throw error
    }
  }

  private func datum(_ value: Value, as type: SQLType) throws -> Datum {
    switch value {
    case .text(let text) where typed != nil && type == .text: return .bytes(text)
    case .text(let text):
      return try TextFormat.parse(text.validatedText(), as: type, statement)
    case .json(let json):
      return try UntypedParameter.json(json).text(as: type).map { try TextFormat.parse($0, as: type, statement) }
        ?? .null
    case .int64: return try Cast.convert(Datum(value), from: .int8, to: type, statement)
    case .float64: return try Cast.convert(Datum(value), from: .float8, to: type, statement)
    default: return Datum(value)
    }
  }

  // MARK: - Rows in responses

  /// Returns a value of the column's type in the row API, or else its text.
  func value(_ datum: Datum, at position: Int) throws -> Value {
    guard !datum.isNull else { return .null }
    let type = columns[position].type
    let shown = columns[position].shown
    guard type != .text else { return .text(datum.bytes) }
    if let typed { return try typed.value(datum, at: position) }
    guard shown != .json else {
      // The text of a dense embedding is an array of numbers. `to_json` would make a string of it.
      let json =
        try type.isEmbedding
        ? TextFormat.format(datum, as: type, statement) : JSONWriter.text(datum, of: type, statement)
      return Value(json: json) ?? .json(json.map { $0.is("\n") || $0.is("\r") ? UInt8(ascii: " ") : $0 })
    }
    // A real keeps its shortest form.
    if type == .float4, datum.float.isFinite, shown == .float64 {
      return .float64(Double(Float(datum.float).description) ?? datum.float)
    }
    if shown != .text, type != .numeric || datum.numeric.isFinite, let value = try? Value(datum, as: shown) {
      return value
    }
    return .text(try TextFormat.format(datum, as: type, statement))
  }

  /// Like the other `value`, for a cell in key-value storage.
  func value(cell: UnsafeRawBufferPointer, at position: Int) throws -> Value {
    statement.charge(work: 8 + cell.count / 2)
    let datum: Datum
    do { datum = try RowCodec.value(cell, columns[position].type) } catch { throw try layout().failure(error) }
    return try value(datum, at: position)
  }

  /// Returns the values of the columns at `positions` that are outside a stored row.
  func largeValues(of row: [UInt8], in layout: TableLayout, columns positions: [Int]) throws -> LargeValues {
    guard layout.hasPointers(row) else { return [] }
    let pointers = try layout.pointers(in: row)
    return positions.compactMap { position in
      let id = descriptor.columns[position].id
      let index = pointers.partition { $0.column >= id }
      return index < pointers.count && pointers[index].column == id ? (position, pointers[index]) : nil
    }
  }

  /// Returns the space to reserve for the JSON of large values. Base64 adds a third.
  static func jsonBytes(for values: LargeValues) -> Int {
    jsonBytes(forBytes: values.reduce(0) { $0 + $1.pointer.byteCount })
  }
  static func jsonBytes(forBytes count: Int) -> Int { count / 8 * 11 }

  /// Decodes a stored row, and appends the columns at `positions`. Their large values are read in the session's transaction.
  func append(
    _ row: KeyedRow, in layout: TableLayout, columns positions: [Int], as format: ResponsePrinter.Format,
    from source: LargeValueReader.Source = .snapshot, readAhead: ChunkReadAhead? = nil, to out: inout [UInt8]
  ) throws {
    if row.row.count > SQLLimits.smallValueBytes { statement.noteValue(bytes: row.row.count) }
    statement.charge(work: 4 * columns.count)
    if out.isEmpty { out.reserveCapacity(row.row.count + Self.memberBytes * positions.count) }
    guard typed == nil else {
      let printer = ResponsePrinter(table: facade, columns: positions, format: format)
      return withBytes(row.key, row.row) { printer.append(key: $0, row: $1, to: &out) }
    }
    if try row.row.withBytes({ try printer.append($0, of: self, columns: positions, as: format, to: &out) }) { return }
    guard layout.hasPointers(row.row) else { throw layout.corruption }
    let large = try largeValues(of: row.row, in: layout, columns: positions)
    let reader = LargeValueReader(readAhead: readAhead)
    defer { reader.release() }
    var values = try layout.decodeInline(key: row.key, row: row.row)
    let loaded = try reader.values(large.map { $0.pointer }, of: layout, from: source, statement)
    for (place, value) in zip(large, loaded) { values[place.position] = value }
    let bytes = out.count + row.row.count + Self.jsonBytes(for: large)
    try SQLLimits.checkMemory(bytes)
    // Many rows of a page must not each copy the page.
    if bytes > 2 * out.capacity { out.reserveCapacity(bytes) }
    try append(values, columns: positions, as: format, to: &out)
  }

  /// Returns some columns of a row as a JSON object.
  func json(of row: [Datum], columns positions: [Int]) throws -> [UInt8] {
    var out: [UInt8] = []
    try append(row, columns: positions, as: .json, to: &out)
    return out
  }

  func append(_ row: [Datum], columns positions: [Int], as format: ResponsePrinter.Format, to out: inout [UInt8]) throws
  {
    guard format != .typed else {
      return try facade.appendResult(positions.map { try value(row[$0], at: $0) }, columns: positions, to: &out)
    }
    out.append(UInt8(ascii: "{"))
    for (number, position) in positions.enumerated() {
      if number > 0 { out.append(UInt8(ascii: ",")) }
      columns[position].label.withBytes { out.appendBytes($0) }
      // The common types are printed without a temporary cell.
      switch try value(row[position], at: position) {
      case .int64(let number): appendInt64(number, to: &out)
      case .text(let text): text.withBytes { appendJSONString($0, to: &out) }
      case .timestamp(let time):
        withUnsafeBytes(of: time.microseconds.littleEndian) { appendJSON(.timestamp, cell: $0, to: &out) }
      case let other: other.appendJSON(to: &out)
      }
    }
    out.append(UInt8(ascii: "}"))
    if format == .lines { out.append(UInt8(ascii: "\n")) }
  }
}

extension Table {
  /// Creates the layout that a client derives from a table's description.
  convenience init(describing table: TableDescriptor, _ context: any TypeContext) throws {
    self.init(try TableDescription.parse(response: TableDefinitions.describe(table, nil, context)))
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
    case .json, .jsonb, .hstore, .vector, .halfvec: .json
    default: element == nil && !isComposite ? .text : .json
    }
  }
}

extension TableDescriptor {
  /// Throws 0A000 for a partitioned table, where a caller needs one stored table.
  func checkHasOwnRows() throws {
    guard isPartitioned else { return }
    throw SQLError(
      .featureNotSupported,
      "table \"\(name)\" is partitioned, and has no rows of its own: name one of its partitions, or use SQL")
  }
}
