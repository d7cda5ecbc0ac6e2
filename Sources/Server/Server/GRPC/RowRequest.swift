import FSAPI
import FSEncoding
import FSSchema
import FSTables

/// The rows that a read returns from one table.
struct RowSelection {
  let table: Table
  /// Column indexes.
  let columns: [Int]
  /// The number of keys of a lookup.
  var keyCount = 0

  /// The rows in one page of a scan. The node limits only the size of the values, but every row repeats the column names.
  var pageRowsMax: Int {
    let nameBytes = columns.reduce(0) { $0 + table.description.columns[$1].name.utf8.count + 8 }
    return max(1, min((1 << 20) / nameBytes, RowRequest.valuesMax / columns.count, TableLimits.scanRowsDefault))
  }

  /// Returns one element of `ResultFormat.rows` as the message `Row`, or nil if the row does not exist.
  func message(_ row: UnsafeRawBufferPointer) throws(Problem) -> ProtoWriter? {
    let values: [Value]?
    do throws(DecodeError) { values = try table.values(result: row, columns: columns) } catch { throw .unreadableRows }
    return values.map {
      ProtoValue.message(row: zip(columns, $0).lazy.map { (table.description.columns[$0].name, $1) })
    }
  }
}

/// Translates a call of the service `Rows` to a typed operation. Field numbers refer to Docs/filestore.proto.
struct RowRequest {
  /// The limit on values in a batch or a lookup response. They are translated in one turn, which blocks all other work.
  static let valuesMax = 50_000

  /// What a read returns, for each of its tables.
  private(set) var selections: [RowSelection] = []
  /// The table and the encoded key of each operation of a write, or of a get, for error messages. The key is empty if
  /// the operation names no row.
  private(set) var rows: [(table: Table, key: [UInt8])] = []
  /// The limit on the rows of a scan.
  private(set) var rowsMax: UInt64?
  /// The table that was looked up last. An error concerns this one.
  private(set) var tableName = ""
  private var values = 0
  /// The size of the encoded keys of all lookups.
  private var keyBytes = 0
  private let find: (String) -> Table?

  /// Creates a translator. `find` returns the table with a name, as far as this node knows.
  init(find: @escaping (String) -> Table?) { self.find = find }

  /// Returns the operation for a call. Throws `table-not-found` if `find` does not know one of its tables.
  mutating func operation(_ method: CallMethod, _ message: ProtoMessage, _ encoder: inout RowEncoder) throws(Problem)
    -> Operation
  {
    switch method {
    case .lookup: return .read(try lookup(message))
    case .multiLookup:
      let lookups = try Self.list(message, 1, known: 3) { (one) throws(Problem) in Operation.read(try lookup(one)) }
      guard (1...Operation.lookupsMax).contains(lookups.count) else {
        throw Problem(.invalidArgument, "The call must have 1 to \(Operation.lookupsMax) lookups.")
      }
      return .lookups(lookups)
    case .batch:
      do throws(Problem) { return .write(try batch(message, &encoder)) } catch {
        // Looking for such an operation only now costs other batches nothing.
        guard try hasComputedOperation(message) else { throw error }
        rows = []
        values = 0
        return .compute(try computedBatch(message))
      }
    case .increment, .insert, .deleteRange: return .compute(try computedWrite(method, message))
    case .scan: return .read(try scan(message))
    case .get:
      let table = try table(message.string(1))
      rows = [(table, try Self.key(message.message(2, known: 1), of: table))]
      return .read(try read(message, of: table, .row(rows[0].key)))
    default:
      guard method != .delete || !message.has(3) else { throw .unknownField(3) }
      let kind: OperationKind = method == .put ? .put : method == .update ? .patch : .delete
      return .write(TypedWrite(try change(kind, message, in: table(message.string(1)), &encoder)))
    }
  }

  private mutating func table(_ name: String) throws(Problem) -> Table {
    tableName = name
    guard let table = find(name) else { throw Problem(.tableNotFound, "There is no table \(name).") }
    return table
  }

  private mutating func count(values more: Int) throws(Problem) {
    values += more
    guard values <= Self.valuesMax else {
      throw Problem(.tooLarge, "The call exceeds the limit of \(Self.valuesMax) values (rows times columns). Split it.")
    }
  }

  /// Translates each message in a repeated field. An error includes the message's position.
  static func list<Element>(
    _ message: ProtoMessage, _ field: Int, known: Int, _ element: (ProtoMessage) throws(Problem) -> Element
  ) throws(Problem) -> [Element] {
    var list: [Element] = []
    for (position, bytes) in try message.all(field).enumerated() {
      do throws(Problem) { list.append(try element(ProtoMessage(bytes, known: known))) } catch {
        var problem = error
        problem.operation = problem.operation ?? position
        throw problem
      }
    }
    return list
  }

