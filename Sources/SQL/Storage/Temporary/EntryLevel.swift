import FSEncoding
import FSSQLTypes
import FSTables

/// The last write of a key in one level of a `TemporaryTable`. A nil row is a tombstone, which hides the row of an older level.
struct LevelEntry {
  let key: [UInt8]
  let row: [UInt8]?

  /// The approximate memory, in bytes.
  var byteCount: Int { 96 + key.count + (row?.count ?? 0) }
}

/// Entries in key order, divided into blocks, none of which is empty.
protocol EntryLevel {
  /// The last key of each block.
  var lastKeys: [[UInt8]] { get }

  /// Throws 58030.
  func block(_ number: Int) throws -> [LevelEntry]
}

extension EntryLevel {
  /// Returns the number of the first block that has a key of at least `key`, or else the number of blocks.
  func blockNumber(for key: [UInt8]) -> Int { lastKeys.partition { $0.compare(key) >= 0 } }

  func entry(for key: [UInt8]) throws -> LevelEntry? {
    let number = blockNumber(for: key)
    guard number < lastKeys.count else { return nil }
    let entries = try block(number)
    let entry = entries[entries.position(of: key)]
    return entry.key.compare(key) == 0 ? entry : nil
  }
}

extension [LevelEntry] {
  /// Returns the position of the first key that is at least `key`.
  func position(of key: [UInt8]) -> Int { partition { $0.key.compare(key) >= 0 } }
}

/// The level in memory. Copies share the blocks that neither of them has changed.
struct MemoryLevel: EntryLevel {
  private(set) var lastKeys: [[UInt8]] = []
  private(set) var byteCount = 0
  private var blocks: [[LevelEntry]] = []

  private static let blockEntriesMax = 128

  func block(_ number: Int) -> [LevelEntry] { blocks[number] }

  /// Adds or replaces an entry.
  mutating func set(_ entry: LevelEntry) {
    guard let last = lastKeys.last, entry.key.compare(last) <= 0 else { return append(entry) }
    let number = blockNumber(for: entry.key)
    let position = blocks[number].position(of: entry.key)
    if blocks[number][position].key.compare(entry.key) == 0 {
      byteCount -= blocks[number].remove(at: position).byteCount
    }
    blocks[number].insert(entry, at: position)
    byteCount += entry.byteCount
    guard blocks[number].count > Self.blockEntriesMax else { return }
    let half = Self.blockEntriesMax / 2
    let full = blocks[number]
    blocks.replaceSubrange(number...number, with: [Array(full[..<half]), Array(full[half...])])
    lastKeys.insert(full[half - 1].key, at: number)
  }

  /// A load, and a table without a primary key, add their entries in key order.
  private mutating func append(_ entry: LevelEntry) {
    byteCount += entry.byteCount
    if let last = blocks.indices.last, blocks[last].count < Self.blockEntriesMax {
      blocks[last].append(entry)
      lastKeys[last] = entry.key
    } else {
      blocks.append([entry])
      lastKeys.append(entry.key)
    }
  }

  /// Removes the entry of a key, if there is one.
  mutating func remove(_ key: [UInt8]) {
    let number = blockNumber(for: key)
    guard number < blocks.count else { return }
    let position = blocks[number].position(of: key)
    guard blocks[number][position].key.compare(key) == 0 else { return }
    byteCount -= blocks[number].remove(at: position).byteCount
    if let last = blocks[number].last {
      lastKeys[number] = last.key
    } else {
      blocks.remove(at: number)
      lastKeys.remove(at: number)
    }
  }
}

/// An immutable level in a temporary file. Only the index of its blocks and the most recently read block are in memory.
///
///     block = (key length, key, 0 for a tombstone or 1, [row length, row])...
final class FileLevel: EntryLevel {
  private(set) var lastKeys: [[UInt8]] = []
  /// The memory that the entries would need, in bytes.
  private(set) var byteCount = 0
  /// Where each block starts in the file, and where the last one ends.
  private var offsets: [Int]
  private var recent: (number: Int, entries: [LevelEntry])?
  private let file: TemporaryFile
  private let memory: MemoryReservation

  /// A block ends once its entries need this much memory.
  private static let blockBytes = 16 << 10

