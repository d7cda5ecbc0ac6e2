import FSPrimitives
import FSSchema
import FSStore
import FSVectors

/// Copies only the wanted fields of SQL's wide rows into a block (Docs/Decisions/0185).
///
///     stored   header | 1: id | 2: 8 KB of text | 3: views | 4: 12 KB of jsonb
///     copied   header | 1: id | 3: views
///
/// It reads the id and the length of each field in the page where they lie, so it touches no byte of a value that it skips. To a
/// `CellLocator` for the same columns, the result is equivalent to the row. Only the length in its header is no longer right.
final class RowNarrower {
  /// In ascending order.
  private let ids: [Int]
  /// The parts of the current row that are copied.
  private var parts: [Range<Int>] = []

  /// Copying a smaller row is as fast as examining it.
  static var rowBytesMin: Int { 1_024 }

  init(ids: [Int]) { self.ids = ids }

  /// Adds a stored row to the block. Returns false, without an effect, if the row has to be handled whole: it is small or very
  /// large, is newer than the version, has pointers or is invalid.
  func append(key: UnsafeRawBufferPointer, _ value: LazyValue, visibleAt version: Timestamp, to block: RowBlock)
    throws(PageMissing) -> Bool
  {
    let count = value.count
    guard count >= Self.rowBytesMin, count <= DirectReader.rowBytesMax else { return false }
    let head = try value.piece(at: 0)
    guard StoredValue.version(head) <= version else { return false }
    let start = StoredValue.rowOffset(head)
    let format = start + KeyValueTable.valueOffset(flags: head[start])
    var reader = PieceReader(value: value, count: count, piece: head, offset: format + 1)
    // The format is followed by the highest column id.
    guard head[format] == StoredCell.rowFormat, try reader.readVarint() != nil,
      try findParts(from: start, &reader)
    else { return false }
    let (target, word) = block.extendArena(by: parts.reduce(0) { $0 + $1.count })
    var copied = 0
    for part in parts {
      try reader.copy(part, to: target + copied)
      copied += part.count
    }
    block.append(key: key, rowInArena: word)
    // Each row lies in other pages, so it takes about as long as a search.
    block.lookups += 1
    return true
  }

  /// Like the other `append`, for a value that lies in its leaf. It needs no list of the parts.
  func append(
    key: UnsafeRawBufferPointer, inLeaf value: UnsafeRawBufferPointer, visibleAt version: Timestamp, to block: RowBlock
  )
    -> Bool
  {
    guard StoredValue.version(value) <= version, let source = value.baseAddress, var fields = FieldCursor(value) else {
      return false
    }
    let (target, whole) = block.extendArena(by: value.count)
    let start = StoredValue.rowOffset(value)
    var copied = fields.offset - start
    ByteSpan.copy(from: source + start, to: target, count: copied)
    var next = 0
    while next < ids.count, !fields.isAtEnd {
      let field = fields.offset
      guard let id = fields.next()?.id else {
        block.shrinkArena(by: value.count)
        return false
      }
      while next < ids.count, ids[next] < id { next += 1 }
      guard next < ids.count, ids[next] == id else { continue }
      next += 1
      ByteSpan.copy(from: source + field, to: target + copied, count: fields.offset - field)
      copied += fields.offset - field
    }
    block.shrinkArena(by: value.count - copied)
    block.append(key: key, rowInArena: ByteSpan.word(offset: ByteSpan.offset(whole), length: copied))
    block.lookups += 1
    return true
  }

  /// The reader is at the first field. Returns false if the row is invalid.
  private func findParts(from start: Int, _ reader: inout PieceReader) throws(PageMissing) -> Bool {
    parts.removeAll(keepingCapacity: true)
    var current = start..<reader.offset
    var next = 0
    while next < ids.count, reader.offset < reader.count {
      let field = reader.offset
      guard let id = try reader.readVarint(), let length = try reader.readVarint(),
        length <= reader.count - reader.offset
      else { return false }
      reader.offset += length
      while next < ids.count, ids[next] < id { next += 1 }
      guard next < ids.count, ids[next] == id else { continue }
      next += 1
      if current.upperBound < field {
        parts.append(current)
        current = field..<field
      }
      current = current.lowerBound..<reader.offset
    }
    parts.append(current)
    return true
  }
}

/// Reads a value whose bytes may lie in several pages.
private struct PieceReader {
  let value: LazyValue
  let count: Int
  /// The bytes from `pieceOffset` on.
  var piece: UnsafeRawBufferPointer
  var pieceOffset = 0
  var offset: Int

  /// Returns the bytes from a position to the end of its page.
  @inline(__always) private mutating func bytes(at position: Int) throws(PageMissing) -> UnsafeRawBufferPointer {
    if position < pieceOffset || position >= pieceOffset + piece.count {
      piece = try value.piece(at: position)
      pieceOffset = position
    }
    return UnsafeRawBufferPointer(rebasing: piece[(position - pieceOffset)...])
  }

  /// Returns nil if the number is incomplete, or too large for an id or a length.
  mutating func readVarint() throws(PageMissing) -> Int? {
    var number = 0
    var shift = 0
    while offset < count, shift <= 21 {
      let byte = try bytes(at: offset)[0]
      offset += 1
      number |= Int(byte & 0x7F) &<< shift
      if byte < 0x80 { return number }
      shift += 7
    }
    return nil
  }

  mutating func copy(_ range: Range<Int>, to target: UnsafeMutableRawPointer) throws(PageMissing) {
    var copied = 0
    while copied < range.count {
      let source = UnsafeRawBufferPointer(
        rebasing: try bytes(at: range.lowerBound + copied).prefix(range.count - copied))
      UnsafeMutableRawBufferPointer(start: target + copied, count: source.count).copyMemory(from: source)
      copied += source.count
    }
  }
}
