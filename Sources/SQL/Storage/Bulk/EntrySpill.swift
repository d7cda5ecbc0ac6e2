import FSEncoding
import FSPrimitives
import FSSQLTypes
import FSTables
import FSVectors

/// The sorted sections that a load has moved from one `EntryBuffer` to a temporary file. Merging them completes an external sort.
///
/// An entry in a section omits the prefixes that its key and its row share with those of the entry before it. All numbers are varints:
///
///     ordinal | key bytes | shared key bytes | row bytes | shared row bytes | twice the note's bytes, plus 1 for a deletion
///         | rest of the key | rest of the row | note
final class EntrySpill {
  /// The next entry of a section, or of the buffer if `source` is the number of sections.
  private struct Head {
    let word: UInt64
    let entry: LoadEntry
    let source: Int

    init(_ entry: LoadEntry, source: Int) {
      word = entry.keyWord(at: StateKey.rowPrefixBytes)
      self.entry = entry
      self.source = source
    }

    /// Earlier sources have earlier rows.
    func precedes(_ other: Head) -> Bool {
      guard word == other.word else { return word < other.word }
      return entry.key.order(other.entry.key).or(source - other.source) < 0
    }
  }

  private let file: TemporaryFile
  private let environment: any StorageEnvironment
  private var sections: [Section] = []
  /// The memory that a merge needs, in bytes.
  private(set) var mergeBytes = 0

  private static var prefetchDistance: Int { 12 }

  /// Throws 53100, 53000 or 58030.
  init(_ environment: any StorageEnvironment) throws {
    file = try TemporaryFile(environment)
    self.environment = environment
  }

  /// Writes the entries of a sorted buffer as a section. After an error, the earlier sections can still be merged.
  func append(_ buffer: EntryBuffer) throws {
    let start = file.size
    let writer = SectionWriter(file, environment)
    var entryBytesMax = 0
    for position in 0..<buffer.count {
      // Sorting has not moved the entries, so each one would miss the processor's cache.
      prefetch(buffer[min(position + Self.prefetchDistance, buffer.count - 1)].start, bytes: 128)
      entryBytesMax = max(entryBytesMax, buffer[position].byteCount)
      try writer.append(buffer[position])
    }
    try writer.flush()
    sections.append(Section(range: start..<file.size, entryBytesMax: entryBytesMax))
    mergeBytes += entryBytesMax + SectionCursor.readBytes
  }

  /// Visits the entries of all sections and of a sorted buffer in key order. Equal keys come in the order of their insertion.
  ///
  /// The heads of the sources form a binary heap. Each step visits its root, and replaces it with the next entry of that source.
  func merge(with buffer: EntryBuffer, visit: (LoadEntry) throws -> Void) throws {
    let memory = try MemoryReservation(environment.memory, bytes: mergeBytes)
    defer { withExtendedLifetime(memory) {} }
    let cursors = sections.map { SectionCursor($0, of: file) }
    defer { withExtendedLifetime(cursors) {} }
    var position = 0
    func next(of source: Int) throws -> Head? {
      if source < cursors.count { return try cursors[source].next().map { Head($0, source: source) } }
      guard position < buffer.count else { return nil }
      position += 1
      return Head(buffer[position - 1], source: source)
    }
    // A sorted list is a heap.
    var heads = try (0...cursors.count).compactMap { try next(of: $0) }.sorted { $0.precedes($1) }
    while let first = heads.first {
      try visit(first.entry)
      let replacement = try next(of: first.source) ?? heads.removeLast()
      if !heads.isEmpty { heads.withUnsafeMutableBufferPointer { Self.replaceRoot(of: $0, with: replacement) } }
    }
  }

  private static func replaceRoot(of heap: UnsafeMutableBufferPointer<Head>, with head: Head) {
    var place = 0
    while 2 * place + 1 < heap.count {
      var child = 2 * place + 1
      if child + 1 < heap.count, heap[child + 1].precedes(heap[child]) { child += 1 }
      guard heap[child].precedes(head) else { break }
      heap[place] = heap[child]
      place = child
    }
    heap[place] = head
  }
}

private struct Section {
  /// Its place in the file.
  let range: Range<Int>
  /// The size of its largest `LoadEntry`.
  let entryBytesMax: Int

  /// The most bytes that the numbers of one entry take.
  static var numberBytesMax: Int { 6 * FieldWriter.varintBytesMax }
}

/// Writes the entries of one section.
private final class SectionWriter {
  private let file: TemporaryFile
  private let environment: any StorageEnvironment
  private let block = UnsafeMutableRawPointer.allocate(byteCount: SectionWriter.blockBytes, alignment: 16)
  @exclusivity(unchecked) private var filled = 0
  @exclusivity(unchecked) private var previousKey = UnsafeRawBufferPointer(start: nil, count: 0)
  @exclusivity(unchecked) private var previousRow = UnsafeRawBufferPointer(start: nil, count: 0)

  private static var blockBytes: Int { 128 << 10 }

  init(_ file: TemporaryFile, _ environment: any StorageEnvironment) {
    self.file = file
    self.environment = environment
  }

  deinit { block.deallocate() }

