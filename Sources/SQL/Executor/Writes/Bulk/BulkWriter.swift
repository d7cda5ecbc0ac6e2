import FSEncoding
import FSSQLCatalog
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSVectors

/// Turns batches of new rows into the entries of a table and its indexes, and passes them to a `BulkLoad`.
///
/// Unlike `TableWriter`, it only inserts, and finds duplicates later. Each row therefore has an *ordinal*, which ascends through the
/// statement and identifies the row in an error. The rows are complete in the transaction only after `finish`.
///
/// `VectorEncoder` handles the common rows. All others are converted to `Datum`s, and encoded as `TableWriter` does it.
final class BulkWriter {
  /// A row whose key exists in a unique index.
  struct Duplicate {
    let ordinal: Int
    /// The table of the index, which can be a destination of a `RewriteTarget`.
    let table: TableDescriptor
    /// Nil for the generated key of a table without a primary key.
    let index: IndexDescriptor?
    let values: [Datum]
  }

  /// The table or one of its indexes.
  private struct Target {
    let layout: TableLayout
    /// Nil for the table.
    let index: IndexWriter?
    /// The positions of the columns that its entries depend on.
    let positions: [Int]
    let duplicates: DuplicateCodec
  }

  private let table: TableDescriptor
  private let columns: [Vector?]
  private let targets: [Target]
  private let load: BulkLoad
  /// Whether the rows are those of a statement, as opposed to copies of existing ones. Only they are checked and recorded.
  private let areRowsNew: Bool
  /// Nil unless the rows get `ChangeRecord`s.
  private let recorder: ChangeRecorder?
  /// Nil unless the rows are new, and the table has a `RewriteTarget`.
  private let mirror: MirrorLoad?
  private let context: ExecutionContext

  /// The state keys of the current batch's rows, if an index, the recorder or the mirror needs them.
  private let rowKeys = ColumnVector()
  /// For a table without a primary key: the two parts of each row's id.
  private let rowIDs = (times: ColumnVector(), nodes: ColumnVector())
  private var buffer: [UInt8] = []
  /// The bytes that have been encoded from `Datum`s since the load has last advanced.
  private var unreportedBytes = 0
  /// See `LargeValueSettings.wholeRowBytes`.
  private let wholeRowBytes: Int
  /// Whether the statement's `LargeValueWriter` may be keeping chunks of the encoded rows back.
  private var hasUnwrittenChunks = false

  private static var unreportedBytesMax: Int { 1 << 20 }

  /// Throws `StaleCatalog` before anything has been written or noted.
  ///
  /// - Parameters:
  ///   - columns: The vectors that will hold each batch, one for each of the table's columns that is needed.
  ///   - writesRows: If false, the rows exist, and only the indexes of the rules are filled.
  init(
    _ rules: TableRules, columns: [Vector?], writesRows: Bool, areRowsNew: Bool, _ context: ExecutionContext
  ) throws {
    let environment = context.environment
    let table = rules.table
    environment.leaveLane()
    try environment.storage.checkPreconditions()
    var targets: [Target] = []
    if writesRows {
      let layout = try environment.layout(of: table, index: nil)
      let types = layout.keyPositions.map { table.columns[$0].type }
      targets.append(
        Target(
          layout: layout, index: nil, positions: Array(table.columns.indices),
          duplicates: DuplicateCodec(layout: layout, keyTypes: types)))
    }
    for rule in rules.indexes {
      let writer = try IndexWriter(rule, of: rules, Evaluator(context))
      let positions = Self.positions(for: rule.index, of: table)
      targets.append(
        Target(layout: writer.layout, index: writer, positions: positions, duplicates: DuplicateCodec(writer)))
    }
    self.table = table
    self.columns = columns
    self.targets = targets
    self.areRowsNew = areRowsNew
    wholeRowBytes = environment.largeValueSettings.applied(to: table).wholeRowBytes
    let records = areRowsNew && environment.recordsChanges(of: table, isPublished: rules.isPublished)
    recorder = records ? environment.changeRecorder : nil
    let isMirrored = areRowsNew && table.rewrite?.target != nil
    mirror = isMirrored ? MirrorLoad(try RowConverter(table, for: .new, context), context) : nil
    self.context = context
    load = BulkLoad(areUnique: targets.map { $0.index?.descriptor.isUnique ?? true }, context.environment, context)
  }

