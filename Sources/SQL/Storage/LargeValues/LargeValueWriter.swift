import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLTypes
import FSSchema
import FSTables

/// Writes the large values of one statement, and deletes those that it replaces.
///
/// New chunks go to the transaction at once, because nothing points to them yet. Old ones are deleted only after the statement's
/// writes have been flushed, because its own reads still see the old rows until then.
package final class LargeValueWriter {
  /// A value in an ordinary row.
  private struct Cell {
    let column: UInt16
    /// Where its column id starts, and where its bytes are.
    let start: Int
    let value: Range<Int>
    var isMoved = false
  }

  private let environment: any StorageEnvironment
  /// The chunks that have yet to be written. Empty between calls.
  private var group = ChunkGroup()
  private var chunks: [[UInt8]] = []
  /// The size of the chunks that the statement has written.
  private var writtenBytes = 0
  private var replaced: [(pointer: ValuePointer, layout: TableLayout, leavesNotes: Bool)] = []

  /// A chunk is protected by the lock on its row, so a newer version than the snapshot is no conflict of its own.
  private static var chunkLock: SessionLock { SessionLock(.update, ignoresSnapshot: true) }

  package init(_ environment: any StorageEnvironment) { self.environment = environment }

  /// Moves values out of an ordinary key-value row if it is too large, and returns the row to store. `kept` has the values of
  /// the row that are stored already; their columns must be null in `row`.
  ///
  /// Throws 54000 if a value or the row exceeds its limit, and 53200.
  package func store(_ row: [UInt8], keeping kept: [ValuePointer] = [], in layout: TableLayout) throws -> [UInt8] {
    let settings = environment.largeValueSettings
    guard row.count > settings.inlineRowBytes || !kept.isEmpty, layout.allowsPointers else { return row }
    let memory = try MemoryReservation(environment.memory, bytes: row.count)
    defer { withExtendedLifetime(memory) {} }
    return try row.withUnsafeBytes { bytes in
      let value = KeyValueTable.value(in: bytes)
      var cells = try Self.cells(in: value)
      try checkLimits(cells, keeping: kept, in: layout)
      let movesAny = Self.choose(among: &cells, rowBytes: row.count, keeping: kept.count, settings)
      guard movesAny || !kept.isEmpty else { return row }
      let moved = movesAny ? try write(cells.filter { $0.isMoved }, of: value, in: layout, settings) : []
      var result: [UInt8] = []
      PointerRow.appendPrefix(kept + moved, to: &result)
      result.appendBytes(value.part(0, cells.first?.start ?? value.count))
      for cell in cells where !cell.isMoved {
        result.appendBytes(value.part(cell.start, cell.value.upperBound - cell.start))
      }
      return KeyValueTable.row(result)
    }
  }

  private static func cells(in value: UnsafeRawBufferPointer) throws -> [Cell] {
    var reader = ByteReader(value)
    _ = try reader.read(UInt8.self)
    _ = try reader.readVarint()
    var cells: [Cell] = []
    while !reader.isAtEnd {
      let start = reader.offset
      let column = UInt16(try reader.readVarint())
      let count = try reader.readSized(limit: value.count).count
      cells.append(Cell(column: column, start: start, value: reader.offset - count..<reader.offset))
    }
    return cells
  }

  private func checkLimits(_ cells: [Cell], keeping kept: [ValuePointer], in layout: TableLayout) throws {
    if let cell = cells.first(where: { $0.value.count > SQLLimits.valueBytesMax }) {
      throw SQLError(
        .programLimitExceeded, "value is too big for column \"\(layout.table.column(cell.column).name)\"",
        detail: "The value has \(cell.value.count) bytes, but a table can store at most \(SQLLimits.valueBytesMax).",
        hint: "Divide the value among several rows.")
    }
    let bytes = cells.reduce(0) { $0 + $1.value.count } + kept.reduce(0) { $0 + $1.byteCount }
    guard bytes <= SQLLimits.rowBytesMax else { throw SQLError.rowTooBig(SQLLimits.rowBytesMax) }
  }

  /// Marks the largest values until the rest of the row is small enough. Returns false if it has marked none.
  private static func choose(
    among cells: inout [Cell], rowBytes: Int, keeping kept: Int, _ settings: LargeValueSettings
  )
    -> Bool
  {
    // The row's own header can grow by two bytes.
    var remaining = rowBytes + (kept == 0 ? 0 : 2 + PointerRow.prefixBytes(pointers: kept))
    var count = 0
    let sizes = cells.map { $0.value.count }
    for index in cells.indices.sorted(by: { sizes[$0] > sizes[$1] }) {
      guard settings.moves(valueBytes: sizes[index], rowBytes: remaining) else { break }
      cells[index].isMoved = true
      remaining += (kept + count == 0 ? PointerRow.prefixBytes(pointers: 1) : ValuePointer.cellBytes) - sizes[index]
      count += 1
    }
    return count > 0
  }

  // MARK: - Chunks

  private func write(
    _ cells: [Cell], of row: UnsafeRawBufferPointer, in layout: TableLayout, _ settings: LargeValueSettings
  ) throws -> [ValuePointer] {
    environment.leaveLane()
    defer {
      group = ChunkGroup()
      chunks = []
    }
    var pointers: [ValuePointer] = []
    for cell in cells {
      let pointer = ValuePointer(
        column: cell.column, byteCount: cell.value.count, chunkBytes: settings.chunkBytes, id: environment.nextRowID())
      precondition(pointer.isWithinLimits, "the chunks are large enough for the value")
      for number in 0..<pointer.chunkCount {
        if group.isFull { try writeGroup(settings) }
        try environment.checkInterrupt()
        let part = pointer.range(ofChunk: number)
        let chunk = ChunkCodec.row(row.part(cell.value.lowerBound + part.lowerBound, part.count))
        group.add(layout.chunkKey(pointer, number), bytes: chunk.count)
        chunks.append(chunk)
      }
      pointers.append(pointer)
    }
    try writeGroup(settings)
    return pointers
  }

  /// A statement's first chunks are ordinary writes, so that it can commit in one phase. The others are runs, whose size is not
  /// limited. The keys ascend, because ids do.
  private func writeGroup(_ settings: LargeValueSettings) throws {
    let storage = environment.storage
    let bytes = chunks.reduce(0) { $0 + $1.count }
    writtenBytes += bytes
    if writtenBytes > settings.bufferedBytes {
      var run = SortedRun(capacity: bytes + chunks.count * (SortedRun.entryHeaderBytes + group.keys[0].count + 2))
      for (key, chunk) in zip(group.keys, chunks) { withBytes(key, chunk) { run.append(.put, key: $0, row: $1) } }
      try storage.stage([run])
    } else {
      _ = try storage.lock(group.keys, Self.chunkLock)
      try storage.write(zip(group.keys, chunks).map { (key: $0, row: $1) })
    }
    group = ChunkGroup()
    chunks = []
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
    environment.leaveLane()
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
