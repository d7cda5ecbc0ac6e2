import FSEncoding
import FSSQLCatalog
import FSSQLTypes
import FSSchema
import FSTables

/// Decides which values leave a new row (Docs/Decisions/0350). It is valid for as long as the row's bytes are.
struct ValuePlacement {
  /// A value in an ordinary row.
  struct Cell {
    let column: UInt16
    /// Where its column id starts, and where its bytes are.
    let start: Int
    let value: Range<Int>
    fileprivate(set) var isMoved = false
    /// Set if the decision has already needed the chunks.
    fileprivate(set) var packed: PackedValue?
  }

  /// How a column treats its values at cluster version 4.
  enum Storage {
    /// They leave only a row that exceeds `LargeValueSettings.inlineRowBytes`.
    case inRow
    case compressed
    case uncompressed
  }

  /// The value of the key-value row.
  let row: UnsafeRawBufferPointer
  private(set) var cells: [Cell] = []
  private let layout: TableLayout
  /// The size of the stored row, and the number of its pointers, given the decisions so far.
  private var rowBytes: Int
  private var pointerCount = 0

  /// A smaller value is not worth a chunk unless its row would need overflow pages.
  private static let compressedValueBytesMin = 512

  /// `stored` is an ordinary key-value row, to which `kept` pointers will be added.
  init(_ stored: UnsafeRawBufferPointer, keeping kept: Int, in layout: TableLayout) throws {
    row = KeyValueTable.value(in: stored)
    self.layout = layout
    // The row's own header can grow by two bytes.
    rowBytes = stored.count + (kept == 0 ? 0 : 2 + PointerRow.prefixBytes(pointers: kept))
    pointerCount = kept
    var reader = ByteReader(row)
    _ = try reader.read(UInt8.self)
    _ = try reader.readVarint()
    while !reader.isAtEnd {
      let start = reader.offset
      let column = UInt16(try reader.readVarint())
      let count = try reader.readSized(limit: row.count).count
      cells.append(Cell(column: column, start: start, value: reader.offset - count..<reader.offset))
    }
  }

  func bytes(of cell: Cell) -> UnsafeRawBufferPointer { row.part(cell.value.lowerBound, cell.value.count) }

  /// Embeddings stay by default: they do not compress, and the shards rank them where they lie. So do the columns of ordered keys,
  /// which are short, and which updates and deletions need.
  func storage(of cell: Cell) -> Storage {
    let table = layout.table
    guard let position = layout.decoder.index(ofColumn: cell.column) else { return .inRow }
    let isKey = table.allIndexes.contains { $0.method == .btree && $0.columns.contains { $0.id == cell.column } }
    guard !isKey else { return .inRow }
    let column = table.columns[position]
    switch column.hints?[.storage] {
    case "p", "m": return .inRow
    case "e": return .uncompressed
    case "x": return .compressed
    default: return column.type.isEmbedding ? .inRow : .compressed
    }
  }

  /// Whether `moveMediumValues` has any value to choose.
  var hasMovableValue: Bool {
    cells.contains { $0.value.count >= SQLLimits.smallValueBytes && storage(of: $0) != .inRow }
  }

  /// Moves the largest values until the row fits in a leaf. Then it moves those that compression shrinks by a quarter, until the row
  /// has `LargeValueSettings.compressedRowBytes`, not counting the values that have to stay.
  mutating func moveMediumValues(pack: (UnsafeRawBufferPointer) -> PackedValue) {
    var movable: [(index: Int, storage: Storage)] = []
    var stayingBytes = 0
    for index in largestFirst where cells[index].value.count >= SQLLimits.smallValueBytes {
      let storage = storage(of: cells[index])
      if storage == .inRow { stayingBytes += cells[index].value.count } else { movable.append((index, storage)) }
    }
    // If the row needs overflow pages anyway, the other values are treated as if they were alone.
    let leafBytes = LargeValueSettings.leafBytes + (stayingBytes > LargeValueSettings.leafBytes ? stayingBytes : 0)
    for (index, storage) in movable {
      if rowBytes <= leafBytes {
        let valueBytes = cells[index].value.count
        guard rowBytes - stayingBytes > LargeValueSettings.compressedRowBytes,
          valueBytes >= Self.compressedValueBytesMin
        else { return }
        if storage == .compressed {
          let packed = pack(bytes(of: cells[index]))
          guard packed.storedBytes <= valueBytes - valueBytes / 4 else { continue }
          cells[index].packed = packed
        }
      }
      move(index)
    }
  }

  /// Moves the largest values of any column until the rest of the row is within `LargeValueSettings.inlineRowBytes`.
  mutating func moveLargeValues(_ settings: LargeValueSettings) {
    guard rowBytes > min(settings.inlineRowBytes, TableLimits.rowBytesMax) else { return }
    for index in largestFirst where !cells[index].isMoved {
      guard settings.moves(valueBytes: cells[index].value.count, rowBytes: rowBytes) else { return }
      move(index)
    }
  }

  private var largestFirst: [Int] { cells.indices.sorted { cells[$0].value.count > cells[$1].value.count } }

  private mutating func move(_ index: Int) {
    cells[index].isMoved = true
    rowBytes += pointerCount == 0 ? PointerRow.prefixBytes(pointers: 1) : ValuePointer.cellBytes
    rowBytes -= cells[index].value.count
    pointerCount += 1
  }

  /// Returns the key-value row that has these pointers, and the values that have not been moved.
  func storedRow(with pointers: [ValuePointer]) -> [UInt8] {
    var result: [UInt8] = []
    PointerRow.appendPrefix(pointers, to: &result)
    result.appendBytes(row.part(0, cells.first?.start ?? row.count))
    for cell in cells where !cell.isMoved {
      result.appendBytes(row.part(cell.start, cell.value.upperBound - cell.start))
    }
    return KeyValueTable.row(result)
  }
}

extension LargeValueSettings {
  /// Whether an ordinary key-value row may be stored without `LargeValueWriter`. It then forgoes only the compression of a row that
  /// fits in a leaf.
  package func allowsStoringWhole(_ row: [UInt8], in layout: TableLayout) throws -> Bool {
    guard row.count <= inlineRowBytes else { return false }
    guard row.count > Self.leafBytes, layout.allowsPointers, applied(to: layout.table).movesMediumValues else {
      return true
    }
    return try row.withUnsafeBytes { try !ValuePlacement($0, keeping: 0, in: layout).hasMovableValue }
  }
}
