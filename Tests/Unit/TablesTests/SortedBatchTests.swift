import FSEncoding
import FSPrimitives
import Testing

@testable import FSSchema
@testable import FSTables

/// The model of an ascending batch is the same batch with a check after it, which is staged row by row.
@Suite struct SortedBatchTests {
  private static let table = Table(
    TableDescription(
      id: TableID(100), name: "t",
      columns: [Column(id: 1, name: "k", type: .int64), Column(id: 2, name: "v", type: .text)],
      primaryKey: [1]))

  private func body(_ keys: [Int], value: String) throws -> [UInt8] {
    let packer = RowPacker(Self.table)
    for key in keys {
      try bytes("\(key)").withUnsafeBytes { key in
        try bytes(#"{"v":"\#(value)"}"#).withUnsafeBytes { try packer.append(key: key, row: $0) }
      }
    }
    return packer.body(0..<packer.byteCount)
  }

  private func packed(_ body: [UInt8]) throws -> TypedWrite {
    TypedWrite(packed: try body.withUnsafeBytes { try PackedRows($0) })
  }

  private func apply(_ write: TypedWrite, to shard: inout Shard) throws -> CommandResult {
    var writer = CommandWriter()
    try writer.write(write, catalog: shard.machine.catalog)
    return shard.apply(writer.bytes)
  }

  @Test(arguments: [false, true]) func itLeavesTheSameEntriesAsAnyOtherBatch(isCapturing: Bool) throws {
    var shards = (0..<2).map { _ in Shard(of: Self.table, coolPercent: 30) }
    for index in shards.indices {
      _ = try shards[index].apply { $0.capture(CaptureCommand(isCapturing: isCapturing, catalogVersion: Timestamp(1))) }
      _ = shards[index].advance(1, retention: 60_000)
    }
    let batches: [(keys: [Int], valueBytes: Int, isSorted: Bool)] = [
      (Array(stride(from: 0, to: 600, by: 2)), 100, true), (Array(stride(from: 1, to: 300, by: 2)), 200, true),
      (Array(1_000..<1_010), 30_000, true), (Array(990...1_000), 5, false), (Array(700..<710) + [709], 5, false),
    ]
    for (keys, valueBytes, isSorted) in batches {
      let write = try packed(body(keys, value: String(repeating: "x", count: valueBytes)))
      let check = TypedWrite.Change(.check, write.first.table, key: write.first.key)
      guard case .batch(let expected) = try apply(TypedWrite(batch: write.changes + [check]), to: &shards[1]) else {
        Issue.record("the model's batch has failed")
        return
      }
      let result = try apply(write, to: &shards[0])
      #expect(result == .batch(Array(expected.dropLast())))
      #expect(shards[0].machine.buffers.staging.steps.isEmpty == isSorted)
      #expect(shards[0].machine.totals == shards[1].machine.totals)
      shards[0].checkTotals()
    }
  }

  @Test func rowsBeyondTheShardFailTheBatch() throws {
    let write = try packed(body(Array(0..<20), value: ""))
    var span = ShardSpan()
    span.end = write.changes[15].key
    span.epoch = 2
    var shard = Shard(of: Self.table, span: span)
    let result = try apply(write, to: &shard)
    #expect(result == .batchFailed(operation: 15, .otherShard))
    #expect(shard.entries().isEmpty)
  }

  @Test func truncatedAndInvalidBodiesAreRejected() throws {
    let valid = try body([1], value: "a")
    #expect(valid.starts(with: [1, 0x74]))
    for length in 0..<valid.count { #expect(throws: DecodeError.self) { try packed(Array(valid.prefix(length))) } }
    var shard = Shard(of: Self.table)
    let notUTF8 = try packed(valid.dropLast() + [0xFF])
    #expect(throws: Rejection.self) { try apply(notUTF8, to: &shard) }
  }
}