  /// Appends the entries that `next` returns, in key order, to a file. Throws 53100, 53200 or 58030.
  init(in file: TemporaryFile, _ account: MemoryAccount, next: () throws -> LevelEntry?) throws {
    self.file = file
    offsets = [file.size]
    memory = try MemoryReservation(account, bytes: 2 * Self.blockBytes)
    while try appendBlock(next) {}
  }

  /// Returns false if no entries were left.
  private func appendBlock(_ next: () throws -> LevelEntry?) throws -> Bool {
    let end = byteCount + Self.blockBytes
    var writer = ByteWriter()
    var lastKey: [UInt8]?
    while byteCount < end, let entry = try next() {
      writer.writeSized(entry.key)
      writer.write(UInt8(entry.row == nil ? 0 : 1))
      if let row = entry.row { writer.writeSized(row) }
      byteCount += entry.byteCount
      lastKey = entry.key
    }
    guard let lastKey else { return false }
    try memory.add(64 + lastKey.count)
    try writer.bytes.withUnsafeMutableBytes { try file.append($0) }
    lastKeys.append(lastKey)
    offsets.append(file.size)
    return true
  }

  func block(_ number: Int) throws -> [LevelEntry] {
    if let recent, recent.number == number { return recent.entries }
    var bytes = [UInt8](repeating: 0, count: offsets[number + 1] - offsets[number])
    try bytes.withUnsafeMutableBytes { try file.read(at: offsets[number], into: $0) }
    guard let entries = try? bytes.withUnsafeBytes(Self.decode), entries.last?.key == lastKeys[number] else {
      throw SQLError(.ioError, "the file of a temporary table is damaged")
    }
    recent = bytes.count <= 2 * Self.blockBytes ? (number, entries) : nil
    return entries
  }

  private static func decode(_ bytes: UnsafeRawBufferPointer) throws -> [LevelEntry] {
    var reader = ByteReader(bytes)
    var entries: [LevelEntry] = []
    while !reader.isAtEnd {
      let key = [UInt8](copying: try reader.readSized(limit: bytes.count))
      let hasRow = try reader.read(UInt8.self) == 1
      let row = hasRow ? [UInt8](copying: try reader.readSized(limit: bytes.count)) : nil
      entries.append(LevelEntry(key: key, row: row))
    }
    return entries
  }
}

/// Merges a range of several levels, and returns the newest entry of each key.
struct LevelMerger {
  /// A position in one level, which is exhausted if that is outside `entries`.
  private struct Cursor {
    let level: any EntryLevel
    var number: Int
    var entries: [LevelEntry]
    var position: Int

    var entry: LevelEntry? { entries.indices.contains(position) ? entries[position] : nil }

    mutating func move(by step: Int) throws {
      position += step
      guard !entries.indices.contains(position), level.lastKeys.indices.contains(number + step) else { return }
      number += step
      entries = try level.block(number)
      position = step > 0 ? 0 : entries.count - 1
    }
  }

  private let range: KeyRange
  /// 1 for an ascending range, and -1 for a descending one.
  private let step: Int
  private var cursors: [Cursor] = []

  /// The newest level comes first.
  init(_ levels: [any EntryLevel], _ range: KeyRange) throws {
    self.range = range
    step = range.isDescending ? -1 : 1
    let start = range.isDescending ? range.upper : range.lower
    for level in levels where !level.lastKeys.isEmpty {
      let number = min(level.blockNumber(for: start), level.lastKeys.count - 1)
      let entries = try level.block(number)
      var cursor = Cursor(level: level, number: number, entries: entries, position: entries.position(of: start))
      if range.isDescending { try cursor.move(by: step) }
      cursors.append(cursor)
    }
  }

  /// Returns nil at the end of the range. There are few levels, so a linear search finds the next key.
  mutating func next() throws -> LevelEntry? {
    var first: LevelEntry?
    for number in cursors.indices {
      guard let entry = cursors[number].entry else { continue }
      if let first, step * entry.key.compare(first.key) >= 0 { continue }
      first = entry
    }
    guard let first, first.key.compare(range.lower) >= 0, first.key.compare(range.upper) < 0 else { return nil }
    for number in cursors.indices where cursors[number].entry?.key.compare(first.key) == 0 {
      try cursors[number].move(by: step)
    }
    return first
  }
}
