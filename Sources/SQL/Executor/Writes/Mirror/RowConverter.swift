import FSEncoding
import FSSQLCatalog
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// A row of the source on its way to a destination.
struct MirrorRow {
  let sourceKey: [UInt8]
  /// The large values of the stored row.
  let sourcePointers: [ValuePointer]
  let readFrom: LargeValueReader.Source
  /// A large value is null until it is needed.
  fileprivate var sourceValues: [Datum]
  /// The destination's columns. Until `RowConverter.complete`, only those that determine the row's place are set.
  fileprivate(set) var values: [Datum]
}

/// The place of a row's copy, whether or not that exists.
struct MirrorPlace {
  let destination: MirrorDestination
  let key: [UInt8]
  /// The row's entry in `RewriteTarget.sources`. Its value identifies the source row.
  let origin: KeyedRow?

  /// The key that exists exactly if the place is taken, and shows by which row.
  var witnessKey: [UInt8] { origin?.key ?? key }

  /// Whether the place has this row's copy, given the value of `witnessKey`.
  func isOwn(witness: [UInt8]?) -> Bool { witness != nil && (origin == nil || witness == origin?.row) }
}

/// Computes where the rows of a table belong in its `RewriteTarget`, and which values they have there.
///
/// The result depends only on the stored row. The writers, the copy and the comparison all use this class, and therefore agree.
final class RowConverter {
  private struct Column {
    let sourcePosition: Int
    /// The positions of the source's columns that the value depends on.
    let inputs: [Int]
    let conversion: (input: VectorSet, value: ExpressionList)?
  }

  let source: TableDescriptor
  private let rules: MirrorRules
  private let columns: [Column]
  /// Positions of the destinations' columns: those that choose the destination, those of the primary key, both, and neither.
  private let routingPositions: [Int]
  private let keyPositions: [Int]
  private let placePositions: [Int]
  private let otherPositions: [Int]
  /// Each is compiled by its first use.
  private var destinations: [MirrorDestination?]
  private var resolvedSource: ResolvedLayout
  private var resolvedOrigins: ResolvedLayout?
  private let context: ExecutionContext

  /// The work of converting one column, for `WorkCounter`.
  private static let workPerColumn = 4
  private static let oidBytes = 4

  /// The table must have a target.
  init(_ source: TableDescriptor, for rows: MirrorRules.Rows, _ context: ExecutionContext) throws {
    guard let rules = try MirrorRules(source, for: rows, context.environment.planning) else {
      preconditionFailure("only the rows of a table with a target are converted")
    }
    let table = rules.destinations[0].rules.table
    let routing: [Int] = rules.map?.key.columns.map { table.position(ofColumn: $0.id) } ?? []
    let key: [Int] = table.primaryKey?.columns.map { table.position(ofColumn: $0.id) } ?? []
    let place = Set(routing + key)
    self.source = source
    self.rules = rules
    self.context = context
    columns = try rules.columns.map { try Self.compile($0, rules, context) }
    routingPositions = routing
    keyPositions = key
    placePositions = place.sorted()
    otherPositions = table.columns.indices.filter { !place.contains($0) }
    destinations = rules.destinations.map { _ in nil }
    resolvedSource = ResolvedLayout(source, index: nil)
    resolvedOrigins = rules.sources.map { ResolvedLayout($0, index: nil) }
  }

  private static func compile(_ column: MirrorRules.Column, _ rules: MirrorRules, _ context: ExecutionContext) throws
    -> Column
  {
    guard let expression = column.conversion else {
      return Column(sourcePosition: column.sourcePosition, inputs: [column.sourcePosition], conversion: nil)
    }
    let used = Set(expression.freeColumns)
    let inputs = rules.sourceColumns.indices.filter { used.contains(rules.sourceColumns[$0]) }
    let input = VectorSet(inputs.map { rules.sourceColumns[$0] })
    let value = try ExpressionList([expression], ExpressionCompiler(for: input, context))
    return Column(sourcePosition: column.sourcePosition, inputs: inputs, conversion: (input, value))
  }

  // MARK: - Storage

