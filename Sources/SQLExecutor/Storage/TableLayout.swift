import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLCatalog
import FSSQLTypes
import FSSchema
import FSTables

/// The stored form of a table or a secondary index: the table that holds it, and how its keys and rows are encoded.
package struct TableLayout {
  let table: TableDescriptor
  /// Nil for a table without a primary key.
  package let index: IndexDescriptor?
  package let stored: Table
  /// The start of every state key.
  let prefix: [UInt8]
  /// The position in the table of each key column that is not an expression.
  let keyPositions: [Int]
  /// The positions of the columns whose values the entries of a secondary index contain, in ascending order.
  let coveredPositions: [Int]

  package init(_ table: TableDescriptor, index: IndexDescriptor?, in stored: Table) {
    (self.table, self.index, self.stored, prefix) = (table, index, stored, StateKey.rowPrefix(stored.id))
    keyPositions = index?.columns.filter { $0.id != 0 }.map { table.position(ofColumn: $0.id) } ?? []
    coveredPositions = index?.storage == nil ? [] : index?.coveredPositions(in: table) ?? []
  }

  package var wholeRange: KeyRange { KeyRange(lower: prefix, upper: prefixEnd(prefix)) }

  // MARK: Keys

  /// Returns the bytes with which all keys start that have these leading values. Returns nil if no key can have them.
  package func keyPrefix(_ values: [Datum]) -> [UInt8]? {
    guard !values.isEmpty else { return prefix }
    guard table.native == nil else {
      let converted = try? zip(values, keyPositions).map { try Value($0, as: stored.description.columns[$1].type) }
      return converted.flatMap { try? stored.encodedBound($0, openEnd: false) }.map { prefix + $0 }
    }
    var (components, key) = ([UInt8](), prefix)
    for (value, column) in zip(values, index?.columns ?? []) {
      KeyCodec.append(value, isDescending: column.isDescending, nullsFirst: column.nullsFirst, to: &components)
    }
    KeyValueTable.appendKeyPart(index?.method == .hash ? KeyCodec.hash(components) : components, to: &key)
    return key.count + KeyValueTable.keyTerminator.count <= StateKey.bytesMax ? key : nil
  }

  /// Returns the key for the values of all key columns, or nil if there cannot be one.
  package func uniqueKey(_ values: [Datum]) -> [UInt8]? {
    keyPrefix(values).map { table.native == nil ? $0 + KeyValueTable.keyTerminator : $0 }
  }

  /// Returns the bytes with which the keys of a term start in an inverted index.
  func keyPrefix(term: [UInt8]) -> [UInt8] {
    var key = prefix
    KeyValueTable.appendKeyPart(KeyCodec.hash(term), to: &key)
    return key
  }

  /// Returns a key next to a unique one that is never stored. Foreign keys lock it instead of the row, so that the row's other
  /// columns can still be updated.
  package func keyShareLock(for key: [UInt8]) -> [UInt8] {
    var lock = Array(key.dropLast(KeyValueTable.keyTerminator.count).prefix(64))
    // The cut must not separate a zero from its escape.
    if lock.count > prefix.count, lock.last == 0 { lock.removeLast() }
    KeyValueTable.appendKeyPart([0xFF] + KeyCodec.hash(key), to: &lock)
    return lock + KeyValueTable.keyTerminator
  }

  /// Returns the key for a row of a table without a primary key.
  func key(rowID: (time: Int64, node: Int64)) -> [UInt8] {
    var (components, key) = ([UInt8](), prefix)
    for part in [rowID.time, rowID.node] { KeyCodec.append(.int(part), to: &components) }
    KeyValueTable.appendKeyPart(components, to: &key)
    return key + KeyValueTable.keyTerminator
  }

  /// Whether no other row may have these values in the key columns.
  func isUnique(_ values: [Datum]) -> Bool {
    guard let index, index.isUnique else { return false }
    return !index.nullsAreDistinct || !values.contains(where: \.isNull)
  }

  package func keyValues(of row: [Datum]) -> [Datum] { keyPositions.map { row[$0] } }

  /// Returns the key for the values of the key columns. An entry that need not be unique ends with the row's own key. Throws
  /// 54000 if the key is too long.
  package func key(_ values: [Datum], rowKey: [UInt8] = []) throws -> [UInt8] {
    if table.native != nil {
      for (value, position) in zip(values, keyPositions) {
        _ = try Value(value, as: stored.description.columns[position].type)
      }
    }
    return try checked(
      isUnique(values) ? uniqueKey(values) : keyPrefix(values).map { $0 + rowKey.dropFirst(StateKey.rowPrefixBytes) })
  }

  func key(term: [UInt8], rowKey: [UInt8]) throws -> [UInt8] {
    try checked(keyPrefix(term: term) + rowKey.dropFirst(StateKey.rowPrefixBytes))
  }

  private func checked(_ key: [UInt8]?) throws -> [UInt8] {
    guard let key, key.count <= StateKey.bytesMax else {
      throw SQLError(
        .programLimitExceeded,
        "index row size exceeds maximum \(TableLimits.keyBytesMax) for index \"\(index?.name ?? "")\"",
        hint: "Consider a hash index.")
    }
    return key
  }

  // MARK: Rows

  /// Returns the stored form of an entry of this index: the key of its row, and the values that the index covers.
  func entry(for row: [Datum], rowKey: [UInt8]) throws -> [UInt8] {
    var writer = ByteWriter(capacity: 64)
    writer.writeSized(Array(rowKey.dropFirst(StateKey.rowPrefixBytes)))
    if !coveredPositions.isEmpty { try RowCodec.append(row, at: coveredPositions, of: table, to: &writer) }
    return KeyValueTable.row(writer.bytes)
  }

  /// Returns the key in this table to which an entry of one of its indexes points.
  package func rowKey(in entry: [UInt8]) throws -> [UInt8] {
    try KeyValueTable.value(in: entry).withUnsafeBytes { bytes in
      var reader = ByteReader(bytes)
      guard let key = try? reader.readSized(limit: TableLimits.keyBytesMax), stored.isValidKey(key) else {
        throw corruption
      }
      return prefix + key
    }
  }

  var corruption: SQLError {
    SQLError(
      .dataCorrupted, "table \"\(table.name)\" contains an invalid row or index entry",
      hint: "Restore the table from a backup.")
  }

  package func encode(_ row: [Datum]) throws -> [UInt8] {
    guard table.native != nil else {
      var writer = ByteWriter(capacity: 128)
      try RowCodec.append(row, at: row.indices, of: table, to: &writer)
      return KeyValueTable.row(writer.bytes)
    }
    let values = try row.indices.filter { !keyPositions.contains($0) }.map {
      try Value(row[$0], as: stored.description.columns[$0].type)
    }
    do throws(Rejection) { return try stored.encodedRow(values) } catch {
      throw SQLError(.programLimitExceeded, "row is too big: maximum size \(TableLimits.rowBytesMax)")
    }
  }

  /// Returns one vector for each of the columns at `positions`, which are ascending. The entries of a secondary index must cover
  /// them.
  package func decode(_ rows: [KeyedRow], positions: [Int]) throws -> [[Datum]] {
    guard !positions.isEmpty else { return [] }
    guard table.native == nil else {
      let decoded = rows.map { decodeNative(key: $0.key, row: $0.row) }
      return positions.map { position in decoded.map { Datum($0[position]) } }
    }
    let (wanted, isEntry) = (try positions.map { try RowCodec.Column(table.columns[$0]) }, index?.storage != nil)
    var vectors = positions.map { _ in [Datum](repeating: .null, count: rows.count) }
    do {
      for number in rows.indices {
        try KeyValueTable.value(in: rows[number].row).withUnsafeBytes { bytes in
          var reader = ByteReader(bytes)
          if isEntry { _ = try reader.readSized(limit: bytes.count) }
          try RowCodec.decode(bytes.rest(reader.offset), wanted) { vectors[$0][number] = $1 }
        }
      }
    } catch { throw corruption }
    return vectors
  }

  /// Returns all values of one row.
  package func decode(key: [UInt8], row: [UInt8]) throws -> [Datum] {
    guard table.native == nil else { return decodeNative(key: key, row: row).map(Datum.init) }
    do { return try table.values(in: row) } catch { throw corruption }
  }

  private func decodeNative(key: [UInt8], row: [UInt8]) -> [Value] {
    var values = row.withBytes(stored.values(row:))
    let keyValues = key.withBytes { stored.values(key: $0.rest(StateKey.rowPrefixBytes)) }
    for (position, value) in zip(keyPositions, keyValues).sorted(by: { $0.0 < $1.0 }) {
      values.insert(value, at: position)
    }
    return values
  }
}

extension TableDescriptor {
  /// Decodes a row of a table that was created through SQL.
  package func values(in row: [UInt8]) throws -> [Datum] {
    var values = [Datum](repeating: .null, count: columns.count)
    try KeyValueTable.value(in: row).withUnsafeBytes {
      try RowCodec.decode($0, columns.map(RowCodec.Column.init)) { values[$0] = $1 }
    }
    return values
  }
}
