import FSAPI
import FSEncoding
import FSSQLCatalog
import FSSQLTypes
import FSSchema
import FSTables

/// Parses the keys and rows of a table with typed storage. It uses the node's encoders, so a request has the same meaning and
/// the same errors whether or not a fence sends it to a session (Docs/Decisions/0173).
final class TypedRows {
  /// The storage with the current names of the table and its columns. It can decode the stored rows.
  let facade: Table
  /// The layout that gRPC derives from the table's description. It is that of `facade`, unless the description has SQL's members.
  let described: Table
  /// Like `facade`, but without defaults, and a column is nullable if the definition may supply its value.
  private let input: Table
  private let valuePositions: [Int]
  /// The defaults that the table still shares with its storage. SQL's text cannot express all of them.
  private let storedDefaults: RowTable.Assignments
  private let hasOtherDefaults: Bool
  private var encoder = RowEncoder()

  init(_ descriptor: TableDescriptor, storage: Table, _ context: any TypeContext) throws {
    let shown = TypedDescription(descriptor, storage: storage, context)
    var description = shown.renamed
    let positions = descriptor.columns.indices.filter { !storage.keyColumns.contains($0) }
    facade = Table(description, like: storage)
    described = try shown.isComplete ? facade : Table(describing: descriptor, context)
    valuePositions = positions
    storedDefaults = positions.compactMap { position in
      let value = storage.description.columns[position].defaultValue
      return value != .null && shown.hasStoredDefault[position] ? (position, Datum(value)) : nil
    }
    hasOtherDefaults = positions.contains { !shown.hasStoredDefault[$0] }
    let mayBeCompleted = descriptor.triggers.contains { $0.timing == .before }
    for position in positions {
      description.columns[position].defaultValue = .null
      if mayBeCompleted || !shown.hasStoredDefault[position] { description.columns[position].nullable = true }
    }
    input = Table(description, like: facade)
  }

  // MARK: - Keys

  func key(path: [UInt8]) throws -> [Datum] {
    var key: [UInt8] = []
    try path.withUnsafeBytes { try facade.appendKey(path: $0, to: &key) }
    return key.withBytes(facade.values(key:)).map(Datum.init)
  }

  func key(json: ArraySlice<UInt8>) throws -> [Datum] {
    try encodedKey(json: json).withBytes(facade.values(key:)).map(Datum.init)
  }

  /// Returns the form in which an error names a key, or nil if the key is not valid.
  func path(ofKey json: ArraySlice<UInt8>) -> String? {
    guard let key = try? encodedKey(json: json) else { return nil }
    var path: [UInt8] = []
    key.withBytes { facade.appendPath(key: $0, to: &path) }
    return String(utf8: path)
  }

  private func encodedKey(json: ArraySlice<UInt8>) throws -> [UInt8] {
    var key: [UInt8] = []
    try json.withUnsafeBytes { try facade.appendKey(json: $0, to: &key) }
    return key
  }

  /// Returns `facade` with the id of the stored table, which the ranges and cursors of scans contain.
  func facade(of stored: Table) -> Table {
    var description = facade.description
    description.id = stored.id
    return Table(description, like: facade)
  }

  // MARK: - Rows

  /// Parses the body of a put or a patch. The result has no key columns.
  func assignments(json: ArraySlice<UInt8>, key values: [Datum], isPut: Bool) throws -> RowTable.Assignments {
    var out = try input.encodedKey(zip(values, input.keyColumns).map { try value($0, at: $1) })
    let key = out.indices
    try json.withUnsafeBytes { text in
      if isPut {
        try encoder.appendRow(input, json: text, part: text.indices, key: key, to: &out)
      } else {
        try encoder.appendPatch(input, json: text, part: text.indices, key: key, to: &out)
      }
    }
    let body = Array(out[key.upperBound...])
    guard isPut else { return try assignments(patch: body, of: input) }
    let given = Set(encoder.givenColumns)
    return assignments(row: body, of: input).filter { given.contains($0.position) }
  }