  /// Returns the positions of the columns from which an index's entries are computed, in ascending order.
  static func positions(for index: IndexDescriptor, of table: TableDescriptor) -> [Int] {
    let used = index.usedColumns
    let covered = index.coveredPositions(in: table)
    return table.columns.indices.filter { covered.contains($0) || used.contains(table.columns[$0].id) }
  }

  /// Declares that the current statement has created the storage of all indexes. See `BulkLoad.fillNewIndex`.
  func fillNewIndexes() {
    for number in targets.indices where targets[number].index != nil { load.fillNewIndex(number) }
  }

  /// Whether `finish` is certain to return a duplicate, so that further rows are of no use.
  var hasDuplicate: Bool { load.hasDuplicate }

  /// Writes the first `count` rows of the vectors. After a failure, only `abandon` may be called.
  ///
  /// `ordinals` has an element for each row. `keys` has the state keys of rows that exist.
  func write(count: Int, ordinals: [Int], keys: Vector? = nil) throws -> RowFailure? {
    guard count > 0 else { return nil }
    rowKeys.begin(.bytes)
    if let keys { copyKeys(keys, count: count) } else if table.primaryKey == nil { takeRowIDs(count: count) }
    var failure: RowFailure?
    for number in targets.indices {
      failure = try write(to: number, count: failure?.row ?? count, ordinals: ordinals) ?? failure
    }
    if let mirror { failure = try write(to: mirror, count: failure?.row ?? count, ordinals: ordinals) ?? failure }
    if let failure { return failure }
    if keys == nil { try noteRows(count: count) }
    if let recorder { try recordRows(count: count, with: recorder) }
    try advance()
    return nil
  }

  /// Lets the load send rows, which must follow their chunks.
  private func advance() throws {
    if exchange(&hasUnwrittenChunks, with: false) { try context.largeValues.writeChunks() }
    try load.advance()
  }

  /// Writes what is left, and waits until all is stored. Returns the first duplicate, after which the statement must fail.
  func finish() throws -> Duplicate? { try load.finish().map(describe) ?? mirror?.finish() }

  /// Ends a statement that has failed at `ordinal`. Returns the first duplicate before that, which takes precedence.
  func abandon(at ordinal: Int) throws -> Duplicate? { try load.abandon(at: ordinal).map(describe) }

  private func copyKeys(_ keys: Vector, count: Int) {
    if let typed = keys.typed, rowKeys.append(Rows(count: count), of: typed) { return }
    for row in 0..<count { keys[row].bytes.withBytes { rowKeys.append(bytes: $0) } }
  }

  private func takeRowIDs(count: Int) {
    let first = context.environment.nextRowIDs(count: count)
    rowIDs.times.begin(.integer)
    rowIDs.nodes.begin(.integer)
    for row in 0..<count {
      rowIDs.times.append(word: first.time + Int64(row))
      rowIDs.nodes.append(word: first.node)
    }
  }

  @inline(never) private func write(to mirror: MirrorLoad, count: Int, ordinals: [Int]) throws -> RowFailure? {
    let positions = Array(columns.indices)
    for row in 0..<count {
      let key = [UInt8](copying: rowKeys.view.bytes(at: row))
      do { try mirror.add(key: key, values: values(of: row, at: positions), ordinal: ordinals[row]) } catch let error
        as SQLError where error.concernsRow
      {
        return RowFailure(row: row, error: error)
      }
    }
    try mirror.limitMemory()
    return nil
  }

  private func recordRows(count: Int, with recorder: ChangeRecorder) throws {
    let environment = context.environment
    let keys = rowKeys.view
    environment.charge(work: count)
    try recorder.addInsertions(count: count, into: table, environment) { keys.bytes(at: $0) }
  }