  func sourceLayout() throws -> TableLayout { try resolvedSource.resolve(context.environment) }

  var destinationCount: Int { destinations.count }

  /// Returns a destination that is open.
  func destination(_ number: Int) throws -> MirrorDestination {
    let destination = try destinations[number] ?? MirrorDestination(rules.destinations[number], context)
    destinations[number] = destination
    try destination.open()
    return destination
  }

  /// Returns the key in `RewriteTarget.sources` for the key of a destination's row, or nil if there is no such table.
  func originKey(for key: [UInt8]) throws -> [UInt8]? {
    guard let layout = try resolvedOrigins?.resolve(context.environment) else { return nil }
    return StateKey.rowPrefix(layout.stored.id) + key.dropFirst(StateKey.rowPrefixBytes)
  }

  /// The value is the source's OID, and the row's key without the prefix of its stored table, which differs between clusters.
  private func origin(of sourceKey: [UInt8]) -> [UInt8] {
    var value: [UInt8] = []
    value.appendLittleEndian(source.oid)
    return KeyValueTable.row(value + sourceKey.dropFirst(StateKey.rowPrefixBytes))
  }

  /// Decodes a row of `RewriteTarget.sources`. Returns nil if it is invalid.
  static func origin(in row: [UInt8]) -> (table: OID, keySuffix: [UInt8])? {
    let value = Array(KeyValueTable.value(in: row))
    guard value.count > oidBytes else { return nil }
    return (value.withUnsafeBytes { $0.littleEndian(0, as: OID.self) }, Array(value.dropFirst(oidBytes)))
  }

  // MARK: - Rows

  /// Starts the conversion of a stored row. `known` can have its values, so that the large ones that are not null need not be read.
  func row(_ stored: KeyedRow, known: [Datum]? = nil, from readFrom: LargeValueReader.Source) throws -> MirrorRow {
    let layout = try sourceLayout()
    context.environment.charge(work: Self.workPerColumn * columns.count + stored.row.count / 16)
    let pointers = try layout.pointers(in: stored.row)
    var values = try layout.decodeInline(key: stored.key, row: stored.row)
    if let known {
      for pointer in pointers {
        if let position = layout.decoder.index(ofColumn: pointer.column) { values[position] = known[position] }
      }
    }
    return MirrorRow(
      sourceKey: stored.key, sourcePointers: pointers, readFrom: readFrom, sourceValues: values,
      values: [Datum](repeating: .null, count: columns.count))
  }

  /// Like the other `row`, for a new row of a load.
  func row(key: [UInt8], values: [Datum]) throws -> MirrorRow {
    // Typed storage changes some values.
    guard source.typedStorage == nil else {
      return try row(KeyedRow(key: key, row: sourceLayout().encode(values)), from: .lockedRow)
    }
    context.environment.charge(work: Self.workPerColumn * columns.count)
    return MirrorRow(
      sourceKey: key, sourcePointers: [], readFrom: .lockedRow, sourceValues: values,
      values: [Datum](repeating: .null, count: columns.count))
  }

  /// Throws if the row can have no place: for a failed conversion, a null in the key, or a key that is too long.
  func place(of row: inout MirrorRow, _ reader: LargeValueReader) throws -> MirrorPlace {
    try compute(placePositions, of: &row, reader)
    let values = row.values
    let destination = try destination(route(values))
    let layout = destination.layout
    if let position = keyPositions.first(where: { values[$0].isNull }) {
      throw nullInKey(destination.table.columns[position])
    }
    let key =
      try keyPositions.isEmpty
      ? layout.key(withRowIDOf: row.sourceKey, in: sourceLayout()) : layout.key(layout.keyValues(of: values))
    let sourceKey = row.sourceKey
    let origin = try originKey(for: key).map { KeyedRow(key: $0, row: self.origin(of: sourceKey)) }
    return MirrorPlace(destination: destination, key: key, origin: origin)
  }

  /// Computes the values that `place` has not, except those at the positions `skipped`.
  func complete(_ row: inout MirrorRow, skipping skipped: [Int] = [], _ reader: LargeValueReader) throws {
    try compute(skipped.isEmpty ? otherPositions : otherPositions.filter { !skipped.contains($0) }, of: &row, reader)
  }

