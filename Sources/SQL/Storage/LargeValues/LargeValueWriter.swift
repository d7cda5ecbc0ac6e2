import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLTypes
import FSSchema
import FSTables

/// Writes the large values of one statement, and deletes those that it replaces.
///
/// New chunks go to the transaction before their rows do. Old ones are deleted only after the statement's writes have been flushed,
/// because its own reads still see the old rows until then.
package final class LargeValueWriter {
  private let environment: any StorageEnvironment
  /// The chunks that have yet to be written. They belong to one stored table, and their keys ascend, because ids do.
  private var group = ChunkGroup()
  private var chunks: [[UInt8]] = []
  private lazy var encoder = ChunkEncoder()
  /// The size of the chunks that the statement has written.
  private var writtenBytes = 0
  private var replaced: [(pointer: ValuePointer, layout: TableLayout, leavesNotes: Bool)] = []

  /// A chunk is protected by the lock on its row, so a newer version than the snapshot is no conflict of its own.
  private static var chunkLock: SessionLock { SessionLock(.update, ignoresSnapshot: true) }
  private static var runChunksMin: Int { 32 }

  package init(_ environment: any StorageEnvironment) { self.environment = environment }

  /// Moves values out of an ordinary key-value row if it is too large, and returns the row to store. `kept` has the values of
  /// the row that are stored already; their columns must be null in `row`.
  ///
  /// The chunks of many rows share their requests, so `writeChunks` must be called before the row is written or read.
  /// Throws 54000 if a value or the row exceeds its limit, and 53200.
  package func store(_ row: [UInt8], keeping kept: [ValuePointer] = [], in layout: TableLayout) throws -> [UInt8] {
    let settings = environment.largeValueSettings.applied(to: layout.table)
    guard row.count > settings.wholeRowBytes || !kept.isEmpty, layout.allowsPointers else { return row }
    let memory = try MemoryReservation(environment.memory, bytes: row.count)
    defer { withExtendedLifetime(memory) {} }
    return try row.withUnsafeBytes { bytes in
      var placement = try ValuePlacement(bytes, keeping: kept.count, in: layout)
      try checkLimits(placement.cells, keeping: kept, in: layout)
      if settings.movesMediumValues { placement.moveMediumValues { pack($0, mayCompress: true) } }
      placement.moveLargeValues(settings)
      var pointers = kept
      for cell in placement.cells where cell.isMoved {
        pointers.append(try addChunks(of: cell, placement, in: layout, settings))
      }
      return pointers.isEmpty ? row : placement.storedRow(with: pointers)
    }
  }

  private func checkLimits(_ cells: [ValuePlacement.Cell], keeping kept: [ValuePointer], in layout: TableLayout) throws
  {
    if let cell = cells.first(where: { $0.value.count > SQLLimits.valueBytesMax }) {
      throw SQLError(
        .programLimitExceeded, "value is too big for column \"\(layout.table.column(cell.column).name)\"",
        detail: "The value has \(cell.value.count) bytes, but a table can store at most \(SQLLimits.valueBytesMax).",
        hint: "Divide the value among several rows.")
    }
    let bytes = cells.reduce(0) { $0 + $1.value.count } + kept.reduce(0) { $0 + $1.byteCount }
    guard bytes <= SQLLimits.rowBytesMax else { throw SQLError.rowTooBig(SQLLimits.rowBytesMax) }
  }

  // MARK: - Chunks

  private func pack(_ value: UnsafeRawBufferPointer, mayCompress: Bool) -> PackedValue {
    environment.noteLargeValues(bytes: value.count)
    return encoder.pack(value, mayCompress: mayCompress)
  }

  private func addChunks(
    of cell: ValuePlacement.Cell, _ placement: ValuePlacement, in layout: TableLayout, _ settings: LargeValueSettings
  ) throws -> ValuePointer {
    let value = placement.bytes(of: cell)
    let mayCompress = !settings.movesMediumValues || placement.storage(of: cell) != .uncompressed
    let packed = settings.packs(valueBytes: value.count) ? cell.packed ?? pack(value, mayCompress: mayCompress) : nil
    if packed == nil { environment.leaveLane() }
    let pointer = ValuePointer(
      column: cell.column, byteCount: value.count, chunkBytes: packed?.chunkBytes ?? settings.chunkBytes,
      id: environment.nextRowID())
    precondition(pointer.isWithinLimits, "the chunks are large enough for the value")
    if let first = group.keys.first, StateKey.table(of: first) != layout.stored.id { try writeChunks() }
    for number in 0..<pointer.chunkCount {
      if group.isFull { try writeChunks() }
      try environment.checkInterrupt()
      let part = pointer.range(ofChunk: number)
      let chunk =
        packed?.chunks[number] ?? encoder.row(value.part(part.lowerBound, part.count), mayCompress: mayCompress)
      group.add(layout.chunkKey(pointer, number), bytes: chunk.count)
      chunks.append(chunk)
    }
    return pointer
  }

  /// Passes the chunks that `store` has kept back to the transaction.
  ///
  /// A statement's first chunks are ordinary writes, so that it can commit in one phase. So is a small group, which is not worth a
  /// command of its own. The others are runs, whose size is not limited.
  package func writeChunks() throws {
    guard !chunks.isEmpty else { return }
    let group = exchange(&group, with: ChunkGroup())
    let chunks = exchange(&chunks, with: [])
    let settings = environment.largeValueSettings
    let storage = environment.storage
    writtenBytes += group.bytes
    let isSmall = chunks.count < Self.runChunksMin && group.bytes < settings.chunkBytes / 8
    if writtenBytes > settings.bufferedBytes, !isSmall {
      environment.leaveLane()
      var run = SortedRun(capacity: group.bytes + chunks.count * (SortedRun.entryHeaderBytes + group.keys[0].count + 2))
      for (key, chunk) in zip(group.keys, chunks) { withBytes(key, chunk) { run.append(.put, key: $0, row: $1) } }
      try storage.stage([run])
    } else {
      _ = try storage.lock(group.keys, Self.chunkLock)
      try storage.write(zip(group.keys, chunks).map { (key: $0, row: $1) })
    }
  }

  /// Arranges for the chunks of values to be deleted. The statement has locked their row, and is replacing it.
  ///
  /// With `leavesNotes`, each chunk becomes a `ChangeNote`. A slot then finds it even if this transaction has written it.
  package func remove(_ pointers: [ValuePointer], in layout: TableLayout, leavesNotes: Bool) {
    #if PLANTED_BUGS
      if PlantedBug.replacedValueKept.isPlanted { return }
    #endif
    replaced += pointers.map { ($0, layout, leavesNotes) }
  }

  /// Waits for the new chunks, and deletes those of the replaced values. The writes of their rows must have been flushed.
  package func flush() throws {
    try writeChunks()
    try environment.storage.awaitRuns()
    var deletions = ChunkGroup()
    var leavesNotes = false
    for (pointer, layout, needsNotes) in exchange(&replaced, with: []) {
      guard pointer.isWithinLimits else { throw layout.corruption }
      for number in 0..<pointer.chunkCount {
        if deletions.isFull || needsNotes != leavesNotes {
          try delete(exchange(&deletions, with: ChunkGroup()), leavesNotes: leavesNotes)
          leavesNotes = needsNotes
        }
        deletions.add(layout.chunkKey(pointer, number), bytes: pointer.range(ofChunk: number).count)
      }
    }
    if !deletions.keys.isEmpty { try delete(deletions, leavesNotes: leavesNotes) }
  }

  private func delete(_ group: ChunkGroup, leavesNotes: Bool) throws {
    guard !group.keys.isEmpty else { return }
    if group.bytes > LargeValueSettings.mediumValueBytesMax { environment.leaveLane() }
    try environment.checkInterrupt()
    let storage = environment.storage
    let chunks = try storage.lock(group.keys, Self.chunkLock)
    try storage.write(zip(group.keys, chunks).map { (key: $0, row: leavesNotes ? $1.map(ChangeNote.row) : nil) })
  }
}

extension SQLError {
  static func rowTooBig(_ bytesMax: Int) -> SQLError {
    SQLError(.programLimitExceeded, "row is too big: maximum size \(bytesMax)")
  }
}
