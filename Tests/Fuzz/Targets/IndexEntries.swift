import FSEncoding
import FSPrimitives
import FSSchema

@testable import FSTables

extension FuzzTarget {
  /// A scan program, and then the keys and the values of index entries, each with its length.
  static let indexEntry = FuzzTarget("index-entry", memory: MemoryBound(base: 1 << 20, perInputByte: 1 << 11)) {
    let components: [ComponentPlace.Component] = [
      ComponentPlace.Component(.string, isDescending: true), ComponentPlace.Component(.decimal),
      ComponentPlace.Component(.double),
    ]
    let places: [ComponentPlace] = [
      ComponentPlace(ComponentPlace.Component(.integer), after: [], isInRowKey: true),
      ComponentPlace(components[0], after: [], isInRowKey: false),
      ComponentPlace(components[2], after: [components[0], components[1]], isInRowKey: false),
    ]
    var columns: [ScanProgram.Column] = []
    for (number, encoding) in [ScanProgram.Encoding.integer, .bytes, .float].enumerated() {
      let missing = ScanProgram.Value(encoding, cell: nil)
      columns.append(ScanProgram.Column(id: UInt16(number + 1), missing: missing, keyPlace: places[number]))
    }
    // The components are 'a', -1.5 and 0. The first entry is unique, and the second stores -0.
    let indexed: [UInt8] = [
      0x7F, 0x9E, 0xFE, 0xFE, 0x80, 0x05, 0x7E, 0xFE, 0xCE, 0xCA, 0xFE, 0x80, 0x80, 0, 0xFF, 0, 0xFF, 0, 0xFF, 0, 0xFF,
      0,
      0xFF, 0, 0xFF, 0, 0xFF,
    ]
    let parts: [[UInt8]] = [
      indexed + [0, 1], [4, 0x81, 7, 0, 1], indexed + [0x81, 8, 0, 1], [0, 4, 1, 3, 3, 8, 0x80, 0, 0, 0, 0, 0, 0, 0],
    ]
    var writer = ByteWriter()
    ScanProgram(.compactEntries, columns: columns).encode(into: &writer)
    for part in parts { writer.writeSized(part) }
    return [writer.bytes]
  } run: { input in
    input.bytes.withBytes { bytes in
      var reader = ByteReader(bytes)
      guard let program = try? ScanProgram(from: &reader), program.source == .compactEntries else { return }
      let table = Table(KeyValueTable.description(name: "t", group: "g"))
      guard let cells = CellLocator(program.source, columns: program.columns, in: table) else { return }
      let block = RowBlock(keepsKeys: true)
      while let key = try? reader.readSized(limit: bytes.count), let value = try? reader.readSized(limit: bytes.count) {
        withBytes(StateKey.rowPrefix(table.id) + Array(key), KeyValueTable.row(Array(value))) {
          block.append(key: $0, row: $1)
        }
      }
      let runner = ScanRunner(program, cells: cells, limit: 10, seed: 0)
      _ = runner.add(block, from: 0)
      require(cells.locate(runner.takeResult(), in: block), "the rows of a result can be located")
    }
  }
}
