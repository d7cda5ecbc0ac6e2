import FSAPI
import FSEncoding
import FSSchema
import FSTables

/// The stored form of a table or a secondary index: the table that holds it, and how its keys and rows are encoded.
struct TableLayout {
  let table: TableDescriptor
  /// Nil for a table without a primary key.
  let index: IndexDescriptor?
  private let stored: Table
  /// The start of every state key.
  let prefix: [UInt8]
  /// The position in the table of each key column.
  let keyPositions: [Int]

  init(_ table: TableDescriptor, index: IndexDescriptor?, in stored: Table) {
    (self.table, self.index, self.stored, prefix) = (table, index, stored, StateKey.rowPrefix(stored.id))
    keyPositions = index?.columns.map { table.position(ofColumn: $0.id) } ?? []
  }

  var wholeRange: KeyRange { KeyRange(lower: prefix, upper: prefixEnd(prefix)) }

  // MARK: Keys

  /// Returns the bytes with which all keys start that have these leading values. Returns nil if no key can have them.
  func keyPrefix(_ values: [Datum]) -> [UInt8]? {
    guard !values.isEmpty else { return prefix }
    guard table.native == nil else {
      let converted = try? zip(values, keyPositions).map { try Value($0, as: stored.description.columns[$1].type) }
      return converted.flatMap { try? stored.encodedBound($0, openEnd: false) }.map { prefix + $0 }
    }
    var (components, key) = ([UInt8](), prefix)
    for (value, column) in zip(values, index?.columns ?? []) {
      KeyCodec.append(value, isDescending: column.isDescending, nullsFirst: column.nullsFirst, to: &components)
    }
    KeyValueTable.appendKeyPart(components, to: &key)
    return key.count + KeyValueTable.keyTerminator.count <= StateKey.bytesMax ? key : nil
  }

  /// Returns the key for the values of all key columns, or nil if there cannot be one.
  func uniqueKey(_ values: [Datum]) -> [UInt8]? {
    keyPrefix(values).map { table.native == nil ? $0 + KeyValueTable.keyTerminator : $0 }
  }

  /// Returns the key for a row of a table without a primary key.
  func key(rowID: (time: Int64, node: Int64)) -> [UInt8] {
    var (components, key) = ([UInt8](), prefix)
    for part in [rowID.time, rowID.node] { KeyCodec.append(.int(part), to: &components) }
    KeyValueTable.appendKeyPart(components, to: &key)
    return key + KeyValueTable.keyTerminator
  }

  /// Whether no other row may have the same values in the key columns.
  func isUnique(_ row: [Datum]) -> Bool {
    guard let index, index.isUnique else { return false }
    return !index.nullsAreDistinct || !keyPositions.contains { row[$0].isNull }
  }

  /// Returns a row's key in this index. An entry that need not be unique ends with the row's own key. Throws 54000 if the key
  /// is too long.
  func key(of row: [Datum], rowKey: [UInt8] = []) throws -> [UInt8] {
    let values = keyPositions.map { row[$0] }
    if table.native != nil {
      for position in keyPositions { _ = try Value(row[position], as: stored.description.columns[position].type) }
    }
    let key =
      isUnique(row) ? uniqueKey(values) : keyPrefix(values).map { $0 + rowKey.dropFirst(StateKey.rowPrefixBytes) }
    guard let key, key.count <= StateKey.bytesMax else {
      throw SQLError(
        .programLimitExceeded,
        "index row size exceeds maximum \(TableLimits.keyBytesMax) for index \"\(index?.name ?? "")\"",
        hint: "Consider indexing a hash of the value.")
    }
    return key
  }

  // MARK: Rows

  /// Returns the stored form of an index entry, which is the key of its row.
  static func entry(for rowKey: [UInt8]) -> [UInt8] {
    KeyValueTable.row(Array(rowKey.dropFirst(StateKey.rowPrefixBytes)))
  }

  /// Returns the key in this table to which an entry of one of its indexes points.
  func rowKey(in entry: [UInt8]) throws -> [UInt8] {
    let key = Array(KeyValueTable.value(in: entry))
    guard key.count <= TableLimits.keyBytesMax, key.withBytes(stored.isValidKey) else { throw corruption }
    return prefix + key
  }

  var corruption: SQLError {
    SQLError(
      .dataCorrupted, "table \"\(table.name)\" contains an invalid row or index entry",
      hint: "Restore the table from a backup.")
  }

  func encode(_ row: [Datum]) throws -> [UInt8] {
    guard table.native != nil else { return try RowCodec.encode(row, table.columns) }
    let values = try row.indices.filter { !keyPositions.contains($0) }.map {
      try Value(row[$0], as: stored.description.columns[$0].type)
    }
    do throws(Rejection) { return try stored.encodedRow(values) } catch {
      throw SQLError(.programLimitExceeded, "row is too big: maximum size \(TableLimits.rowBytesMax)")
    }
  }

  /// Returns one vector for each of the columns at `positions`, which are ascending.
  func decode(_ rows: [KeyedRow], positions: [Int]) throws -> [[Datum]] {
    var vectors = positions.map { _ in [Datum](repeating: .null, count: rows.count) }
    guard !positions.isEmpty else { return vectors }
    let wanted = positions.map { table.columns[$0] }
    for (number, row) in rows.enumerated() {
      guard table.native != nil else {
        do { try RowCodec.decode(row.row, wanted) { vectors[$0][number] = $1 } } catch { throw corruption }
        continue
      }
      var values = row.row.withBytes(stored.values(row:))
      let keyValues = row.key.withBytes { stored.values(key: $0.rest(StateKey.rowPrefixBytes)) }
      for (position, value) in zip(keyPositions, keyValues).sorted(by: { $0.0 < $1.0 }) {
        values.insert(value, at: position)
      }
      for (vector, position) in positions.enumerated() { vectors[vector][number] = Datum(values[position]) }
    }
    return vectors
  }

  /// Returns all values of one row.
  func decode(key: [UInt8], row: [UInt8]) throws -> [Datum] {
    guard table.native == nil else {
      return try decode([KeyedRow(key: key, row: row)], positions: Array(table.columns.indices)).map { $0[0] }
    }
    var values = [Datum](repeating: .null, count: table.columns.count)
    do { try RowCodec.decode(row, table.columns) { values[$0] = $1 } } catch { throw corruption }
    return values
  }
}