  // MARK: - Keys

  private static func key(_ message: ProtoMessage, of table: Table) throws(Problem) -> [UInt8] {
    let values = try keyValues(message, of: table)
    return try checked { () throws(Rejection) in try table.encodedKey(values) }
  }

  private static func keyValues(_ message: ProtoMessage, of table: Table) throws(Problem) -> [Value] {
    let values = try message.all(1)
    guard !values.isEmpty, values.count <= table.keyColumns.count else {
      throw Problem(.invalidKey, table.describeKeyMismatch(valueCount: values.count))
    }
    return try zip(table.keyColumns, values).map { (index, bytes) throws(Problem) in
      let (value, column) = (try ProtoMessage(bytes, known: 9), table.description.columns[index])
      guard value.which(1...9) == Int(column.type.rawValue) else {
        throw Problem(.invalidKey, "Key column \(column.name) takes a \(column.type.name)_value.")
      }
      do throws(Problem) { return try ProtoValue.value(value, column.type, column: column.name) } catch {
        throw error.code == .typeMismatch ? Problem(.invalidKey, error.detail) : error
      }
    }
  }

  private static func checked<Result>(_ body: () throws(Rejection) -> Result) throws(Problem) -> Result {
    do throws(Rejection) { return try body() } catch { throw Problem(ErrorCode(error.code), error.detail) }
  }

  // MARK: - Reads

  private mutating func read(_ message: ProtoMessage, of table: Table, _ target: TypedRead.Target) throws(Problem)
    -> TypedRead
  {
    var indexes: [Int] = []
    for name in try message.strings(3) {
      indexes.append(try Self.checked { () throws(Rejection) in try table.projected(Array(name.utf8), after: indexes) })
    }
    var selection = RowSelection(
      table: table, columns: indexes.isEmpty ? Array(table.description.columns.indices) : indexes)
    if case .rows(let keys) = target { selection.keyCount = keys.count }
    selections.append(selection)
    return TypedRead(TableReference(table), columns: indexes.isEmpty ? nil : indexes.map(table.columnID), target)
  }

  private mutating func lookup(_ message: ProtoMessage) throws(Problem) -> TypedRead {
    let (table, keyCount) = (try table(message.string(1)), try message.all(2).count)
    guard keyCount <= TableLimits.lookupKeysMax else {
      throw Problem(.tooLarge, "A lookup has at most \(TableLimits.lookupKeysMax) keys: split it.")
    }
    try count(values: keyCount * (message.has(3) ? message.all(3).count : table.description.columns.count))
    let keys = try Self.list(message, 2, known: 1) { (one) throws(Problem) in
      // An encoded key can be twice as large as its message.
      let key = try Self.key(one, of: table)
      keyBytes += key.count
      guard keyBytes <= TableLimits.batchBytesMax else {
        throw Problem(.tooLarge, "The keys are over \(TableLimits.batchBytesMax) bytes when encoded: split the lookup.")
      }
      return key
    }
    return try read(message, of: table, .rows(keys))
  }

  private mutating func scan(_ message: ProtoMessage) throws(Problem) -> TypedRead {
    let table = try table(message.string(1))
    func bound(_ field: Int, openEnd: Bool = false) throws(Problem) -> [UInt8]? {
      let key = try message.message(field, known: 1)
      guard key.has(1) else { return nil }
      let values = try Self.keyValues(key, of: table)
      guard !table.description.isSQL else { return URLText.pathKey(values) }
      return try Self.checked { () throws(Rejection) in try table.encodedBound(values, openEnd: openEnd) }
    }
    var scan = TypedRead.Scan()
    (scan.start, scan.end, scan.prefix) = (try bound(2), try bound(4), try bound(5, openEnd: true))
    scan.isDescending = try message.bool(7)
    if case let cursor = try message.string(8, bytesMax: PeerLimits.textBytesMax), !cursor.isEmpty {
      scan.cursor = Array(cursor.utf8)
    }
    if case let limit = try message.unsigned(6), limit > 0 { rowsMax = limit }
    var read = try read(message, of: table, .page(scan))
    scan.limit = selections[0].pageRowsMax
    read.target = .page(scan)
    return read
  }

  // MARK: - Writes

