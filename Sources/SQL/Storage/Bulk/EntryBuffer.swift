import FSEncoding
import FSSQLTypes
import FSTables
import FSVectors

/// A key and its stored row that a load is going to write. It is a view of memory that belongs to a buffer or a cursor.
///
///     ordinal (6 bytes) and key length (2) | row length (4) | note length (4) | key | row | note
///
/// The highest bit of the note's length marks the deletion of the key.
struct LoadEntry {
  let start: UnsafeRawPointer

  static var headerBytes: Int { 16 }
  private static var deletionFlag: UInt32 { 1 << 31 }

  static func writeHeader(
    at start: UnsafeMutableRawPointer, ordinal: Int, keyBytes: Int, rowBytes: Int, noteBytes: Int, isDeletion: Bool
  ) {
    precondition(ordinal >> 47 == 0 && keyBytes <= UInt16.max, "the numbers fit into the header")
    start.storeBytes(of: ordinal << 16 | keyBytes, as: Int.self)
    start.storeBytes(of: UInt32(rowBytes), toByteOffset: 8, as: UInt32.self)
    start.storeBytes(of: UInt32(noteBytes) | (isDeletion ? deletionFlag : 0), toByteOffset: 12, as: UInt32.self)
  }

  /// The place of the entry's row in the input, such as its line number.
  var ordinal: Int { start.loadUnaligned(as: Int.self) >> 16 }
  private var keyBytes: Int { start.loadUnaligned(as: Int.self) & 0xFFFF }
  private var rowBytes: Int { Int(start.loadUnaligned(fromByteOffset: 8, as: UInt32.self)) }
  private var noteBytes: Int { Int(start.loadUnaligned(fromByteOffset: 12, as: UInt32.self) & ~Self.deletionFlag) }
  var isDeletion: Bool { start.loadUnaligned(fromByteOffset: 12, as: UInt32.self) & Self.deletionFlag != 0 }
  var byteCount: Int { Self.headerBytes &+ keyBytes &+ rowBytes &+ noteBytes }

  var key: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: start + Self.headerBytes, count: keyBytes) }

  var row: UnsafeRawBufferPointer {
    UnsafeRawBufferPointer(start: start + Self.headerBytes + keyBytes, count: rowBytes)
  }

  /// Bytes that are not stored. They describe the entry if it turns out to be a duplicate.
  var note: UnsafeRawBufferPointer {
    UnsafeRawBufferPointer(start: start + Self.headerBytes + keyBytes + rowBytes, count: noteBytes)
  }

  /// Returns the eight bytes of the key at `offset` as a number with the same order. Bytes after its end count as zero.
  @inline(__always) func keyWord(at offset: Int) -> UInt64 {
    let key = key
    if offset &+ 8 <= key.count { return UInt64(bigEndian: key.loadUnaligned(fromByteOffset: offset, as: UInt64.self)) }
    guard offset < key.count else { return 0 }
    // The header precedes the key, so the eight bytes that end with the key can always be read.
    let last = start.loadUnaligned(fromByteOffset: Self.headerBytes &+ key.count &- 8, as: UInt64.self)
    return UInt64(bigEndian: last) &<< UInt64(truncatingIfNeeded: 8 &* (offset &+ 8 &- key.count))
  }
}

