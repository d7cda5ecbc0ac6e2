import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLCatalog
import FSSQLTypes
import FSTables

/// Reads the values to which rows point, and pays for their memory until `release`.
///
/// It can leave the lane and send requests, so it must not be called while a page is visited.
package final class LargeValueReader {
  /// How the row with the pointers was read.
  package enum Source {
    case snapshot
    /// The row's lock has returned it. It may be newer than the snapshot, and the lock protects its chunks.
    case lockedRow
  }

  /// Returns the row of each key, or nil if there is none.
  package typealias Fetch = ([[UInt8]]) throws -> [[UInt8]?]

  private var memory: MemoryReservation?
  private let readAhead: ChunkReadAhead?

  /// A batch should end with the row that takes its large values beyond this size.
  package static let batchBytes = 1 << 20

  /// All rows that are announced to `readAhead` must have been read in the same way.
  package init(readAhead: ChunkReadAhead? = nil) { self.readAhead = readAhead }

  /// The size of the values that have been returned since `release`.
  package var byteCount: Int { memory?.bytes ?? 0 }

  /// Stops paying for the values that have been returned.
  package func release() { if memory != nil { memory = nil } }

  /// Returns the value of each pointer, which must belong to a column of the table. Throws 53200, 40001 if a locked
  /// row's value has been replaced after the lock was lost, or XX001 if a chunk is missing or invalid.
  ///
  /// `unread` has the ids of the columns that are among `ScanColumns.unreadDocuments`.
  package func values(
    _ pointers: [ValuePointer], of layout: TableLayout, from source: Source, unread: [UInt16] = [],
    _ environment: any StorageEnvironment
  ) throws -> [Datum] {
    try values(pointers, of: layout, unread: unread, environment) { keys in
      #if PLANTED_BUGS
        if PlantedBug.valueReadAtOldSnapshot.isPlanted { return try environment.storage.get(keys) }
      #endif
      switch source {
      case .snapshot: return try environment.storage.get(keys)
      case .lockedRow:
        let chunks = try environment.storage.getLatest(keys)
        // Locks end with their leader, and the holder learns that only when it commits. Until then another transaction can
        // replace the value. A read at a snapshot still reports a chunk that is really lost.
        guard !chunks.contains(nil) else {
          throw SQLError(.serializationFailure, "could not serialize access due to concurrent update")
        }
        return chunks
      }
    }
  }

  /// Like the other `values`, for chunks that are not read in the statement's transaction.
  package func values(
    _ pointers: [ValuePointer], of layout: TableLayout, unread: [UInt16] = [], _ environment: any StorageEnvironment,
    fetch: Fetch
  ) throws -> [Datum] {
    guard !pointers.isEmpty else { return [] }
    guard pointers.allSatisfy(\.isWithinLimits) else { throw layout.corruption }
    let bytes = pointers.reduce(0) { $0 + $1.byteCount }
    environment.noteLargeValues(bytes: bytes)
    let memory = memory ?? MemoryReservation(environment.memory)
    self.memory = memory
    try memory.add(bytes)
    var cells = try assemble(pointers, of: layout, environment, fetch: fetch)
    return try pointers.indices.map { index in
      let column = pointers[index].column
      let cell = exchange(&cells[index], with: [])
      if unread.contains(column), cell.first == StoredCell.binaryDocumentTag { return .bytes(cell) }
      let type = layout.table.column(column).type
      return try value(cell, of: type, in: layout, memory, environment)
    }
  }

  /// Returns the values of all columns of a row of either format.
  package func decode(
    key: [UInt8], row: [UInt8], in layout: TableLayout, from source: Source, _ environment: any StorageEnvironment
  ) throws -> [Datum] {
    try decode(key: key, row: row, with: layout.decoder, in: layout, from: source, environment)
  }

  /// Returns the values of the decoder's columns in a row of either format. It reads no other large value.
  package func decode(
    key: [UInt8], row: [UInt8], with decoder: TupleDecoder, in layout: TableLayout, from source: Source,
    _ environment: any StorageEnvironment
  ) throws -> [Datum] {
    guard layout.hasPointers(row) else { return try layout.decode(key: key, row: row, with: decoder) }
    return try decode(key: key, row: row, with: decoder, in: layout) {
      try values($0, of: layout, from: source, environment)
    }
  }

  /// Like the other `decode`, for a row that was not read in the statement's transaction.
  package func decode(
    _ stored: KeyedRow, with decoder: TupleDecoder, in layout: TableLayout, _ environment: any StorageEnvironment,
    fetch: Fetch
  ) throws -> [Datum] {
    guard layout.hasPointers(stored.row) else {
      return try layout.decode(key: stored.key, row: stored.row, with: decoder)
    }
    return try decode(key: stored.key, row: stored.row, with: decoder, in: layout) {
      try values($0, of: layout, environment, fetch: fetch)
    }
  }

  private func decode(
    key: [UInt8], row: [UInt8], with decoder: TupleDecoder, in layout: TableLayout,
    load: ([ValuePointer]) throws -> [Datum]
  ) throws -> [Datum] {
    var decoded = try layout.decodeInline(key: key, row: row, with: decoder)
    let wanted = try layout.pointers(in: row).compactMap { pointer in
      decoder.index(ofColumn: pointer.column).map { (index: $0, pointer: pointer) }
    }
    let loaded = try load(wanted.map { $0.pointer })
    for (place, value) in zip(wanted, loaded) { decoded[place.index] = value }
    return decoded
  }

  /// Returns the bytes of each value. The chunks of several small values share a request.
  private func assemble(
    _ pointers: [ValuePointer], of layout: TableLayout, _ environment: any StorageEnvironment, fetch: Fetch
  ) throws -> [[UInt8]] {
    var cells = [[UInt8]](repeating: [], count: pointers.count)
    var group = ChunkGroup()
    var parts: [(cell: Int, byteCount: Int)] = []
    let decoder = ChunkDecoder()
    func readGroup() throws {
      try environment.checkInterrupt()
      let rows = try readAhead?.chunks(group.keys, fetch: fetch) ?? fetch(group.keys)
      for (part, row) in zip(parts, rows) {
        guard let row else { throw layout.corruption }
        let isValid = row.withBytes { decoder.append($0, byteCount: part.byteCount, to: &cells[part.cell]) }
        guard isValid else { throw layout.corruption }
      }
      group = ChunkGroup()
      parts = []
    }
    for (index, pointer) in pointers.enumerated() {
      cells[index].reserveCapacity(pointer.byteCount)
      for number in 0..<pointer.chunkCount {
        if group.isFull { try readGroup() }
        let byteCount = pointer.range(ofChunk: number).count
        group.add(layout.chunkKey(pointer, number), bytes: byteCount)
        parts.append((index, byteCount))
      }
    }
    try readGroup()
    return cells
  }

  /// `memory` includes the cell. Afterwards it includes the value instead.
  private func value(
    _ cell: [UInt8], of type: SQLType, in layout: TableLayout, _ memory: MemoryReservation,
    _ environment: any StorageEnvironment
  ) throws
    -> Datum
  {
    let value: Datum
    do { value = try RowCodec.value(owning: cell, type) } catch let error as SQLError where error.isDataException {
      throw layout.corruption
    }
    environment.memory.releaseTransient()
    try memory.resize(to: memory.bytes - cell.count + value.byteCount)
    return value
  }
}

extension ValuePointer {
  /// A row of the stored table can have any bytes, so its pointers are checked before they decide on any work.
  var isWithinLimits: Bool { byteCount <= SQLLimits.valueBytesMax && chunkCount <= Int(UInt16.max) }
}

extension LargeValueReader {
  /// Decodes the columns at some positions of a table from a row in `layout`, which may belong to one of the table's partitions.
  package func decode(
    key: [UInt8], row: [UInt8], positions: [Int], of table: TableDescriptor, in layout: TableLayout,
    from source: Source,
    _ environment: any StorageEnvironment
  ) throws -> [Datum] {
    let inLeaf = try layout.table.positions(ofColumnsOf: table)
    let decoder = TupleDecoder(layout.table, positions: positions.map { inLeaf[$0] }.sorted())
    environment.noteValue(bytes: row.count)
    let decoded = try decode(key: key, row: row, with: decoder, in: layout, from: source, environment)
    var values = [Datum](repeating: .null, count: layout.table.columns.count)
    for (position, value) in zip(decoder.positions, decoded) { values[position] = value }
    return positions.map { values[inLeaf[$0]] }
  }
}