  /// The entry must stay valid until the next one has been appended.
  func append(_ entry: LoadEntry) throws {
    let sharedKeyBytes = entry.key.sharedPrefixBytes(with: previousKey)
    let sharedRowBytes = entry.row.sharedPrefixBytes(with: previousRow)
    previousKey = entry.key
    previousRow = entry.row
    if Self.blockBytes - filled < Section.numberBytesMax { try flush() }
    var fields = FieldWriter(block + filled, capacity: Section.numberBytesMax)
    fields.writeVarint(UInt64(entry.ordinal))
    fields.writeVarint(UInt64(entry.key.count))
    fields.writeVarint(UInt64(sharedKeyBytes))
    fields.writeVarint(UInt64(entry.row.count))
    fields.writeVarint(UInt64(sharedRowBytes))
    fields.writeVarint(UInt64(2 * entry.note.count + (entry.isDeletion ? 1 : 0)))
    filled += fields.count
    try append(entry.key.rest(sharedKeyBytes))
    try append(entry.row.rest(sharedRowBytes))
    try append(entry.note)
  }

  @inline(__always) private func append(_ bytes: UnsafeRawBufferPointer) throws {
    guard let source = bytes.baseAddress else { return }
    var copied = 0
    while copied < bytes.count {
      if filled == Self.blockBytes { try flush() }
      let count = min(bytes.count - copied, Self.blockBytes - filled)
      ByteSpan.copy(from: source + copied, to: block + filled, count: count)
      copied += count
      filled += count
    }
  }

  /// Writes the block to the file. It ends a section.
  func flush() throws {
    try environment.checkInterrupt()
    try file.append(UnsafeMutableRawBufferPointer(start: block, count: filled))
    filled = 0
  }
}

/// Reads the entries of one section.
private final class SectionCursor {
  private let file: TemporaryFile
  /// The part of the section that has not been read.
  private var unread: Range<Int>
  /// Its bytes from `start` to `end` have been read, and not decoded.
  private let block = UnsafeMutableRawPointer.allocate(byteCount: SectionCursor.readBytes, alignment: 16)
  @exclusivity(unchecked) private var start = 0
  @exclusivity(unchecked) private var end = 0
  /// Holds the current entry, which the next one overwrites except for the prefixes that they share.
  private let entry: UnsafeMutableRawPointer
  private let entryBytesMax: Int

  static var readBytes: Int { 32 << 10 }

  private static var corruption: SQLError { SQLError(.ioError, "a temporary file is corrupt") }

  init(_ section: Section, of file: TemporaryFile) {
    self.file = file
    unread = section.range
    entryBytesMax = max(section.entryBytesMax, LoadEntry.headerBytes)
    entry = UnsafeMutableRawPointer.allocate(byteCount: entryBytesMax, alignment: 16)
    LoadEntry.writeHeader(at: entry, ordinal: 0, keyBytes: 0, rowBytes: 0, noteBytes: 0, isDeletion: false)
  }

  deinit {
    block.deallocate()
    entry.deallocate()
  }

  /// The entry is valid until the next call. Throws 58030.
  func next() throws -> LoadEntry? {
    if end - start < Section.numberBytesMax { try fill() }
    guard start < end else { return nil }
    let previous = LoadEntry(start: UnsafeRawPointer(entry))
    let previousKeyBytes = previous.key.count
    var reader = ByteReader(UnsafeRawBufferPointer(start: block + start, count: end - start))
    let ordinal = try Self.readNumber(&reader, atMost: (1 << 47) - 1)
    let keyBytes = try Self.readNumber(&reader, atMost: Int(UInt16.max))
    let sharedKeyBytes = try Self.readNumber(&reader, atMost: min(keyBytes, previousKeyBytes))
    let rowBytes = try Self.readNumber(&reader, atMost: entryBytesMax)
    let sharedRowBytes = try Self.readNumber(&reader, atMost: min(rowBytes, previous.row.count))
    let flaggedNoteBytes = try Self.readNumber(&reader, atMost: 2 * entryBytesMax)
    let noteBytes = flaggedNoteBytes / 2
    guard LoadEntry.headerBytes + keyBytes + rowBytes + noteBytes <= entryBytesMax else { throw Self.corruption }
    start += reader.offset

    let key = entry + LoadEntry.headerBytes
    // The row follows the key, so its prefix has to move before a longer key overwrites it.
    if keyBytes != previousKeyBytes {
      (key + keyBytes).copyMemory(from: key + previousKeyBytes, byteCount: sharedRowBytes)
    }
    try read(keyBytes - sharedKeyBytes, into: key + sharedKeyBytes)
    try read(rowBytes - sharedRowBytes + noteBytes, into: key + keyBytes + sharedRowBytes)
    LoadEntry.writeHeader(
      at: entry, ordinal: ordinal, keyBytes: keyBytes, rowBytes: rowBytes, noteBytes: noteBytes,
      isDeletion: flaggedNoteBytes & 1 == 1)
    return LoadEntry(start: UnsafeRawPointer(entry))
  }

  @inline(__always) private static func readNumber(_ reader: inout ByteReader, atMost limit: Int) throws -> Int {
    guard let number = try? reader.readVarint(), number <= UInt64(limit) else { throw corruption }
    return Int(number)
  }

  @inline(__always) private func read(_ bytes: Int, into target: UnsafeMutableRawPointer) throws {
    var copied = 0
    while copied < bytes {
      if start == end { try fill() }
      guard start < end else { throw Self.corruption }
      let count = min(bytes - copied, end - start)
      ByteSpan.copy(from: block + start, to: target + copied, count: count)
      copied += count
      start += count
    }
  }

  /// Reads as much of the section as fits behind the bytes that have not been decoded.
  private func fill() throws {
    guard !unread.isEmpty else { return }
    let kept = end - start
    block.copyMemory(from: block + start, byteCount: kept)
    let count = min(Self.readBytes - kept, unread.count)
    try file.read(at: unread.lowerBound, into: UnsafeMutableRawBufferPointer(start: block + kept, count: count))
    unread = unread.dropFirst(count)
    start = 0
    end = kept + count
  }
}