  private mutating func batch(_ message: ProtoMessage, _ encoder: inout RowEncoder) throws(Problem) -> TypedWrite {
    guard case let count = try message.all(2).count, count > 0 else {
      throw Problem(.invalidArgument, "The batch has no operations: give at least one.")
    }
    guard count <= TableLimits.batchOperationsMax else {
      throw Problem(.tooLarge, "A batch has at most \(TableLimits.batchOperationsMax) operations: split it.")
    }
    let defaultTable = try message.string(1)
    var bytes = 0
    let changes = try Self.list(message, 2, known: 6) { (one) throws(Problem) in
      guard let kind = OperationKind(rawValue: UInt8(clamping: try one.unsigned(1))) else {
        throw Problem(.invalidArgument, "`kind` is missing or unknown.")
      }
      guard kind == .put || kind == .patch || !one.has(3) else {
        throw Problem(.invalidArgument, "Only PUT and UPDATE take a row.")
      }
      try self.count(values: one.message(2).all(1).count + one.message(3).all(1).count)
      let name = try one.string(6)
      let change = try change(kind, one, in: table(name.isEmpty ? defaultTable : name), &encoder)
      // Defaults can make rows much larger than their messages. The overhead covers the table's name when forwarded.
      bytes += change.key.count + change.body.count + 96
      guard bytes <= TableLimits.batchBytesMax else {
        throw Problem(.tooLarge, "The batch is over \(TableLimits.batchBytesMax) bytes when encoded: split it.")
      }
      return change
    }
    return TypedWrite(batch: changes)
  }

  private mutating func change(
    _ kind: OperationKind, _ message: ProtoMessage, in table: Table, _ encoder: inout RowEncoder
  )
    throws(Problem) -> TypedWrite.Change
  {
    let key = try Self.key(message.message(2, known: 1), of: table)
    rows.append((table, key))
    var change = TypedWrite.Change(kind, TableReference(table), key: key, condition: try Self.condition(message))
    guard kind == .put || kind == .patch else { return change }
    let values = try Self.values(message.message(3, known: 1), of: table)
    var out = key
    try Self.checked { () throws(Rejection) in
      if kind == .put, !table.description.isSQL {
        try encoder.appendRow(table, values: values, key: key.indices, to: &out)
      } else {
        try encoder.appendPatch(table, values: values, key: key.indices, to: &out)
      }
    }
    change.body = Array(out[key.count...])
    return change
  }

  private static func condition(_ message: ProtoMessage) throws(Problem) -> Condition {
    if message.which(4...5) == 4 { return .ifMatch(.init(try message.unsigned(4))) }
    return try message.bool(5) ? .ifNoneMatch : .none
  }

  /// Returns the values of a `Row` in column order, because maps are unordered and a write that is retried with its
  /// idempotency key must have identical bytes. Of several entries for one column, the last counts.
  private static func values(_ row: ProtoMessage, of table: Table) throws(Problem) -> [(column: Int, value: Value)] {
    var messages: [Int: ProtoMessage] = [:]
    for bytes in try row.all(1) {
      let entry = try ProtoMessage(bytes, known: 2)
      guard let index = table.column(named: try entry.bytes(1), guess: messages.count) else {
        throw Problem(.unknownColumn, "The table has no column \(try entry.string(1)).")
      }
      messages[index] = try entry.message(2, known: 9).onlyLast
    }
    return try messages.sorted { $0.key < $1.key }.map { (index, message) throws(Problem) in
      let column = table.description.columns[index]
      return (index, try ProtoValue.value(message, column.type, column: column.name))
    }
  }
}

// MARK: - Computed writes

// Only a session executes these, and it takes JSON. The values are checked against the table's description here, as for any call.
extension RowRequest {
  /// The values of `Operation.Kind` after those of `OperationKind`.
  private enum ComputedKind: UInt64 {
    case increment = 5
    case insert, deleteRange
  }

  private func hasComputedOperation(_ batch: ProtoMessage) throws(Problem) -> Bool {
    try batch.all(2).contains { (try? ProtoMessage($0).unsigned(1)).flatMap(ComputedKind.init) != nil }
  }

  private mutating func computedWrite(_ method: CallMethod, _ message: ProtoMessage) throws(Problem) -> ComputedWrite {
    let table = try table(message.string(1))
    switch method {
    case .increment:
      let condition: Condition = message.has(4) ? .ifMatch(.init(try message.unsigned(4))) : .none
      return ComputedWrite(try increment(message, condition, creates: message.bool(5), in: table))
    case .insert: return ComputedWrite(try insert(message.message(2, known: 1), into: table))
    default: return ComputedWrite(try deletion(message.message(2, known: 5), from: table))
    }
  }

  private mutating func computedBatch(_ message: ProtoMessage) throws(Problem) -> ComputedWrite {
    guard try message.all(2).count <= TableLimits.batchOperationsMax else {
      throw Problem(.tooLarge, "A batch has at most \(TableLimits.batchOperationsMax) operations: split it.")
    }
    let defaultTable = try message.string(1)
    var bytes = 0
    let steps = try Self.list(message, 2, known: 8) { (one) throws(Problem) in
      try count(values: one.message(2).all(1).count + one.message(3).all(1).count)
      let name = try one.string(6)
      let step = try step(one, in: table(name.isEmpty ? defaultTable : name))
      bytes += Operation.compute(ComputedWrite(step)).byteCount + step.table.utf8.count
      guard bytes <= TableLimits.batchBytesMax else {
        throw Problem(.tooLarge, "The batch is over \(TableLimits.batchBytesMax) bytes as JSON: split it.")
      }
      return step
    }
    return ComputedWrite(batch: steps)
  }

