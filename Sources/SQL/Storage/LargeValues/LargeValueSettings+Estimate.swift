import FSEncoding
import FSSchema
import FSTables

extension LargeValueSettings {
  /// Returns the size of the row that `LargeValueWriter.store` would return, and those of the chunks that it would write. It writes
  /// nothing. `row` is an ordinary key-value row, and `kept` has the values that are outside of it already.
  package func storedSizes(of row: [UInt8], keeping kept: [ValuePointer], in layout: TableLayout) throws -> (
    row: Int, chunks: [Int]
  ) {
    guard row.count > wholeRowBytes || !kept.isEmpty else { return (row.count, []) }
    let encoder = ChunkEncoder()
    return try row.withUnsafeBytes { (bytes: UnsafeRawBufferPointer) throws -> (row: Int, chunks: [Int]) in
      var placement = try ValuePlacement(bytes, keeping: kept.count, in: layout)
      if movesMediumValues { placement.moveMediumValues { encoder.pack($0, mayCompress: true) } }
      placement.moveLargeValues(self)
      var pointers = kept
      var chunks: [Int] = []
      for cell in placement.cells where cell.isMoved {
        // A value that is too large to be packed would have fewer chunks, with about the same total size.
        let mayCompress = placement.storage(of: cell) != .uncompressed
        let packed = cell.packed ?? encoder.pack(placement.bytes(of: cell), mayCompress: mayCompress)
        chunks += packed.chunks.map { $0.count }
        pointers.append(
          ValuePointer(
            column: cell.column, byteCount: cell.value.count, chunkBytes: packed.chunkBytes, id: (time: 0, node: 0)))
      }
      return (pointers.isEmpty ? row.count : placement.storedRow(with: pointers).count, chunks)
    }
  }
}
