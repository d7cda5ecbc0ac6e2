import FSEncoding
import FSPrimitives
import FSSchema
import Testing

@testable import FSTables

/// The instructions with which a shard drops the rows that a sort with a limit cannot return.
@Suite struct ShardTopRowsTests {
  /// Returns the values that remain of those that are not 13, in the order of their rows.
  private func kept(_ count: Int, _ opcode: ScanProgram.Opcode, of values: [Int8?]) throws -> [Int8?] {
    var filter = ScanProgram(.rows, columns: [.init(id: 1, missing: .init(.integer, cell: nil))])
    filter.constants = [.init(.integer, cell: [13])]
    filter.instructions = [.init(.notEqual, 0, 1), .init(.isNull, 0, 0), .init(.or, 2, 3), .init(.require, 4, 4)]
    let program = try #require(filter.keeping(count, opcode, of: 0))
    let table = Table(KeyValueTable.description(name: "t", group: "g"))
    let cells = try #require(CellLocator(program.source, columns: program.columns, in: table))
    let block = RowBlock(keepsKeys: true)
    let key = StateKey.rowPrefix(table.id) + table.key([.bytes([7])])
    for value in values {
      let row: [UInt8] = value.map { [1, 1, 1, 1, UInt8(bitPattern: $0)] } ?? [1, 0]
      withBytes(key, KeyValueTable.row(row)) { block.append(key: $0, row: $1) }
    }
    let runner = ScanRunner(program, cells: cells, limit: ScanResult.countMax, seed: 0)
    #expect(runner.add(block, from: 0) == values.count)
    let result = runner.takeResult()
    #expect(!result.hasInvalidRow)
    var found: [Int8?] = []
    var bytes = result.rows[...]
    while let length = bytes.popFirst() { found.append(length == 0 ? nil : Int8(bitPattern: bytes.removeFirst())) }
    return found
  }

  @Test func theFirstRowsRemainWithTheirTiesAndAllNulls() throws {
    let values: [Int8?] = [5, nil, -3, 9, 5, 7, 1, nil, 9]
    #expect(try kept(3, .keepLeast, of: values) == [5, nil, -3, 5, 1, nil])
    #expect(try kept(1, .keepGreatest, of: values) == [nil, 9, nil, 9])
    #expect(try kept(8, .keepLeast, of: values) == values)
  }

  /// The query is (1, 0). The last value has another dimension, so the session has to report it.
  @Test func theNearestRowsRemainWithThoseThatHaveNoDistance() throws {
    func cell(_ elements: [Float]) -> [UInt8] { [1] + elements.withUnsafeBytes { Array($0) } }
    let plain = ScanProgram(.rows, columns: [.init(id: 1, missing: .init(.opaque, cell: nil))])
    let program = try #require(plain.keeping(1, .keepLeast, of: 0, by: .cosine, from: cell([1, 0])))
    let table = Table(KeyValueTable.description(name: "t", group: "g"))
    let cells = try #require(CellLocator(program.source, columns: program.columns, in: table))
    let key = StateKey.rowPrefix(table.id) + table.key([.bytes([7])])
    func selected(_ values: [[Float]]) throws -> [Int] {
      let block = RowBlock(keepsKeys: true)
      for value in values.map(cell) {
        withBytes(key, KeyValueTable.row([1, 1, 1, UInt8(value.count)] + value)) { block.append(key: $0, row: $1) }
      }
      try #require(cells.locate(0..<values.count, in: block))
      let runner = ScanRunner(program, cells: cells, limit: ScanResult.countMax, seed: 0)
      return withExtendedLifetime((block, runner)) {
        let rows = runner.selectRows()
        return (0..<rows.count).map { rows[$0] }
      }
    }
    #expect(try selected([[0, 0], [-1, 0], [2, 0], [1, 1], [5, 0]]) == [2, 4])
    #expect(try selected([[0, 1], [3, 0], [1, 0], [9]]) == [1, 2, 3])
  }

  @Test func aRowThatFailsTheFilterDisplacesNoOther() throws {
    let values: [Int8?] = [13, 2, 13, 4, 3]
    #expect(try kept(2, .keepGreatest, of: values) == [4, 3])
  }
}