/// The entries of one stored table that a load holds in memory.
///
/// Entries are packed into large blocks and never move. Sorting copies their keys into a column, and reorders a list of their
/// addresses.
package final class EntryBuffer {
  package private(set) var count = 0
  /// The memory of the entries, including what sorting them takes.
  package private(set) var byteCount = 0
  /// Whether no key is less than the one before it.
  private(set) var isSorted = true

  private let memory: MemoryReservation
  private var blocks: [UnsafeMutableRawBufferPointer] = []
  /// The unused end of the last block.
  private var free = UnsafeMutableRawBufferPointer(start: nil, count: 0)
  private var slots = UnsafeMutableBufferPointer<LoadEntry>.allocate(capacity: 0)
  /// The total length of the keys, without the prefix of their table.
  private var sortedBytes = 0

  private static var blockBytesMin: Int { 4 << 10 }
  private static var blockBytesMax: Int { 512 << 10 }
  private static var slotBytes: Int { MemoryLayout<LoadEntry>.stride }
  /// What a sort takes for each entry, apart from its key: a word of the column, and the two lists of `ColumnSorter`.
  private static var sortBytesPerEntry: Int { 48 }
  /// `removeAll` keeps a list of up to this many slots.
  private static var retainedSlotsMax: Int { 8 << 10 }

  init(_ account: MemoryAccount) { memory = MemoryReservation(account) }

  deinit {
    for block in blocks { block.deallocate() }
    slots.deallocate()
  }

  subscript(position: Int) -> LoadEntry {
    precondition(position >= 0 && position < count, "the buffer has the entry")
    return slots[position]
  }

  /// Returns space in which the key, the row and the note of the next entry can be written, one after the other. They become an
  /// entry with `commit`. Throws 53200.
  @inline(__always) func prepare(bytesMax: Int) throws -> UnsafeMutableRawPointer {
    if LoadEntry.headerBytes + bytesMax > free.count { try addBlock(for: LoadEntry.headerBytes + bytesMax) }
    if count == slots.count { try growSlots() }
    return freeStart + LoadEntry.headerBytes
  }

  private var freeStart: UnsafeMutableRawPointer {
    guard let start = free.baseAddress else { preconditionFailure("space is prepared before it is used") }
    return start
  }

  @discardableResult func commit(
    ordinal: Int, keyBytes: Int, rowBytes: Int, noteBytes: Int = 0, isDeletion: Bool = false
  ) -> LoadEntry {
    let start = freeStart
    let bytes = LoadEntry.headerBytes + keyBytes + rowBytes + noteBytes
    precondition(bytes <= free.count && count < slots.count, "the entry fits into the prepared space")
    LoadEntry.writeHeader(
      at: start, ordinal: ordinal, keyBytes: keyBytes, rowBytes: rowBytes, noteBytes: noteBytes, isDeletion: isDeletion)
    let entry = LoadEntry(start: UnsafeRawPointer(start))
    if isSorted, count > 0, entry.key.order(slots[count - 1].key) < 0 { isSorted = false }
    slots.initializeElement(at: count, to: entry)
    free = UnsafeMutableRawBufferPointer(start: start + bytes, count: free.count - bytes)
    count += 1
    sortedBytes += keyBytes - StateKey.rowPrefixBytes
    byteCount += bytes + keyBytes + Self.slotBytes + Self.sortBytesPerEntry
    return entry
  }

  /// Throws 53200.
  package func append(ordinal: Int, key: [UInt8], row: [UInt8], note: [UInt8]) throws {
    let bytes = key.count + row.count + note.count
    var fields = FieldWriter(try prepare(bytesMax: bytes), capacity: bytes)
    key.withBytes { fields.writeBytes($0) }
    row.withBytes { fields.writeBytes($0) }
    note.withBytes { fields.writeBytes($0) }
    commit(ordinal: ordinal, keyBytes: key.count, rowBytes: row.count, noteBytes: note.count)
  }

  /// Adds the deletion of a key. Throws 53200.
  package func appendDeletion(ordinal: Int, key: [UInt8]) throws {
    var fields = FieldWriter(try prepare(bytesMax: key.count), capacity: key.count)
    key.withBytes { fields.writeBytes($0) }
    commit(ordinal: ordinal, keyBytes: key.count, rowBytes: 0, isDeletion: true)
  }

  @inline(never) private func addBlock(for bytes: Int) throws {
    let size = max(bytes, min(max(2 * (blocks.last?.count ?? 0), Self.blockBytesMin), Self.blockBytesMax))
    try memory.add(size)
    free = UnsafeMutableRawBufferPointer.allocate(byteCount: size, alignment: 16)
    blocks.append(free)
  }

  @inline(never) private func growSlots() throws {
    let capacity = max(64, slots.count * 3 / 2)
    try memory.add((capacity - slots.count) * Self.slotBytes)
    let larger = UnsafeMutableBufferPointer<LoadEntry>.allocate(capacity: capacity)
    for position in 0..<count { larger.initializeElement(at: position, to: slots[position]) }
    slots.deallocate()
    slots = larger
  }

  /// Sorts the entries by key. Those with equal keys keep their order. Throws 53200, or the error of an interruption.
  func sort(_ environment: any StorageEnvironment) throws {
    guard !isSorted else { return }
    let held = memory.bytes
    try memory.add(sortedBytes + count * Self.sortBytesPerEntry)
    defer { memory.shrink(to: held) }
    let keys = ColumnVector()
    let order = Selection()
    defer { withExtendedLifetime(keys) {} }
    keys.begin(.bytes)
    keys.reserve(count)
    keys.reserveBytes(sortedBytes)
    for entry in slots[..<count] { keys.append(bytes: entry.key.rest(StateKey.rowPrefixBytes)) }
    let key = FSVectors.SortKey(keys.view, isDescending: false, nullsFirst: false)
    try ColumnSorter().sort(by: [key], count: count, into: order, findsTies: false) { _ in
      try environment.checkInterrupt()
    }
    let sorted = UnsafeMutableBufferPointer<LoadEntry>.allocate(capacity: slots.count)
    for position in 0..<count { sorted.initializeElement(at: position, to: slots[order[position]]) }
    slots.deallocate()
    slots = sorted
    isSorted = true
  }

  /// Keeps one block and a short list, so that a load of sorted rows reuses memory that is in the processor's cache.
  func removeAll() {
    let kept = blocks.popLast()
    for block in blocks { block.deallocate() }
    blocks = kept.map { [$0] } ?? []
    free = kept ?? free
    if slots.count > Self.retainedSlotsMax {
      slots.deallocate()
      slots = .allocate(capacity: 0)
    }
    count = 0
    byteCount = 0
    sortedBytes = 0
    isSorted = true
    memory.shrink(to: free.count + slots.count * Self.slotBytes)
  }
}
