import FSAPI
import FSEncoding
import FSSQLCatalog
import FSSQLTypes
import FSSchema
import FSTables

/// The stored form of a table or a secondary index: the table that holds it, and how its keys and rows are encoded.
///
/// It is immutable, and has resolved everything that does not depend on a row. The methods that take a buffer replace its contents,
/// and allocate nothing if it is large enough.
@usableFromInline package final class TableLayout: Sendable {
  private struct KeyColumn {
    let isDescending: Bool
    let nullsFirst: Bool
  }

  package let table: TableDescriptor
  /// Nil for a table without a primary key.
  package let index: IndexDescriptor?
  package let stored: Table
  /// Stands for the colocation group of the rows. Nil for a temporary table, and for a partitioned one, which has no rows.
  package let group: TableID?
  /// The start of every state key.
  private let prefix: [UInt8]
  /// The position in the table of each key column that is not an expression.
  package let keyPositions: [Int]
  private let keyColumns: [KeyColumn]
  /// One for each key column. Nil if none has a collator.
  private let collators: [Collator?]?
  /// Whether `KeyCodec` encodes the values as they are.
  let hasPlainKeys: Bool
  /// Whether the keys and the rows have the typed format. Those of a secondary index never have.
  private let isTyped: Bool
  /// Whether this is a secondary index of a table in the typed format.
  let indexesTypedRows: Bool
  private let isSecondary: Bool
  /// Whether this is a hash index.
  private let isHashed: Bool
  /// Whether the keys start with a `KeyBucket`.
  package let hasBuckets: Bool
  private let hasUniqueKeys: Bool
  private let nullsAreDistinct: Bool
  /// Whether this is a secondary index with compact entries.
  let isCompact: Bool
  /// Set for an ordered index with compact entries.
  let keyed: KeyedColumns?
  /// For all columns of a table, or for those that the entries of a secondary index can store.
  private let encoder: TupleEncoder
  /// For all columns of a table, or for those that a secondary index covers.
  package let decoder: TupleDecoder

  package init(_ table: TableDescriptor, index: IndexDescriptor?, in stored: Table) {
    self.table = table
    self.index = index
    self.stored = stored
    group = stored.id.isTemporary || table.isPartitioned ? nil : stored.groupID
    prefix = StateKey.rowPrefix(stored.id)
    let columns = index?.columns ?? []
    keyPositions = columns.compactMap { $0.id == 0 ? nil : table.position(ofColumn: $0.id) }
    keyColumns = columns.map { KeyColumn(isDescending: $0.isDescending, nullsFirst: $0.nullsFirst) }
    isTyped = table.typedStorage != nil && index?.storage == nil
    indexesTypedRows = table.typedStorage != nil && !isTyped
    collators = index?.hasCollators == true ? columns.map { try? $0.collator?.open() } : nil
    hasBuckets = table.isHashed && table.typedStorage == nil && index?.storage == nil
    hasPlainKeys = !hasBuckets && !isTyped && collators == nil
    isSecondary = index?.storage != nil
    isHashed = index?.method == .hash
    hasUniqueKeys = index?.isUnique ?? false
    nullsAreDistinct = index?.nullsAreDistinct ?? true
    let positions = isSecondary ? index?.coveredPositions(in: table) ?? [] : Array(table.columns.indices)
    isCompact = isSecondary && index?.entryFormat == .compact
    let keyed = isCompact && !positions.isEmpty ? index.map { KeyedColumns(of: $0, in: table) } : nil
    self.keyed = keyed
    let encoded = keyed.map { keyed in positions.filter { !keyed.isNeverStored($0) } } ?? positions
    // Entries are compared as bytes, so their form must not depend on when they were written.
    encoder = TupleEncoder(table, positions: encoded, documents: isSecondary ? .text : .binary)
    decoder = TupleDecoder(table, positions: positions)
  }

  /// The keys of all rows or entries. The chunks of large values follow them.
  package var wholeRange: KeyRange {
    KeyRange(lower: prefix, upper: allowsPointers ? prefix + [Self.chunkMark] : prefixEnd(prefix))
  }

  /// The form in which `jsonb` columns are written.
  package var documents: DocumentFormat { encoder.documents }

  /// The format of the rows.
  package var source: ScanProgram.Source {
    guard isSecondary else { return isTyped ? .typedRows : .rows }
    return isCompact ? .compactEntries : .indexEntries
  }

  /// Returns a program for the format of these entries. A plan does not know it, because the indexes of partitions can differ.
  func adapting(_ original: ScanProgram) -> ScanProgram {
    guard isCompact, original.source == .indexEntries else { return original }
    var program = original
    program.source = .compactEntries
    for number in program.columns.indices {
      program.columns[number].keyPlace = keyed?.places[table.position(ofColumn: program.columns[number].id)]
    }
    return program
  }

  package var corruption: SQLError {
    SQLError(
      .dataCorrupted, "table \"\(table.name)\" contains an invalid row or index entry",
      hint:
        "If an index uses a function whose results have changed, run REINDEX. Otherwise restore the table from a backup."
    )
  }

  /// Returns the error to report after decoding has failed. A large array or document can also fail for lack of memory or stack.
  package func failure(_ error: any Error) -> SQLError {
    guard let error = error as? SQLError, error.state == .outOfMemory || error.state == SQLError.tooComplex.state else {
      return corruption
    }
    return error
  }

  // MARK: - Keys

  /// Throws 55000 if this node would compute other keys or entries than those that are stored.
  package func checkCollators() throws {
    guard collators != nil || isSecondary && index?.expressionCollators != nil, let index else { return }
    let object = "index \"\(index.name)\""
    let remedy = "run REINDEX TABLE \(Quoting.identifier(table.name))"
    for (column, collator) in zip(index.columns, collators ?? []) {
      try column.collator?.checkVersion(of: collator, for: object, remedy: remedy)
    }
    for identity in index.expressionCollators ?? [] {
      try identity.checkVersion(of: try? identity.open(), for: object, remedy: remedy)
    }
  }

  /// Returns the bytes with which all keys start that have these leading values. Returns nil if no key can have them.
  package func keyPrefix(_ values: [Datum]) -> [UInt8]? {
    var key = makeKeyBuffer(for: values)
    return encodeKeyPrefix(values, in: &key) ? key : nil
  }

  /// Returns the key for the values of all key columns, or nil if there cannot be one.
  package func uniqueKey(_ values: [Datum]) -> [UInt8]? {
    var key = makeKeyBuffer(for: values)
    return encodeUniqueKey(values, in: &key) ? key : nil
  }

  /// Like `keyPrefix`. Returns false if no key can have the values.
  package func encodeKeyPrefix(_ values: [Datum], in key: inout [UInt8]) -> Bool {
    startKey(in: &key)
    guard !values.isEmpty else { return true }
    guard hasPlainKeys else { return isTyped ? appendTypedKey(values, to: &key) : appendConverted(values, to: &key) }
    return appendComponents(values, to: &key)
  }

  /// Appends a key that has a bucket or collators. Each collated value may be a string, or its collation key already.
  @inline(never) private func appendConverted(_ values: [Datum], to key: inout [UInt8]) -> Bool {
    var components = values
    if let collators {
      guard let keys = try? zip(values, collators).map({ try $1?.key(of: $0) ?? $0 }) else { return false }
      components = keys
    }
    if hasBuckets { Self.appendBucket(of: components[0], to: &key) }
    return appendComponents(components, to: &key)
  }

  /// Appends the bucket of the keys that have this first value.
  package static func appendBucket(of value: Datum, to key: inout [UInt8]) {
    let start = key.count
    KeyCodec.append(value, to: &key)
    let bucket = key.withUnsafeBytes { KeyBucket(of: $0.rest(start)) }
    key.replaceSubrange(start..., with: bucket.bytes)
  }

  @inline(__always) private func appendComponents(_ values: [Datum], to key: inout [UInt8]) -> Bool {
    for position in 0..<min(values.count, keyColumns.count) {
      let column = keyColumns[position]
      KeyCodec.append(values[position], isDescending: column.isDescending, nullsFirst: column.nullsFirst, to: &key)
    }
    finishComponents(in: &key)
    return key.count + KeyValueTable.keyTerminator.count <= StateKey.bytesMax
  }

  /// Like `uniqueKey`. Returns false if there cannot be such a key.
  package func encodeUniqueKey(_ values: [Datum], in key: inout [UInt8]) -> Bool {
    guard encodeKeyPrefix(values, in: &key) else { return false }
    if !isTyped { KeyValueTable.keyTerminator.withUnsafeBytes { key.appendBytes($0) } }
    return true
  }

  /// Turns the bytes with which some keys start into the end of their range.
  package func moveToEnd(ofPrefix key: inout [UInt8]) {
    guard key.count > prefix.count || !allowsPointers else { return key.append(Self.chunkMark) }
    // The first byte of a state key is never FF.
    while key[key.count - 1] == 0xFF { key.removeLast() }
    key[key.count - 1] += 1
  }

  /// Returns an empty buffer into which the key for these values is likely to fit.
  private func makeKeyBuffer(for values: [Datum], extraBytes: Int = 0) -> [UInt8] {
    var bytes = prefix.count + 2 + extraBytes
    for value in values { if case .bytes(let text) = value { bytes += text.count + 3 } else { bytes += 10 } }
    var key: [UInt8] = []
    key.reserveCapacity(bytes)
    return key
  }

  private func startKey(in key: inout [UInt8]) {
    if !key.isEmpty { key.removeAll(keepingCapacity: true) }
    prefix.withUnsafeBytes { key.appendBytes($0) }
  }

  /// Replaces the components after the prefix with their stored form. That is the same unless they are hashed or contain a zero.
  private func finishComponents(in key: inout [UInt8]) {
    guard isHashed || key.withUnsafeBytes({ $0.offset(of: 0, from: prefix.count) < $0.count }) else { return }
    let components = key.withUnsafeBytes { [UInt8](copying: $0.rest(prefix.count)) }
    key.removeLast(components.count)
    KeyValueTable.appendKeyPart(isHashed ? KeyCodec.hash(components) : components, to: &key)
  }

  private func appendTypedKey(_ values: [Datum], to key: inout [UInt8]) -> Bool {
    guard let converted = try? typedKeyValues(values), let bound = try? stored.encodedBound(converted, openEnd: false)
    else { return false }
    key += bound
    return true
  }

  private func typedKeyValues(_ values: [Datum]) throws -> [Value] {
    try zip(values, keyPositions).map { try Value($0, as: stored.description.columns[$1].type) }
  }

  /// Returns the bytes with which the keys of a term start in an inverted index.
  package func keyPrefix(code: [UInt8]) -> [UInt8] {
    var key = prefix
    KeyValueTable.appendKeyPart(code, to: &key)
    return key
  }

  /// Returns the key for a row of a table without a primary key.
  package func key(rowID: (time: Int64, node: Int64)) -> [UInt8] {
    var key = makeKeyBuffer(for: [], extraBytes: 20)
    startKey(in: &key)
    if hasBuckets { Self.appendBucket(of: .int(rowID.time), to: &key) }
    KeyCodec.append(.int(rowID.time), to: &key)
    KeyCodec.append(.int(rowID.node), to: &key)
    finishComponents(in: &key)
    KeyValueTable.keyTerminator.withUnsafeBytes { key.appendBytes($0) }
    return key
  }

  /// Returns the key with the same row id as a key of another table. Neither table has a primary key. Throws XX001.
  package func key(withRowIDOf key: [UInt8], in other: TableLayout) throws -> [UInt8] {
    let suffix = Array(key.dropFirst(StateKey.rowPrefixBytes))
    guard hasBuckets != other.hasBuckets else { return prefix + suffix }
    let components = KeyValueTable.key(inEncoded: suffix).dropFirst(other.hasBuckets ? KeyBucket.byteCount : 0)
    var printer = KeyPrinter(Array(components))
    guard let time = printer.next(.int8).flatMap({ Int64(String(utf8: $0)) }),
      let node = printer.next(.int8).flatMap({ Int64(String(utf8: $0)) })
    else { throw other.corruption }
    return self.key(rowID: (time, node))
  }

  /// Whether no other row may have these values in the key columns.
  package func isUnique(_ values: [Datum]) -> Bool {
    hasUniqueKeys && (!nullsAreDistinct || !values.contains { $0.isNull })
  }

  package func keyValues(of row: [Datum]) -> [Datum] { keyPositions.map { row[$0] } }

  /// Returns the key for the values of the key columns. An entry that need not be unique ends with the row's own key. Throws
  /// 54000 if the key is too long.
  package func key(_ values: [Datum], rowKey: [UInt8] = []) throws -> [UInt8] {
    if isTyped { _ = try typedKeyValues(values) }
    let isUnique = isUnique(values)
    var key = makeKeyBuffer(for: values, extraBytes: isUnique ? 0 : rowKey.count)
    guard isUnique ? encodeUniqueKey(values, in: &key) : encodeKeyPrefix(values, in: &key) else { throw keyTooLong }
    if !isUnique { finish(&key, with: rowKey) }
    guard key.count <= StateKey.bytesMax else { throw keyTooLong }
    return key
  }

  package func key(code: [UInt8], rowKey: [UInt8]) throws -> [UInt8] {
    var key = makeKeyBuffer(for: [], extraBytes: code.count + rowKey.count)
    try makeKey(code: code, rowKey: rowKey, in: &key)
    return key
  }

  /// Like `key(code:rowKey:)`, in a buffer whose contents it replaces.
  package func makeKey(code: [UInt8], rowKey: [UInt8], in key: inout [UInt8]) throws {
    startKey(in: &key)
    KeyValueTable.appendKeyPart(code, to: &key)
    finish(&key, with: rowKey)
    guard key.count <= StateKey.bytesMax else { throw keyTooLong }
  }

  /// Turns the `keyPrefix` of a term into the key of a row's entry. Returns false if there cannot be such a key.
  func finishEntryKey(_ key: inout [UInt8], with row: RowKey) -> Bool {
    if indexesTypedRows {
      var rowKey = prefix
      row.append(to: &rowKey)
      Self.append(typedRowKey: rowKey, to: &key)
    } else {
      row.append(to: &key)
    }
    return key.count <= StateKey.bytesMax
  }

  /// Ends the key of an entry with that of its row. A row's key in the key-value format is already escaped and terminated.
  @inline(__always) private func finish(_ key: inout [UInt8], with rowKey: [UInt8]) {
    guard indexesTypedRows else { return Self.append(rowKey: rowKey, to: &key) }
    Self.append(typedRowKey: rowKey, to: &key)
  }

  @inline(never) private static func append(typedRowKey rowKey: [UInt8], to key: inout [UInt8]) {
    KeyValueTable.appendKeyPart(Array(rowKey.dropFirst(StateKey.rowPrefixBytes)), to: &key)
    key += KeyValueTable.keyTerminator
  }

  /// Appends a row's key without the prefix of its table.
  private static func append(rowKey: [UInt8], to out: inout [UInt8]) {
    rowKey.withUnsafeBytes { out.appendBytes($0.rest(min(StateKey.rowPrefixBytes, $0.count))) }
  }

  private var keyTooLong: SQLError {
    SQLError(
      .programLimitExceeded,
      "index row size exceeds maximum \(TableLimits.keyBytesMax) for index \"\(index?.name ?? "")\"",
      hint: "Consider a hash index.")
  }

  // MARK: - Index entries

  /// Returns the stored form of an entry of this index: a reference to its row, and the values that the index covers. A compact entry
  /// omits what its key gives back. `isUnique` says that the entry's key does not end with the row's.
  package func entry(for row: [Datum], rowKey: [UInt8], isUnique: Bool, buffer: inout [UInt8]) throws -> [UInt8] {
    defer { Self.empty(&buffer) }
    let keyBytes = rowKey.count - StateKey.rowPrefixBytes
    if !isUnique, keyBytes <= rowKeySuffixBytesMax {
      buffer.appendFields(bytesMax: 2) {
        $0.write(IndexEntry.suffixMark)
        $0.write(UInt8(keyBytes))
      }
    } else {
      buffer.appendFields(bytesMax: FieldWriter.varintBytesMax) { $0.writeVarint(UInt64(keyBytes)) }
      Self.append(rowKey: rowKey, to: &buffer)
    }
    if !encoder.isEmpty {
      if let keyed {
        try encoder.append(row, besides: keyed, to: &buffer)
      } else {
        try encoder.append(row, to: &buffer)
      }
    }
    guard buffer.count <= KeyValueTable.valueBytesMax else { throw entryTooLarge(bytes: buffer.count) }
    return KeyValueTable.row(buffer)
  }

  /// The longest key of a row that a value need not repeat. A key in the typed format is escaped again in the key of its entry.
  var rowKeySuffixBytesMax: Int { isCompact && !indexesTypedRows ? IndexEntry.suffixBytesMax : 0 }

  /// Returns the stored form of an entry of an approximate index: the key of its row, and a code of `CodeFormat`.
  package func entry(code: [UInt8], rowKey: [UInt8]) -> [UInt8] {
    var value: [UInt8] = []
    let keyBytes = UInt64(rowKey.count - StateKey.rowPrefixBytes)
    value.appendFields(bytesMax: FieldWriter.varintBytesMax) { $0.writeVarint(keyBytes) }
    Self.append(rowKey: rowKey, to: &value)
    return KeyValueTable.row(value + code)
  }

  private func entryTooLarge(bytes: Int) -> SQLError {
    SQLError(
      .programLimitExceeded,
      "index row size \(bytes) exceeds maximum \(KeyValueTable.valueBytesMax) for index \"\(index?.name ?? "")\"",
      hint: "Do not include a column with large values in an index.")
  }

  /// Returns the key in this table to which an entry of one of its indexes points.
  package func rowKey(in entry: KeyedRow) throws -> [UInt8] {
    var key = makeKeyBuffer(for: [], extraBytes: 16)
    try withBytes(entry.key, entry.row) { try encodeRowKey(entryKey: $0, entry: $1, in: &key) }
    return key
  }

  /// Like `rowKey(in:)`.
  package func encodeRowKey(entryKey: UnsafeRawBufferPointer, entry: UnsafeRawBufferPointer, in key: inout [UInt8])
    throws
  {
    guard let suffix = IndexEntry.rowKey(key: entryKey, row: entry), stored.isValidKey(suffix) else {
      throw corruption
    }
    startKey(in: &key)
    key.appendBytes(suffix)
  }

  /// Returns the key to which an entry of this index points. `stateKey(of:)` validates it.
  package func rowKey(entryKey: UnsafeRawBufferPointer, entry: UnsafeRawBufferPointer) throws -> RowKey {
    guard let suffix = IndexEntry.rowKey(key: entryKey, row: entry) else { throw corruption }
    return RowKey(suffix)
  }

  /// Like the other `rowKey`, for one of some entries of an approximate index, whose values always have the row's key.
  func rowKey(ofCodeAt position: Int, in entries: CellColumn) throws -> RowKey {
    guard case .value(let entry) = entries[position] else { preconditionFailure("each cell is an entry") }
    return try rowKey(entryKey: UnsafeRawBufferPointer(start: nil, count: 0), entry: entry)
  }

  /// Returns the state key of a row's entry in an approximate index. Entries have the order of their rows.
  func codeKey(of row: RowKey) throws -> [UInt8] {
    var key = prefix
    guard finishEntryKey(&key, with: row) else { throw corruption }
    return key
  }

  /// The inverse of `codeKey(of:)`.
  func rowKey(ofCodeKey key: [UInt8]) -> RowKey {
    let suffix = Array(key.dropFirst(prefix.count))
    return (indexesTypedRows ? KeyValueTable.key(inEncoded: suffix) : suffix).withUnsafeBytes { RowKey($0) }
  }

  /// Returns the entries of an approximate index for a range of rows that is not empty. Nil stands for no bound.
  func rangeOfCodes(from lower: RowKey?, to upper: RowKey?) throws -> KeyRange {
    var range = wholeRange
    if let lower { range.lower = try codeKey(of: lower) }
    if let upper { range.upper = try codeKey(of: upper) }
    guard !range.isEmpty else { throw corruption }
    return range
  }

  /// Returns the whole key of a row of this table.
  package func stateKey(of row: RowKey) throws -> [UInt8] {
    var key = makeKeyBuffer(for: [], extraBytes: 24)
    startKey(in: &key)
    row.append(to: &key)
    guard key.withUnsafeBytes({ stored.isValidKey($0.rest(prefix.count)) }) else { throw corruption }
    return key
  }

  // MARK: - Rows

  /// The result may be too large to be stored without `LargeValueWriter.store`.
  package func encode(_ row: [Datum]) throws -> [UInt8] {
    var buffer: [UInt8] = []
    buffer.reserveCapacity(128)
    return try encode(row, buffer: &buffer)
  }

  /// `buffer` must be empty, and is left empty.
  package func encode(_ row: [Datum], buffer: inout [UInt8]) throws -> [UInt8] {
    guard !isTyped else { return try encodeTyped(row) }
    defer { Self.empty(&buffer) }
    try encoder.append(row, to: &buffer)
    return KeyValueTable.row(buffer)
  }

  /// Keeps the buffer only if it is small, because a compiled plan may hold it for a long time.
  private static func empty(_ buffer: inout [UInt8]) { buffer.removeAll(keepingCapacity: buffer.capacity <= 2_048) }

  private func encodeTyped(_ row: [Datum]) throws -> [UInt8] {
    let values = try row.indices.filter { !keyPositions.contains($0) }.map {
      try Value(row[$0], as: stored.description.columns[$0].type)
    }
    do throws(Rejection) { return try stored.encodedRow(values) } catch {
      throw SQLError(.programLimitExceeded, "row is too big: maximum size \(TableLimits.rowBytesMax)")
    }
  }

  /// Appends the values of the decoder's columns to one vector for each. The entries of a secondary index must cover them.
  package func decode(
    key: UnsafeRawBufferPointer, row: UnsafeRawBufferPointer, with decoder: TupleDecoder, appendingTo vectors: [Vector]
  ) throws {
    guard !decoder.isEmpty else { return }
    guard !isTyped else {
      let values = decodeTyped(key: key, row: row)
      for (vector, position) in zip(vectors, decoder.positions) { vector.append(Datum(values[position])) }
      return
    }
    guard !isCompact else { return try decodeCompact(key: key, row: row, with: decoder) { vectors[$0].append($1) } }
    do { try decoder.decode(columnBytes(in: row)) { vectors[$0].append($1) } } catch { throw failure(error) }
  }

  @inline(never) private func decodeCompact(
    key: UnsafeRawBufferPointer, row: UnsafeRawBufferPointer, with decoder: TupleDecoder,
    visit: (Int, consuming Datum) -> Void
  ) throws {
    guard let keyed else { throw corruption }
    do { try decoder.decode(key: key, entry: row, keyed, visit: visit) } catch { throw failure(error) }
  }

  /// Returns the values of the decoder's columns in one row.
  package func decode(key: [UInt8], row: [UInt8], with decoder: TupleDecoder) throws -> [Datum] {
    guard !isTyped else {
      let values = withBytes(key, row) { decodeTyped(key: $0, row: $1) }
      return decoder.positions.map { Datum(values[$0]) }
    }
    guard !isCompact else {
      var values: [Datum] = []
      try withBytes(key, row) { try decodeCompact(key: $0, row: $1, with: decoder) { values.append($1) } }
      return values
    }
    do { return try row.withUnsafeBytes { try decoder.values(in: columnBytes(in: $0)) } } catch { throw failure(error) }
  }

  /// Returns all values of one row of a table.
  package func decode(key: [UInt8], row: [UInt8]) throws -> [Datum] { try decode(key: key, row: row, with: decoder) }

  /// Returns the part of a row or an index entry that has the values of columns.
  private func columnBytes(in row: UnsafeRawBufferPointer) throws -> UnsafeRawBufferPointer {
    isSecondary ? try IndexEntry.contents(of: row) : KeyValueTable.value(in: row)
  }

  private func decodeTyped(key: UnsafeRawBufferPointer, row: UnsafeRawBufferPointer) -> [Value] {
    var values = stored.values(row: row)
    let keyValues = stored.values(key: key.rest(StateKey.rowPrefixBytes))
    for (position, value) in zip(keyPositions, keyValues).sorted(by: { $0.0 < $1.0 }) {
      values.insert(value, at: position)
    }
    return values
  }

  // MARK: - Large values

  /// Starts the keys of chunks. No component of a key starts with it.
  static var chunkMark: UInt8 { 0xFF }

  /// Whether rows can have values outside of them. Index entries and rows in the typed format cannot.
  var allowsPointers: Bool { !isTyped && !isSecondary }

  /// Returns the keys of all chunks in a stored table. In a hash or an inverted index, entries can have these keys.
  package static func chunkRange(of table: TableID) -> KeyRange {
    KeyRange(lower: StateKey.rowPrefix(table) + [chunkMark], upper: StateKey.rowsEnd(of: table))
  }

  /// Returns whether a key of a table of SQL, without its prefix, is that of a chunk.
  package static func isChunk(key: [UInt8]) -> Bool { key.first == chunkMark }

  /// Returns whether a stored row is a `PointerRow`.
  package func hasPointers(_ row: UnsafeRawBufferPointer) -> Bool {
    allowsPointers && PointerRow.isFormat(ofRow: row)
  }

  package func hasPointers(_ row: [UInt8]) -> Bool { row.withUnsafeBytes { hasPointers($0) } }

  /// Returns the pointers of a stored row, including those of dropped columns.
  package func pointers(in row: [UInt8]) throws -> [ValuePointer] {
    guard hasPointers(row) else { return [] }
    return try row.withUnsafeBytes { try pointerRow($0).pointers }
  }

  private func pointerRow(_ row: UnsafeRawBufferPointer) throws -> PointerRow {
    guard let parsed = PointerRow(KeyValueTable.value(in: row)) else { throw corruption }
    return parsed
  }

  /// Like `decode`, but a value that is outside the row is null.
  package func decodeInline(key: [UInt8], row: [UInt8], with decoder: TupleDecoder) throws -> [Datum] {
    guard hasPointers(row) else { return try decode(key: key, row: row, with: decoder) }
    do { return try row.withUnsafeBytes { try decoder.values(in: pointerRow($0).inline) } } catch {
      throw failure(error)
    }
  }

  package func decodeInline(key: [UInt8], row: [UInt8]) throws -> [Datum] {
    try decodeInline(key: key, row: row, with: decoder)
  }

  /// Returns the key of a chunk. The chunks of a value are adjacent and in order.
  package func chunkKey(_ pointer: ValuePointer, _ number: Int) -> [UInt8] {
    var components = [Self.chunkMark]
    for part in [pointer.time, pointer.node, Int64(number)] { KeyCodec.append(.int(part), to: &components) }
    var key = prefix
    KeyValueTable.appendKeyPart(components, to: &key)
    return key + KeyValueTable.keyTerminator
  }
}
