import FSPrimitives
import FSSQLCatalog
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSTables

/// Repeats the changes of a table's locked rows in its `RewriteTarget` (Docs/Internals/Mirrored-writes.md).
///
/// It works from the stored forms of the rows, so it does not matter which columns a statement has decoded. A list of changes is
/// applied in four steps:
///
/// 1. The old and the new version of each row are converted far enough to know their places.
/// 2. Those places are locked. That waits for a step of the copy, and shows which old rows have been copied.
/// 3. The old copies are removed, and the new ones are written.
/// 4. The index entries that differ are locked and written.
///
/// Invariants:
///
/// 1. A row has either no copy, or a current one with all its entries and chunks.
/// 2. A key of a destination is locked only under the lock on its source row, and after the source's unique keys have been checked.
///    So two writers wait for each other here only if the conversion makes their keys collide.
/// 3. Nothing is read at the snapshot, and no lock is compared with it. The copy is therefore invisible to a transaction's isolation.
/// 4. The source's locks can be lost, so a duplicate is reported only after they have been confirmed.
final class TableMirror {
  /// A change of the source. The rows are in their stored form.
  struct Change {
    var old: KeyedRow?
    var new: KeyedRow?
    /// The new row's values as far as the statement has them. The others are null.
    var newValues: [Datum]?
  }

  /// A row that needs a check of an exclusion constraint or a deferrable key.
  struct UncheckedRow {
    let key: [UInt8]
    let index: IndexWriter
    let destination: MirrorDestination
  }

  private struct PlacedRow {
    var row: MirrorRow
    let place: MirrorPlace
  }

  /// A copy that has been removed.
  private struct OldCopy {
    let source: MirrorRow
    let place: MirrorPlace
    let pointers: [ValuePointer]
    let indexedValues: [Datum]
  }

  private struct EntryWrite {
    /// The position of the change that causes it.
    let change: Int
    let index: IndexWriter
    let entry: IndexWriter.Entry
    let isRemoval: Bool
  }

  /// What step 3 leaves to do.
  private struct IndexWork {
    var entries: [EntryWrite] = []
    var unchecked: [UncheckedRow] = []
  }

  private let converter: RowConverter
  private let context: ExecutionContext
  /// The longest wait for another transaction's lock on a row or an entry, after which 55P03 is thrown. Nil for a writer.
  private let waitMilliseconds: UInt16?

  init(_ converter: RowConverter, waitMilliseconds: UInt16? = nil, _ context: ExecutionContext) {
    self.converter = converter
    self.waitMilliseconds = waitMilliseconds
    self.context = context
  }

  /// Applies a statement's changes in order. `progress` is that of `TableWriter.apply`.
  func apply(_ changes: [Change], progress: (Int?) -> Void) throws {
    try context.environment.storage.relyingOnLocks {
      for row in try write(changes, keepsCopies: false, progress: progress) {
        try context.environment.note(rowKeys: [row.key], toCheckAgainst: row.index.descriptor, of: converter.source)
      }
    }
  }

  /// Writes the copies that some locked rows do not have yet. Returns the checks that the caller has to make after a flush.
  func copy(_ rows: [KeyedRow], progress: (Int?) -> Void) throws -> [UncheckedRow] {
    #if PLANTED_BUGS
      if PlantedBug.rewriteCopyOverwrites.isPlanted {
        return try write(rows.map { Change(old: $0, new: $0) }, keepsCopies: false, progress: progress)
      }
    #endif
    return try write(rows.map { Change(new: $0) }, keepsCopies: true, progress: progress)
  }

  /// With `keepsCopies`, a new row that already has a copy is skipped.
  private func write(_ changes: [Change], keepsCopies: Bool, progress: (Int?) -> Void) throws -> [UncheckedRow] {
    let writes = context.writes
    let reader = LargeValueReader()
    var placed: [(old: PlacedRow?, new: PlacedRow?)] = []
    for (position, change) in changes.enumerated() {
      progress(position)
      let old = try change.old.flatMap { try placeIfPossible($0, reader) }
      let new = try change.new.map { try place($0, known: change.newValues, reader) }
      placed.append((old, new))
      reader.release()
    }
    progress(nil)

    let places: [MirrorPlace] = placed.compactMap { $0.old?.place } + placed.compactMap { $0.new?.place }
    try lock(places.map { $0.key } + places.compactMap { $0.origin?.key })

    var work = IndexWork()
    for (position, change) in placed.enumerated() {
      progress(position)
      try context.environment.checkInterruptOccasionally()
      if keepsCopies, let place = change.new?.place, place.isOwn(witness: writes[place.witnessKey]) { continue }
      let old = try change.old.flatMap { try removeCopy(of: $0, reader) }
      let new = try change.new.map { try addCopy(of: $0, replacing: old, reader) }
      if new == nil, let old { removeChunks(of: old, keeping: []) }
      try translateEntries(from: old, to: new, isInsertion: changes[position].old == nil, change: position, &work)
      reader.release()
    }
    progress(nil)
    try context.largeValues.writeChunks()

    try lock(work.entries.map { $0.entry.key })
    for write in work.entries {
      progress(write.change)
      try perform(write)
    }
    progress(nil)
    return work.unchecked
  }

  private func lock(_ keys: [[UInt8]]) throws {
    guard let waitMilliseconds else { return try context.writes.lock(keys, areDerived: true) }
    try context.writes.lockDerived(keys, timeoutMilliseconds: waitMilliseconds)
  }

  // MARK: - Rows

