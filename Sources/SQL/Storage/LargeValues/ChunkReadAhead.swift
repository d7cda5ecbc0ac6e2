import FSTables

/// Lets code that handles one row at a time read the medium values of many rows with one request.
///
/// The caller announces pointers in the order in which it will need them. A read of one of those takes the following ones along. Chunks
/// never change, so a chunk that was read early is the same as one that is read later.
package final class ChunkReadAhead {
  private var expected: [(key: [UInt8], byteCount: Int)] = []
  /// The position of each key in `expected`. Never iterated.
  private var positions: [[UInt8]: Int] = [:]
  /// The results of the last request, which has at most one `ChunkGroup` of further keys. Never iterated.
  private var fetched: [[UInt8]: [UInt8]?] = [:]

  private static let keysMax = 16_384

  package init() {}

  /// Ignores a value that is worth a request of its own.
  package func expect(_ pointers: [ValuePointer], in layout: TableLayout) {
    for pointer in pointers where pointer.byteCount <= LargeValueSettings.mediumValueBytesMax {
      guard expected.count + pointer.chunkCount <= Self.keysMax else { return }
      for number in 0..<pointer.chunkCount {
        let key = layout.chunkKey(pointer, number)
        guard positions[key] == nil else { continue }
        positions[key] = expected.count
        expected.append((key, pointer.range(ofChunk: number).count))
      }
    }
  }

  /// Expects the values of a stored row that a decoder needs. An invalid row is left to its reader, which reports it.
  package func expect(valuesOf row: [UInt8], for decoder: TupleDecoder, in layout: TableLayout) {
    guard layout.hasPointers(row), let pointers = try? layout.pointers(in: row) else { return }
    expect(pointers.filter { decoder.index(ofColumn: $0.column) != nil }, in: layout)
  }

  /// Whether this chunk has been announced.
  package func expects(_ key: [UInt8]) -> Bool { positions[key] != nil }

  /// Returns what `fetch` would return for these keys, or has returned for them in the last request.
  package func chunks(_ keys: [[UInt8]], fetch: LargeValueReader.Fetch) throws -> [[UInt8]?] {
    let known: [[UInt8]?] = keys.compactMap { fetched[$0] }
    guard known.count < keys.count else { return known }
    guard let last = keys.last, let position = positions[last] else { return try fetch(keys) }
    var following = ChunkGroup()
    for chunk in expected[(position + 1)...] {
      guard !following.isFull else { break }
      following.add(chunk.key, bytes: chunk.byteCount)
    }
    let rows = try fetch(keys + following.keys)
    fetched = Dictionary(uniqueKeysWithValues: zip(following.keys, rows.dropFirst(keys.count)))
    return Array(rows.prefix(keys.count))
  }
}