  /// Throws `conflict` for a whole row that may contain defaults which the table no longer has.
  func assignments(of change: TypedWrite.Change) throws -> RowTable.Assignments {
    guard change.table.layoutHash == facade.layoutHash else {
      let given = try assignments(patch: change.body, of: described)
      // A put has the form of a patch here, so nothing has checked yet that it is complete.
      _ = try body(given, isPut: change.kind == .put, of: input)
      return given
    }
    guard change.kind == .put else { return try assignments(patch: change.body, of: facade) }
    guard !hasOtherDefaults else { throw Rejection.columnsChanged(of: facade.name) }
    guard change.body.withBytes({ facade.isValidRow($0) }) else { throw Rejection.notEncoded(for: facade.name) }
    return assignments(row: change.body, of: facade)
  }

  func addingStoredDefaults(to given: RowTable.Assignments) -> RowTable.Assignments {
    given + storedDefaults.filter { position, _ in !given.contains { $0.position == position } }
  }

  /// Returns the body that the node would encode for a put or a patch. Throws if the node would reject the assignments.
  func storedBody(_ assignments: RowTable.Assignments, isPut: Bool) throws -> [UInt8] {
    try body(assignments, isPut: isPut, of: facade)
  }

  private func body(_ assignments: RowTable.Assignments, isPut: Bool, of table: Table) throws -> [UInt8] {
    let values = try assignments.filter { !facade.keyColumns.contains($0.position) }.map {
      (column: $0.position, value: try value($0.value, at: $0.position))
    }
    var body: [UInt8] = []
    if isPut {
      try encoder.appendRow(table, values: values, key: 0..<0, to: &body)
    } else {
      try encoder.appendPatch(table, values: values, key: 0..<0, to: &body)
    }
    return body
  }

  func value(_ datum: Datum, at position: Int) throws -> Value {
    try Value(datum, as: facade.description.columns[position].type)
  }

  private func assignments(row: [UInt8], of table: Table) -> RowTable.Assignments {
    zip(valuePositions, row.withBytes(table.values(row:))).map { ($0, Datum($1)) }
  }

  private func assignments(patch: [UInt8], of table: Table) throws -> RowTable.Assignments {
    guard let values = patch.withBytes(table.values(patch:)) else { throw Rejection.notEncoded(for: facade.name) }
    return values.map { ($0.column, Datum($0.value)) }
  }
}

/// What the description of a table with typed storage takes from that storage.
struct TypedDescription {
  /// The storage's description with the current names of the table and its columns.
  let renamed: TableDescription
  /// Whether `renamed` says all that a client needs. Otherwise the description has SQL's members too.
  let isComplete: Bool
  /// For each column, whether it still has the default with which the storage was created.
  let hasStoredDefault: [Bool]

  init(_ table: TableDescriptor, storage: Table, _ context: any TypeContext) {
    var description = storage.description
    precondition(description.columns.count == table.columns.count, "a table has the columns of its typed storage")
    description.name = table.name
    for position in table.columns.indices { description.columns[position].name = table.columns[position].name }
    renamed = description
    let pairs = Array(zip(table.columns, TableDescriptor(implicit: storage, context).columns))
    hasStoredDefault = pairs.map { $0.defaultValue?.text === $1.defaultValue?.text }
    let hasStoredColumns = !hasStoredDefault.contains(false) && pairs.allSatisfy { $0.isNotNull == $1.isNotNull }
    // Clients parse a complete description like that of a new table, which cannot have a reserved name.
    isComplete = hasStoredColumns && table.indexes.isEmpty && !Name(table.name).isReserved
  }
}

extension Rejection {
  static func columnsChanged(of table: String) -> Rejection {
    Rejection(.conflict, "The columns of table \(table) have changed, and nothing was executed: retry.", table: table)
  }

  static func notEncoded(for table: String) -> Rejection {
    Rejection(.invalidRow, "The row was not encoded for table \(table).", table: table)
  }
}
