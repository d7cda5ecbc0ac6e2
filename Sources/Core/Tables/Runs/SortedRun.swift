import FSEncoding
import FSSchema
import FSStore

/// Writes to one table, in key order, that a transaction stores as intents without locking their rows (Docs/Decisions/0102).
///
/// The entries are in one buffer, which has the same form in memory, between nodes and in the log:
///
///     kind 1 | key length 2 | row length 4 | state key | row          little-endian
///
/// A fill (`RunRequest.isFill`) is sent in a compressed form, which omits the prefixes that an entry shares with the one before it:
///
///     size of the buffer: varint | for each entry: shared key bytes: varint | rest: sized | shared row bytes: varint | rest: sized
///
/// Invariant: the keys ascend strictly and belong to one table.
package struct SortedRun: Equatable, Sendable {
  package enum Kind: UInt8, Sendable {
    /// Removes the row, if there is one.
    case delete
    /// Adds or replaces the row.
    case put
    /// Adds the row. The entry is rejected as a duplicate if the row exists.
    case insert
  }

  /// A view of one entry. It borrows the run's bytes.
  package struct Entry {
    package let kind: Kind
    package let key: UnsafeRawBufferPointer
    /// Empty for a deletion.
    package let row: UnsafeRawBufferPointer

    var byteCount: Int { SortedRun.entryHeaderBytes + key.count + row.count }

    @inline(__always) init(at offset: Int, in bytes: UnsafeRawBufferPointer) {
      guard let kind = Kind(rawValue: bytes.littleEndian(offset)) else { preconditionFailure("a run is valid") }
      self.kind = kind
      let keyStart = offset + SortedRun.entryHeaderBytes
      key = bytes.part(keyStart, Int(bytes.littleEndian(offset + 1, as: UInt16.self)))
      row = bytes.part(keyStart + key.count, Int(bytes.littleEndian(offset + 3, as: UInt32.self)))
    }
  }

  private(set) var bytes: [UInt8] = []
  package private(set) var count = 0
  /// The offset of the last entry.
  private var lastOffset = 0
  /// Whether any entry is not a deletion.
  private(set) var addsData = false
  /// Whether the session allows the run to be sent as a fill. See `RunRequest.isFill` for what it promises. Parts do not inherit this.
  package var mayBeFill = false

  package static var entryHeaderBytes: Int { 7 }

  /// Creates an empty run with space for `capacity` bytes.
  package init(capacity: Int = 0) { bytes.reserveCapacity(capacity) }

  package var byteCount: Int { bytes.count }
  package var isEmpty: Bool { count == 0 }

  /// These three require an entry.
  package var table: TableID { bytes.withBytes { StateKey.table(of: Entry(at: 0, in: $0).key) } }
  package var firstKey: [UInt8] { bytes.withBytes { Array(Entry(at: 0, in: $0).key) } }
  package var lastKey: [UInt8] { bytes.withBytes { Array(Entry(at: lastOffset, in: $0).key) } }

  /// The smallest range that contains all keys. Requires an entry.
  package var range: KeyRange { KeyRange(lower: firstKey, upper: lastKey + [0]) }

  /// Adds an entry, whose state key must follow the previous one in the same table.
  package mutating func append(_ kind: Kind, key: UnsafeRawBufferPointer, row: UnsafeRawBufferPointer) {
    precondition(Self.isValid(kind, key: key, rowBytes: row.count), "an entry of a run is within the limits of a row")
    if count > 0 {
      let isInOrder = bytes.withBytes { Self.follows(key, Entry(at: lastOffset, in: $0).key) }
      precondition(isInOrder, "the keys of a run ascend within one table")
    }
    lastOffset = bytes.count
    bytes.appendFields(bytesMax: Self.entryHeaderBytes + key.count + row.count) { fields in
      fields.write(kind.rawValue)
      fields.write(UInt16(key.count))
      fields.write(UInt32(row.count))
      fields.writeBytes(key)
      fields.writeBytes(row)
    }
    count += 1
    if kind != .delete { addsData = true }
  }

  @inline(__always) private static func isValid(_ kind: Kind, key: UnsafeRawBufferPointer, rowBytes: Int) -> Bool {
    key.count > StateKey.rowPrefixBytes && key.count <= StateKey.bytesMax && key[0] == StateKey.rowKind
      && rowBytes <= (kind == .delete ? 0 : TableLimits.rowBytesMax)
  }

  @inline(__always) private static func follows(_ key: UnsafeRawBufferPointer, _ previous: UnsafeRawBufferPointer)
    -> Bool
  {
    StateKey.table(of: key) == StateKey.table(of: previous) && compareBytes(previous, key) < 0
  }

  // MARK: Reading and dividing

  /// Visits the entries in order until `visit` returns false. Returns the number of entries for which it returned true.
  @discardableResult package func countWhile(_ visit: (Entry) -> Bool) -> Int {
    bytes.withBytes { bytes in
      var offset = 0
      for position in 0..<count {
        let entry = Entry(at: offset, in: bytes)
        guard visit(entry) else { return position }
        offset += entry.byteCount
      }
      return count
    }
  }

  /// Copies consecutive entries: at least one, and otherwise as many as the limits allow.
  ///
  /// - Parameters:
  ///   - start: The offset of the first entry, which is the sum of the `byteCount`s of the parts before it.
  ///   - end: If set, further entries have lower keys.
  package func part(from start: Int, countMax: Int, bytesMax: Int = .max, before end: [UInt8]? = nil) -> SortedRun {
    withBytes(bytes, end ?? []) { (bytes, bound) -> SortedRun in
      var part = SortedRun()
      var size = 0
      repeat {
        let entry = Entry(at: start + size, in: bytes)
        let fits = size + entry.byteCount <= bytesMax && (bound.isEmpty || compareBytes(entry.key, bound) < 0)
        guard part.count == 0 || fits else { break }
        part.lastOffset = size
        part.count += 1
        if entry.kind != .delete { part.addsData = true }
        size += entry.byteCount
      } while part.count < countMax && start + size < bytes.count
      part.bytes = Array(bytes.part(start, size))
      return part
    }
  }

  /// Returns the key of the entry at an offset. See `part`.
  package func key(at offset: Int) -> [UInt8] { bytes.withBytes { Array(Entry(at: offset, in: $0).key) } }

  /// Returns the entries after the first `skipped`. There must be at least one.
  package func dropFirst(_ skipped: Int) -> SortedRun {
    guard skipped > 0 else { return self }
    let start = bytes.withBytes { bytes in
      (0..<skipped).reduce(0) { offset, _ in offset + Entry(at: offset, in: bytes).byteCount }
    }
    return part(from: start, countMax: .max)
  }

  // MARK: Encoding

  func encode(into writer: inout ByteWriter) { writer.writeSized(bytes) }

  /// The longest prefixes that the compressed form omits. An entry takes at least four bytes in it, so its size bounds that of the run.
  private static var sharedKeyBytesMax: Int { 96 }
  private static var sharedRowBytesMax: Int { 16 }
  private static var expansionMax: Int { (entryHeaderBytes + sharedKeyBytesMax + sharedRowBytesMax) / 4 + 1 }

  /// Writes the compressed form. All entries must be puts.
  func encodeCompressed(into writer: inout ByteWriter) {
    writer.writeVarint(UInt64(byteCount))
    writer.writeFields(bytesMax: byteCount + count * 4 * FieldWriter.varintBytesMax) { fields in
      var key = UnsafeRawBufferPointer(start: nil, count: 0)
      var row = key
      countWhile { entry in
        precondition(entry.kind == .put, "a fill has only puts")
        Self.write(entry.key, after: key, to: &fields)
        Self.write(entry.row, after: row, to: &fields)
        key = entry.key.part(0, min(entry.key.count, Self.sharedKeyBytesMax))
        row = entry.row.part(0, min(entry.row.count, Self.sharedRowBytesMax))
        return true
      }
    }
  }

  @inline(__always) private static func write(
    _ field: UnsafeRawBufferPointer, after previous: UnsafeRawBufferPointer, to fields: inout FieldWriter
  ) {
    let shared = field.sharedPrefixBytes(with: previous)
    fields.writeVarint(UInt64(shared))
    fields.writeVarint(UInt64(field.count - shared))
    fields.writeBytes(field.rest(shared))
  }

  /// Decodes a run that fits into one command. Throws unless it has an entry and the invariant holds.
  init(from reader: inout ByteReader) throws(DecodeError) {
    try self.init(validating: try reader.readSized(limit: TableLimits.commandBytesMax))
  }

  /// The same for the compressed form.
  init(compressedIn reader: inout ByteReader) throws(DecodeError) {
    let byteCount = try reader.readCount(1...TableLimits.commandBytesMax)
    guard byteCount <= Self.expansionMax * reader.remaining else { throw .truncated }
    let buffer = UnsafeMutableRawPointer.allocate(byteCount: byteCount, alignment: 8)
    defer { buffer.deallocate() }
    let whole = UnsafeRawBufferPointer(start: buffer, count: byteCount)
    var fields = FieldWriter(buffer, capacity: byteCount)
    var key = whole.part(0, 0)
    var row = key
    while fields.remaining > 0 {
      let sharedKey = key.part(0, try reader.readCount(0...key.count))
      let restOfKey = try reader.readSized(limit: StateKey.bytesMax - sharedKey.count)
      let sharedRow = row.part(0, try reader.readCount(0...row.count))
      let restOfRow = try reader.readSized(limit: TableLimits.rowBytesMax - sharedRow.count)
      let keyBytes = sharedKey.count + restOfKey.count
      let rowBytes = sharedRow.count + restOfRow.count
      guard Self.entryHeaderBytes + keyBytes + rowBytes <= fields.remaining else {
        throw .invalid("a run that is larger than its stated size")
      }
      fields.write(Kind.put.rawValue)
      fields.write(UInt16(keyBytes))
      fields.write(UInt32(rowBytes))
      key = whole.part(fields.count, min(keyBytes, Self.sharedKeyBytesMax))
      row = whole.part(fields.count + keyBytes, min(rowBytes, Self.sharedRowBytesMax))
      fields.writeBytes(sharedKey)
      fields.writeBytes(restOfKey)
      fields.writeBytes(sharedRow)
      fields.writeBytes(restOfRow)
    }
    try self.init(validating: whole)
  }

  private init(validating source: UnsafeRawBufferPointer) throws(DecodeError) {
    var entries = ByteReader(source)
    var previous: UnsafeRawBufferPointer?
    repeat {
      lastOffset = entries.offset
      guard let kind = Kind(rawValue: try entries.read()) else { throw .invalid("an unknown kind of entry in a run") }
      let keyBytes = Int(try entries.read(UInt16.self))
      let rowBytes = Int(try entries.read(UInt32.self))
      let key = try entries.readBytes(keyBytes)
      _ = try entries.readBytes(rowBytes)
      guard Self.isValid(kind, key: key, rowBytes: rowBytes) else { throw .invalid("an invalid entry in a run") }
      if let previous, !Self.follows(key, previous) { throw .invalid("a run that is out of order") }
      previous = key
      count += 1
      if kind != .delete { addsData = true }
    } while !entries.isAtEnd
    guard count <= TransactionLimits.writtenRowsMax else { throw .invalid("a run with too many entries") }
    bytes = Array(source)
  }
}