  private func place(_ stored: KeyedRow, known: [Datum]?, _ reader: LargeValueReader) throws -> PlacedRow {
    var row = try converter.row(stored, known: known, from: .lockedRow)
    let place = try converter.place(of: &row, reader)
    return PlacedRow(row: row, place: place)
  }

  /// An old row that can have no place has no copy either. It must remain possible to correct or delete such a row.
  private func placeIfPossible(_ stored: KeyedRow, _ reader: LargeValueReader) throws -> PlacedRow? {
    do { return try place(stored, known: nil, reader) } catch let error as SQLError where error.rejectsValue {
      return nil
    }
  }

  /// Returns nil if the row has not been copied. Its place may then have the copy of another row.
  private func removeCopy(of old: PlacedRow, _ reader: LargeValueReader) throws -> OldCopy? {
    let writes = context.writes
    let place = old.place
    guard place.isOwn(witness: writes[place.witnessKey]), let stored = writes[place.key] else { return nil }
    // An earlier change of the same list may have written this copy.
    if place.destination.layout.hasPointers(stored) { try context.largeValues.writeChunks() }
    let values = try place.destination.indexedValues(key: place.key, row: stored, from: .lockedRow, reader)
    try writes.write(place.key, nil)
    if let origin = place.origin { try writes.write(origin.key, nil) }
    return OldCopy(
      source: old.row, place: place, pointers: try place.destination.layout.pointers(in: stored), indexedValues: values)
  }

  /// Returns the row with its values. A large value that no index needs is null if the old copy already has it.
  private func addCopy(of placed: PlacedRow, replacing old: OldCopy?, _ reader: LargeValueReader) throws -> PlacedRow {
    let writes = context.writes
    let place = placed.place
    let destination = place.destination
    var new = placed
    guard writes[place.key] == nil else { throw try destination.duplicate(new.row.values) }
    var kept: [ValuePointer] = []
    if let old, old.place.destination === destination {
      kept = old.pointers.filter { pointer in
        let position = destination.table.position(ofColumn: pointer.column)
        return !destination.usedPositions.contains(position)
          && converter.sharesLargeValue(at: position, old.source, placed.row)
      }
    }
    try converter.complete(&new.row, skipping: kept.map { destination.table.position(ofColumn: $0.column) }, reader)
    try writes.write(place.key, destination.store(new.row.values, keeping: kept))
    if let origin = place.origin { try writes.write(origin.key, origin.row) }
    if let old { removeChunks(of: old, keeping: kept) }
    return new
  }

  private func removeChunks(of old: OldCopy, keeping kept: [ValuePointer]) {
    let removed = old.pointers.filter { !kept.contains($0) }
    guard !removed.isEmpty else { return }
    context.largeValues.remove(removed, in: old.place.destination.layout, leavesNotes: false)
  }

  // MARK: - Index entries

  private func translateEntries(
    from old: OldCopy?, to new: PlacedRow?, isInsertion: Bool, change: Int, _ work: inout IndexWork
  ) throws {
    func entries(of values: [Datum], at place: MirrorPlace, in index: IndexWriter) throws -> [IndexWriter.Entry] {
      guard !isInsertion else { return try index.entries(of: values, rowKey: place.key) }
      // An update need not evaluate the source's index, so it must not give a user's code any rights here. That is as for a removal.
      var entries: [IndexWriter.Entry] = []
      try index.appendEntries(ofRemoved: values, rowKey: place.key, to: &entries)
      return entries
    }
    func isUnchanged(_ index: MirrorDestination.Index) -> Bool {
      guard let old, let new, old.place.key == new.place.key else { return false }
      return index.positions.allSatisfy { old.indexedValues[$0].isIdentical(to: new.row.values[$0]) }
    }
    var removals: [EntryWrite] = []
    var additions: [EntryWrite] = []
    if let old {
      for index in old.place.destination.indexes where !isUnchanged(index) {
        removals += try entries(of: old.indexedValues, at: old.place, in: index.writer).map {
          EntryWrite(change: change, index: index.writer, entry: $0, isRemoval: true)
        }
      }
    }
    if let new {
      let place = new.place
      for index in place.destination.indexes where !isUnchanged(index) {
        let added = try entries(of: new.row.values, at: place, in: index.writer)
        additions += added.map { EntryWrite(change: change, index: index.writer, entry: $0, isRemoval: false) }
        guard index.checksConflicts, !added.isEmpty else { continue }
        work.unchecked.append(UncheckedRow(key: place.key, index: index.writer, destination: place.destination))
      }
    }
    work.entries += Self.withoutCommonEntries(removals, additions)
  }

  /// Most terms of an inverted index survive an update.
  private static func withoutCommonEntries(_ removals: [EntryWrite], _ additions: [EntryWrite]) -> [EntryWrite] {
    guard !removals.isEmpty, !additions.isEmpty else { return removals + additions }
    func contents(_ write: EntryWrite) -> KeyedRow { KeyedRow(key: write.entry.key, row: write.entry.value) }
    let common = Set(removals.map(contents)).intersection(additions.map(contents))
    return (removals + additions).filter { !common.contains(contents($0)) }
  }

  private func perform(_ write: EntryWrite) throws {
    let writes = context.writes
    let entry = write.entry
    if !write.isRemoval, let values = entry.uniqueValues, writes[entry.key] != nil {
      throw try write.index.layout.table.duplicate(values, in: write.index.descriptor, context.environment)
    }
    try writes.write(entry.key, write.isRemoval ? nil : entry.value)
  }
}

extension SQLError {
  /// Whether the same values would always cause this error.
  var rejectsValue: Bool { isDataException || state.code.hasPrefix("23") || state == .programLimitExceeded }
}
