import FSSQLCatalog
import FSSQLTypes
import FSSchema
import FSTables

/// The rows of one stored table of a session: a log-structured merge tree (O'Neil et al., 1996).
///
/// Writes go to memory. Spilling merges that level with the newest files for as long as they are not much larger than the result.
/// Sizes therefore double from file to file, so there are O(log n) files, and an entry is rewritten O(log n) times.
private struct TemporaryTable {
  private(set) var buffer = MemoryLevel()
  /// The newest comes first.
  private var files: [FileLevel] = []

  var levels: [any EntryLevel] { [buffer] + files }
  var byteCount: Int { files.reduce(buffer.byteCount) { $0 + $1.byteCount } }

  func row(_ key: [UInt8]) throws -> [UInt8]? {
    if let entry = try buffer.entry(for: key) { return entry.row }
    for file in files {
      if let entry = try file.entry(for: key) { return entry.row }
    }
    return nil
  }

  mutating func write(_ entry: LevelEntry) {
    if entry.row == nil, files.isEmpty { buffer.remove(entry.key) } else { buffer.set(entry) }
  }

  /// Empties the buffer. `file` provides the place for a level of some size. After an error, nothing has changed.
  mutating func spill(_ environment: any StorageEnvironment, file: (_ bytes: Int) throws -> TemporaryFile) throws {
    var bytes = buffer.byteCount
    var merged = 0
    guard bytes > 0 else { return }
    while merged < files.count, files[merged].byteCount < 2 * bytes {
      bytes += files[merged].byteCount
      merged += 1
    }
    let needsTombstones = merged < files.count
    var merger = try LevelMerger(Array(levels[...merged]), KeyRange(lower: [], upper: StateKey.rowsEnd))
    let level = try FileLevel(in: file(bytes), environment.memory) {
      while let entry = try merger.next() {
        try environment.checkInterruptOccasionally()
        if needsTombstones || entry.row != nil { return entry }
      }
      return nil
    }
    files.replaceSubrange(..<merged, with: level.byteCount > 0 ? [level] : [])
    buffer = MemoryLevel()
  }
}

/// One version of all rows that a session keeps for its temporary objects (Docs/Decisions/0133).
///
/// Copies share their structure, so a savepoint is a copy, and a rollback is an assignment. Memory and files are released with the
/// last version that uses them.
package struct TemporaryRows {
  /// Iterated only if followed by a sort, or where the order does not matter.
  private var tables: [TableID: TemporaryTable] = [:]
  /// Pays for the buffers of all versions that share it. An older one may still have a replaced row, so it never shrinks.
  private var memory: MemoryReservation
  /// The bytes that have been written since `memory` was made.
  private var recentBytes = 0
  /// The rows of `TableID.temporaryCatalog` always stay in memory. This increases with each write of one.
  package private(set) var catalogWriteCount = 0

  /// The smaller levels of one spill share a file, so that many small tables need few file descriptors.
  private static let ownFileBytesMin = 1 << 20
  private static let pageBytesMax = 1 << 20

  package init(_ account: MemoryAccount) { memory = MemoryReservation(account) }

  /// The approximate size of a stored table, in bytes.
  package func byteCount(of table: TableID) -> Int { tables[table]?.byteCount ?? 0 }

  /// The rows of `TableID.temporaryCatalog`, in key order.
  package var catalog: [KeyedRow] {
    guard let buffer = tables[.temporaryCatalog]?.buffer else { return [] }
    return buffer.lastKeys.indices.flatMap(buffer.block).map { KeyedRow(key: $0.key, row: $0.row ?? []) }
  }

  /// Throws 58030.
  package func row(_ key: [UInt8]) throws -> [UInt8]? { try tables[StateKey.table(of: key)]?.row(key) }

  /// Reads the start of a range of one table. The rest is nil if the range is exhausted. Throws 58030.
  package func scan(_ range: KeyRange, limit: Int) throws -> (rows: [KeyedRow], rest: KeyRange?) {
    var merger = try LevelMerger(tables[StateKey.table(of: range.lower)]?.levels ?? [], range)
    var rows: [KeyedRow] = []
    var bytes = 0
    while let entry = try merger.next() {
      if let row = entry.row { rows.append(KeyedRow(key: entry.key, row: row)) }
      bytes += entry.byteCount
      if rows.count >= limit || bytes >= Self.pageBytesMax {
        return (rows, range.rest(after: range.through(entry.key)))
      }
    }
    return (rows, nil)
  }

  /// A nil row is a deletion. Throws 53200.
  package mutating func write(_ key: [UInt8], _ row: [UInt8]?) throws {
    let entry = LevelEntry(key: key, row: row)
    let table = StateKey.table(of: key)
    try memory.add(entry.byteCount)
    recentBytes += entry.byteCount
    if table == .temporaryCatalog { catalogWriteCount += 1 }
    tables[table, default: TemporaryTable()].write(entry)
  }

  /// Keeps the buffers below about `bytesMax`, if the node has a directory for files. Throws 53100, 53200, 57014 or 58030, and
  /// loses no row then.
  package mutating func limitMemory(to bytesMax: Int, _ environment: any StorageEnvironment) throws {
    guard recentBytes > bytesMax / 2 else { return }
    let ids = tables.keys.filter { $0 != .temporaryCatalog }.sorted()
    if environment.spillDirectory != nil, bufferedBytes(of: ids) > bytesMax / 2 {
      var shared: TemporaryFile?
      for id in ids {
        try tables[id]?.spill(environment) { bytes in
          guard bytes < Self.ownFileBytesMin else { return try TemporaryFile(environment, for: .table) }
          let file = try shared ?? TemporaryFile(environment, for: .table)
          shared = file
          return file
        }
      }
    }
    memory = try MemoryReservation(environment.memory, bytes: bufferedBytes(of: ids + [.temporaryCatalog]))
    recentBytes = 0
  }

  private func bufferedBytes(of ids: [TableID]) -> Int { ids.reduce(0) { $0 + (tables[$1]?.buffer.byteCount ?? 0) } }

  /// Removes all rows of some tables, and stops paying for older versions. None of those may be used any more.
  package mutating func settle(removing isRemoved: (TableID) -> Bool) {
    tables = tables.filter { $0.key == .temporaryCatalog || !isRemoved($0.key) }
    memory.shrink(to: tables.values.reduce(0) { $0 + $1.buffer.byteCount })
  }
}