  /// Whether a column of the destinations is only a copy of a large value that two versions of a row share.
  func sharesLargeValue(at position: Int, _ old: MirrorRow, _ new: MirrorRow) -> Bool {
    guard columns[position].conversion == nil, !placePositions.contains(position) else { return false }
    let id = source.columns[columns[position].sourcePosition].id
    return new.sourcePointers.contains { $0.column == id && old.sourcePointers.contains($0) }
  }

  private func compute(_ positions: [Int], of row: inout MirrorRow, _ reader: LargeValueReader) throws {
    if !row.sourcePointers.isEmpty {
      try loadLargeValues(at: Set(positions.flatMap { columns[$0].inputs }), of: &row, reader)
    }
    let sourceValues = row.sourceValues
    for position in positions {
      let column = columns[position]
      do {
        row.values[position] = try value(of: column, in: sourceValues)
      } catch let error as SQLError where error.rejectsValue {
        throw try hidingValues(in: error, of: column)
      }
    }
  }

  private func value(of column: Column, in sourceValues: [Datum]) throws -> Datum {
    guard let (input, value) = column.conversion else { return sourceValues[column.sourcePosition] }
    defer {
      input.vectors.removeValues()
      value.reset()
    }
    input.append(row: column.inputs.map { sourceValues[$0] })
    try value.evaluate(count: 1)
    return value.vectors[0][0]
  }

  private func loadLargeValues(at positions: Set<Int>, of row: inout MirrorRow, _ reader: LargeValueReader) throws {
    let layout = try sourceLayout()
    var missing: [(position: Int, pointer: ValuePointer)] = []
    for pointer in row.sourcePointers {
      guard let position = layout.decoder.index(ofColumn: pointer.column) else { continue }
      if positions.contains(position), row.sourceValues[position].isNull { missing.append((position, pointer)) }
    }
    let loaded = try reader.values(missing.map { $0.pointer }, of: layout, from: row.readFrom, context.environment)
    for (place, value) in zip(missing, loaded) { row.sourceValues[place.position] = value }
  }

  private func route(_ values: [Datum]) throws -> Int {
    guard let map = rules.map else { return 0 }
    guard let position = map.position(of: routingPositions.map { values[$0] }) else {
      throw SQLError(.checkViolation, "no new partition of relation \"\(source.name)\" found for row")
        .naming(source, context.environment)
    }
    return Int(map.partitions[position].oid)
  }

  // MARK: - Errors

  /// Returns `(a, b)=(1, 2)` for a stored row of the source or of a destination: its primary key, or else all its columns. Large values
  /// appear as null. Returns nil unless the current role may see the source's values.
  func describe(_ stored: KeyedRow, in layout: TableLayout) throws -> String? {
    let environment = context.environment
    let table = layout.table
    guard try environment.mayShowValues(of: source),
      let values = try? layout.decodeInline(key: stored.key, row: stored.row)
    else { return nil }
    let ids: [UInt16] = table.declaredPrimaryKey?.columns.map { $0.id } ?? table.columns.map { $0.id }
    let key = try table.describeKey(ids.map { values[table.position(ofColumn: $0)] }, columns: ids, environment)
    return String(key.dropFirst("Key ".count))
  }

  /// The message of a conversion can quote any column of the row, also one that the writer has not assigned and cannot read.
  private func hidingValues(in error: SQLError, of column: Column) throws -> SQLError {
    let environment = context.environment
    if try environment.mayShowValues(of: source) { return error }
    let name = source.columns[column.sourcePosition].name
    var hidden = SQLError(error.state, "the value of column \"\(name)\" cannot be converted for an online rewrite")
    hidden.column = name
    return hidden.naming(source, environment)
  }

  private func nullInKey(_ column: ColumnDescriptor) -> SQLError {
    var error = SQLError(
      .notNullViolation,
      "null value in column \"\(column.name)\" of relation \"\(source.name)\" violates not-null constraint")
    error.column = column.name
    return error.naming(source, context.environment)
  }
}