  /// Translates the message `Operation`.
  private mutating func step(_ message: ProtoMessage, in table: Table) throws(Problem) -> ComputedWrite.Step {
    func require(only fields: [Int]) throws(Problem) {
      guard let other = [2, 3, 4, 5, 7, 8].first(where: { message.has($0) && !fields.contains($0) }) else { return }
      throw Problem(.invalidArgument, "This kind of operation does not take field \(other).")
    }
    let number = try message.unsigned(1)
    switch ComputedKind(rawValue: number) {
    case .increment?:
      try require(only: [2, 3, 4, 7])
      return try increment(message, Self.condition(message), creates: message.bool(7), in: table)
    case .insert?:
      try require(only: [3])
      return try insert(message.message(3, known: 1), into: table)
    case .deleteRange?:
      try require(only: [8])
      return try deletion(message.message(8, known: 5), from: table)
    case nil:
      guard let kind = OperationKind(rawValue: UInt8(clamping: number)) else {
        throw Problem(.invalidArgument, "`kind` is missing or unknown.")
      }
      let hasRow = kind == .put || kind == .patch
      try require(only: hasRow ? [2, 3, 4, 5] : [2, 4, 5])
      return ComputedWrite.Step(
        .plain(kind, try pathKey(message, of: table)), table: table.name,
        row: hasRow ? try Self.json(message.message(3, known: 1), of: table) : [],
        condition: try Self.condition(message))
    }
  }

  private mutating func increment(_ message: ProtoMessage, _ condition: Condition, creates: Bool, in table: Table)
    throws(Problem) -> ComputedWrite.Step
  {
    ComputedWrite.Step(
      .increment(try pathKey(message, of: table), creates: creates), table: table.name,
      row: try Self.json(message.message(3, known: 1), of: table), condition: condition)
  }

  private mutating func insert(_ row: ProtoMessage, into table: Table) throws(Problem) -> ComputedWrite.Step {
    rows.append((table, []))
    return ComputedWrite.Step(.insert, table: table.name, row: try Self.json(row, of: table))
  }

  /// Translates the message `Range`.
  private mutating func deletion(_ range: ProtoMessage, from table: Table) throws(Problem) -> ComputedWrite.Step {
    func bound(_ field: Int) throws(Problem) -> [UInt8]? {
      let key = try range.message(field, known: 1)
      return key.has(1) ? try Self.path(Self.keyValues(key, of: table)) : nil
    }
    rows.append((table, []))
    var bounds = ScanQuery(table: table.name)
    bounds.start = try bound(1)
    bounds.end = try bound(2)
    bounds.prefix = try bound(3)
    let limit = try range.unsigned(5)
    let action = try ComputedWrite.Action(deleting: bounds, isAll: range.bool(4), limit: limit == 0 ? nil : limit)
    return ComputedWrite.Step(action, table: table.name)
  }

  /// Returns the key in field 2.
  private mutating func pathKey(_ message: ProtoMessage, of table: Table) throws(Problem) -> ComputedWrite.Key {
    let key = try message.message(2, known: 1)
    rows.append((table, try Self.key(key, of: table)))
    return .path(try Self.path(Self.keyValues(key, of: table)))
  }

  private static func path(_ values: [Value]) throws(Problem) -> [UInt8] {
    let path = URLText.pathKey(values)
    guard path.count <= PeerLimits.textBytesMax else {
      throw Problem(.tooLarge, "A key has at most \(TableLimits.keyBytesMax) bytes.")
    }
    return path
  }

  private static func json(_ row: ProtoMessage, of table: Table) throws(Problem) -> [UInt8] {
    var json = Array("{".utf8)
    for (column, value) in try values(row, of: table) {
      if json.count > 1 { json.append(UInt8(ascii: ",")) }
      Value.string(table.description.columns[column].name).appendJSON(to: &json)
      json.append(UInt8(ascii: ":"))
      value.appendJSON(to: &json)
      guard json.count < TableLimits.batchBytesMax else {
        throw Problem(.tooLarge, "The row exceeds the limit of \(TableLimits.rowBytesMax) bytes.")
      }
    }
    return json + "}".utf8
  }
}

extension Problem {
  static let unreadableRows = Problem(.internalError, "A shard's rows could not be read.")
}