  private func noteRows(count: Int) throws {
    for target in targets where areRowsNew {
      guard let index = target.index, index.checksConflicts else { continue }
      let keys: [[UInt8]] = (0..<count).map { [UInt8](copying: rowKeys.view.bytes(at: $0)) }
      try context.environment.note(rowKeys: keys, toCheckAgainst: index.descriptor, of: table)
    }
    guard areRowsNew, !table.foreignKeys.isEmpty else {
      return context.environment.noteInserted(count: count, into: table)
    }
    let positions = table.foreignKeys.flatMap { $0.columns.map(table.position(ofColumn:)) }
    let changes = (0..<count).map { TableWriter.Change(new: values(of: $0, at: positions)) }
    try context.environment.note(changes, of: table)
  }

  /// Returns a row in which all other columns are null.
  private func values(of row: Int, at positions: [Int]) -> [Datum] {
    var values = [Datum](repeating: .null, count: columns.count)
    for position in positions {
      guard let vector = columns[position] else { preconditionFailure("the writer has the columns that it needs") }
      values[position] = vector[row]
    }
    return values
  }

  // MARK: - Encoding

  private func write(to number: Int, count: Int, ordinals: [Int]) throws -> RowFailure? {
    guard count > 0 else { return nil }
    let target = targets[number]
    let entries = load.buffer(of: number)
    let newKeys = target.index == nil && (targets.count > 1 || recorder != nil || mirror != nil) ? rowKeys : nil
    var encoder: VectorEncoder?
    if context.usesKernels(rows: count) {
      encoder = VectorEncoder(
        target.layout, columns: columns,
        rowIDs: target.layout.index == nil ? [rowIDs.times.view, rowIDs.nodes.view] : [],
        rowKeys: target.index == nil ? nil : rowKeys.view,
        rowBytesMax: wholeRowBytes)
    }
    var row = 0
    while row < count {
      if let encoder { row = try encoder.append(row..<count, ordinals: ordinals, to: entries, newKeys: newKeys) }
      guard row < count else { break }
      do {
        try append(row, ordinal: ordinals[row], for: target, to: entries, newKeys: newKeys)
      } catch let error as SQLError where error.concernsRow { return RowFailure(row: row, error: error) }
      if unreportedBytes > Self.unreportedBytesMax {
        unreportedBytes = 0
        try advance()
      }
      row += 1
    }
    return nil
  }

  private func append(_ row: Int, ordinal: Int, for target: Target, to entries: EntryBuffer, newKeys: ColumnVector?)
    throws
  {
    let values = values(of: row, at: target.positions)
    let before = entries.byteCount
    defer { unreportedBytes += entries.byteCount - before }
    guard let index = target.index else {
      let key = try key(of: values, at: row, target.layout)
      let stored = try encode(values, target.layout)
      let note =
        target.layout.hasPointers(stored) ? try target.duplicates.note(target.layout.keyValues(of: values)) : []
      try entries.append(ordinal: ordinal, key: key, row: stored, note: note)
      return key.withBytes { if let newKeys { newKeys.append(bytes: $0) } }
    }
    let rowKey = [UInt8](copying: rowKeys.view.bytes(at: row))
    guard !index.descriptor.method.isInverted else {
      return try index.loadTerms(of: values, rowKey: rowKey, ordinal: ordinal, into: entries)
    }
    for entry in try index.entries(of: values, rowKey: rowKey) {
      let note = try target.duplicates.note(for: entry)
      try entries.append(ordinal: ordinal, key: entry.key, row: entry.value, note: note)
    }
  }

  private func key(of values: [Datum], at row: Int, _ layout: TableLayout) throws -> [UInt8] {
    guard layout.index == nil else { return try layout.key(layout.keyValues(of: values)) }
    return layout.key(rowID: (rowIDs.times.view.word(at: row), rowIDs.nodes.view.word(at: row)))
  }

  private func encode(_ values: [Datum], _ layout: TableLayout) throws -> [UInt8] {
    let stored = try layout.encode(values, buffer: &buffer)
    guard stored.count > wholeRowBytes else { return stored }
    hasUnwrittenChunks = true
    return try context.largeValues.store(stored, in: layout)
  }

  private func describe(_ duplicate: EntrySender.Duplicate) throws -> Duplicate {
    let target = targets[duplicate.target]
    return Duplicate(
      ordinal: duplicate.ordinal, table: table, index: target.layout.index,
      values: try target.duplicates.values(of: duplicate))
  }
}
