import FSPrimitives
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Writes the copies of rows that have none as a `BulkLoad`: those of a statement's load, or of a step of the copy.
///
/// No row or entry is sent before `finish`. A statement calls that once its own load is complete, so that it never holds a key of a
/// destination while it waits for the source's row. A transaction can also have the runs of only one load in flight.
final class MirrorLoad {
  /// A stored table.
  private struct Target {
    let buffer: EntryBuffer
    /// Nil for `RewriteTarget.sources`, in which a key is taken only if the row's is too.
    let duplicates: DuplicateCodec?
  }

  private let converter: RowConverter
  private let load: BulkLoad
  private let context: ExecutionContext
  /// By their numbers in the load.
  private var targets: [Target] = []
  /// Never iterated.
  private var numbers: [TableID: Int] = [:]

  /// With `alwaysSendsRuns`, not even a few rows are locked. `lock_timeout` then limits only a wait for another transaction, and not
  /// the time of a request.
  init(_ converter: RowConverter, alwaysSendsRuns: Bool = false, _ context: ExecutionContext) {
    self.converter = converter
    self.context = context
    let environment = context.environment
    load =
      alwaysSendsRuns ? BulkLoad(forChangesIn: environment, context) : BulkLoad(areUnique: [], environment, context)
  }

  /// Adds a new row of a statement.
  func add(key: [UInt8], values: [Datum], ordinal: Int) throws {
    let reader = LargeValueReader()
    var row = try converter.row(key: key, values: values)
    let place = try converter.place(of: &row, reader)
    for unchecked in try add(row, at: place, ordinal: ordinal, reader) {
      try context.environment.note(
        rowKeys: [unchecked.key], toCheckAgainst: unchecked.index.descriptor, of: converter.source)
    }
  }

  /// Adds a row that has been placed. Returns the checks that have to follow `finish`.
  func add(_ placed: MirrorRow, at place: MirrorPlace, ordinal: Int, _ reader: LargeValueReader) throws
    -> [TableMirror.UncheckedRow]
  {
    let destination = place.destination
    let layout = destination.layout
    var row = placed
    try converter.complete(&row, reader)
    let values = row.values
    let stored = try destination.store(values)
    let rows = target(of: place.key, isUnique: true) {
      DuplicateCodec(layout: layout, keyTypes: layout.keyPositions.map { layout.table.columns[$0].type })
    }
    let note = try layout.hasPointers(stored) ? rows.duplicates?.note(layout.keyValues(of: values)) : nil
    try rows.buffer.append(ordinal: ordinal, key: place.key, row: stored, note: note ?? [])
    if let origin = place.origin {
      let origins = target(of: origin.key, isUnique: false) { nil }
      try origins.buffer.append(ordinal: ordinal, key: origin.key, row: origin.row, note: [])
    }
    var unchecked: [TableMirror.UncheckedRow] = []
    for index in destination.indexes {
      let writer = index.writer
      for entry in try writer.entries(of: values, rowKey: place.key) {
        let entries = target(of: entry.key, isUnique: writer.descriptor.isUnique) { DuplicateCodec(writer) }
        let note = try entries.duplicates?.note(for: entry)
        try entries.buffer.append(ordinal: ordinal, key: entry.key, row: entry.value, note: note ?? [])
      }
      guard index.checksConflicts else { continue }
      unchecked.append(TableMirror.UncheckedRow(key: place.key, index: writer, destination: destination))
    }
    return unchecked
  }

  /// Moves entries to disk if they need too much memory. Call it after about a batch of rows.
  func limitMemory() throws { try load.limitMemory(maySend: false) }

  /// Writes everything, and waits until it is stored. Returns the first duplicate, after which the statement must fail.
  func finish() throws -> BulkWriter.Duplicate? {
    try context.largeValues.writeChunks()
    guard let duplicate = try load.finish() else { return nil }
    guard let codec = targets[duplicate.target].duplicates else {
      preconditionFailure("only a unique target has duplicates")
    }
    return BulkWriter.Duplicate(
      ordinal: duplicate.ordinal, table: codec.layout.table, index: codec.layout.index,
      values: try codec.values(of: duplicate))
  }

  private func target(of key: [UInt8], isUnique: Bool, duplicates: () -> DuplicateCodec?) -> Target {
    let table = StateKey.table(of: key)
    if let number = numbers[table] { return targets[number] }
    #if PLANTED_BUGS
      let number = load.addTarget(isUnique: isUnique && !PlantedBug.rewriteCopyOverwrites.isPlanted)
    #else
      let number = load.addTarget(isUnique: isUnique)
    #endif
    numbers[table] = number
    targets.append(Target(buffer: load.buffer(of: number), duplicates: duplicates()))
    return targets[number]
  }
}
