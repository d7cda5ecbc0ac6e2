import FSEncoding
import FSSQLTypes
import FSTables
import FSVectors

/// The sorted sections that a load has moved from one `EntryBuffer` to a temporary file. Merging them completes an external sort.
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
  private var sections: [Range<Int>] = []
  /// The memory that a merge needs, in bytes.
  private(set) var mergeBytes = 0

  private static var writeBytes: Int { 128 << 10 }

  /// Throws 53100, 53000 or 58030.
  init(_ environment: any StorageEnvironment) throws {
    file = try TemporaryFile(environment)
    self.environment = environment
  }

  /// Writes the entries of a sorted buffer as a section. After an error, the earlier sections can still be merged.
  func append(_ buffer: EntryBuffer) throws {
    let block = UnsafeMutableRawPointer.allocate(byteCount: Self.writeBytes, alignment: 16)
    defer { block.deallocate() }
    let start = file.size
    var filled = 0
    var entryBytesMax = 0
    for position in 0..<buffer.count {
      let entry = buffer[position]
      let bytes = entry.byteCount
      entryBytesMax = max(entryBytesMax, bytes)
      var copied = 0
      while copied < bytes {
        let count = min(bytes - copied, Self.writeBytes - filled)
        ByteSpan.copy(from: entry.start + copied, to: block + filled, count: count)
        copied += count
        filled += count
        guard filled == Self.writeBytes else { continue }
        try environment.checkInterrupt()
        try file.append(UnsafeMutableRawBufferPointer(start: block, count: filled))
        filled = 0
      }
    }
    try file.append(UnsafeMutableRawBufferPointer(start: block, count: filled))
    sections.append(start..<file.size)
    mergeBytes += max(entryBytesMax, SectionCursor.readBytes)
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

/// Reads the entries of one section.
private final class SectionCursor {
  private let file: TemporaryFile
  /// The part of the section that has not been read.
  private var unread: Range<Int>
  private var memory = UnsafeMutableRawPointer.allocate(byteCount: SectionCursor.readBytes, alignment: 16)
  private var capacity = SectionCursor.readBytes
  private var start = 0
  private var end = 0

  static var readBytes: Int { 32 << 10 }

  init(_ section: Range<Int>, of file: TemporaryFile) {
    self.file = file
    unread = section
  }

  deinit { memory.deallocate() }

  /// The entry is valid until the next call. Throws 58030.
  func next() throws -> LoadEntry? {
    guard start < end || !unread.isEmpty else { return nil }
    if end - start < LoadEntry.headerBytes { try fill(to: LoadEntry.headerBytes) }
    let bytes = LoadEntry(start: UnsafeRawPointer(memory + start)).byteCount
    if end - start < bytes { try fill(to: bytes) }
    start += bytes
    return LoadEntry(start: UnsafeRawPointer(memory + (start - bytes)))
  }

  private func fill(to bytes: Int) throws {
    let kept = end - start
    guard bytes <= kept + unread.count else { throw SQLError(.ioError, "a temporary file is corrupt") }
    let target = bytes > capacity ? UnsafeMutableRawPointer.allocate(byteCount: bytes, alignment: 16) : memory
    target.copyMemory(from: memory + start, byteCount: kept)
    if bytes > capacity {
      memory.deallocate()
      memory = target
      capacity = bytes
    }
    let count = min(capacity - kept, unread.count)
    try file.read(at: unread.lowerBound, into: UnsafeMutableRawBufferPointer(start: memory + kept, count: count))
    unread = unread.dropFirst(count)
    start = 0
    end = kept + count
  }
}
