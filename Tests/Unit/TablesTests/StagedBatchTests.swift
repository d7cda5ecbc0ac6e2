import FSPrimitives
import FSStore
import Testing

@testable import FSSchema
@testable import FSTables

@Suite struct StagedBatchTests {
  private let table: Table

  init() throws { table = try makeTable(simple) }

  private func operation(_ kind: String, _ key: String, _ rest: String = "") -> String {
    #"{"op":"\#(kind)","table":"simple","key":"\#(key)"\#(rest)}"#
  }

  private func put(_ key: String, _ value: String = "x") -> String {
    operation("put", key, #","row":{"v":"\#(value)"}"#)
  }

  private func writer(_ operations: [String], key: String? = nil) throws -> CommandWriter {
    var writer = CommandWriter()
    try bytes(#"{"operations":[\#(operations.joined(separator: ","))]}"#).withBytes { (json) throws(Rejection) in
      try writer.batch(json: json, catalog: Catalog(only: table))
    }
    if let key {
      writer.makeIdempotent(IdempotencyKey(user: "ada", key: bytes(key)), ttlMilliseconds: 5000, bytesMax: 1 << 20)
    }
    return writer
  }

  private func staged(_ operations: [String], partOperations: Int = 1, key: String? = nil) throws -> StagedBatch {
    var writer = try writer(operations, key: key)
    return try writer.takeBatch(partOperations: partOperations)
  }

  private func stage(_ batch: StagedBatch, parts: Range<Int>? = nil, on shard: inout Shard) throws {
    for part in parts ?? 0..<batch.partCount {
      #expect(try shard.apply { $0.stage(part: part, of: batch, ttlMilliseconds: 1000) } == .partStaged)
    }
  }

  /// Applies the commands of the batch's final entry.
  private func conclude(_ batch: StagedBatch, on shard: inout Shard) throws -> CommandResult {
    let rows = try shard.scan(table, [:]).json
    for part in 0..<batch.partCount { #expect(try shard.apply { $0.check(part: part, of: batch) } == .partApplied) }
    let reply = try shard.apply { $0.conclude(batch) }
    #expect(try shard.scan(table, [:]).json == rows)
    audit(shard)
    for part in 0..<batch.partCount { #expect(try shard.apply { $0.write(part: part, of: batch) } == .partApplied) }
    return reply
  }

  private func audit(_ shard: Shard) {
    var audit = StateAudit(Catalog(only: table))
    for (key, value) in shard.entries() {
      let found = key.withBytes { key in value.withBytes { audit.take(key: key, value: $0) } }
      #expect(found == .history || found == .row(table.id))
    }
    #expect(audit.differences(from: shard.machine.totals) == [])
  }

  private func drawOperation(_ random: inout SeededRandom) -> String {
    let key = "k\(random.below(8))"
    return switch random.below(12) {
    case 0: operation("delete", key)
    case 1: operation("patch", key, #","row":{"n":\#(random.below(100))}"#)
    case 2: operation("check", key, random.chance(1, outOf: 2) ? "" : #","if_none_match":true"#)
    default: put(key, "\(random.below(1000))")
    }
  }

  @Test(arguments: [1, 2, 3] as [UInt64]) func aStagedBatchMatchesASingleCommand(seed: UInt64) throws {
    var (whole, parted) = (Shard(of: table), Shard(of: table, coolPercent: 2, seed: seed))
    var random = SeededRandom(seed: seed)
    _ = (whole.advance(0, retention: 1000), parted.advance(0, retention: 1000))
    var (timestamps, failures) = ([UInt64](), 0)
    for _ in 0..<20 {
      let operations = (0...random.below(10)).map { _ in drawOperation(&random) }
      let batch = try staged(operations, partOperations: Int(seed))
      try stage(batch, on: &parted)
      whole.version = parted.version + UInt64(batch.partCount)
      let reply = whole.apply(try writer(operations).bytes)
      #expect(try conclude(batch, on: &parted) == reply)
      if case .batchFailed = reply { failures += 1 }
      timestamps += [whole.version - 1, whole.version]
    }
    #expect((3...17).contains(failures) && parted.machine.totals.idempotency.bytes == 0)
    for timestamp in timestamps {
      #expect(try parted.scan(table, [:], at: timestamp) == whole.scan(table, [:], at: timestamp))
    }
    while !parted.advance(2000, retention: 1000) {}
    audit(parted)
  }

  @Test func theFirstFailureIsReportedRegardlessOfPartOrder() throws {
    var shard = Shard(of: table)
    let batch = try staged([put("a"), operation("delete", "b"), operation("check", "a", #","if_none_match":true"#)])
    try stage(batch, on: &shard)
    #expect(try conclude(batch, on: &shard) == .batchFailed(operation: 1, .rowNotFound))
    #expect(shard.entries().isEmpty)
  }

  @Test func aBatchWithMissingPartsChangesNothing() throws {
    var shard = Shard(of: table)
    let (batch, other) = (try staged([put("a"), put("b")], key: "k"), try staged([put("c"), put("d")]))
    try stage(batch, parts: 0..<1, on: &shard)
    #expect(try conclude(batch, on: &shard) == .notStaged)
    try stage(batch, on: &shard)
    try stage(other, parts: 1..<2, on: &shard)
    #expect(try conclude(batch, on: &shard) == .notStaged && shard.machine.totals.rows == 0)
    // The `.notStaged` outcome was not recorded under the idempotency key either.
    try stage(batch, on: &shard)
    #expect(try conclude(batch, on: &shard).rejection(table: nil) == nil && shard.machine.totals.rows == 2)
  }

  @Test func theCommandsOfTheFinalEntryMustBeConsecutive() throws {
    var shard = Shard(of: table)
    let batch = try staged([put("a"), put("b")])
    try stage(batch, on: &shard)
    _ = try shard.apply { $0.check(part: 0, of: batch) }
    _ = try shard.put(table, "c", #"{"v":"x"}"#)
    #expect(try shard.apply { $0.conclude(batch) } == .notStaged)
    for part in 0..<2 { _ = try shard.apply { $0.write(part: part, of: batch) } }
    #expect(shard.entries().count == 1)
  }

  @Test func abandonedPartsExpire() throws {
    var shard = Shard(of: table)
    try stage(try staged([put("a"), put("b")]), on: &shard)
    _ = try shard.apply { $0.expire(elapsed: 999) }
    try stage(try staged([put("c")]), on: &shard)
    audit(shard)
    _ = try shard.apply { $0.expire(elapsed: 1) }
    #expect(shard.entries().map(\.key).filter { $0[0] == StagedKey.kind } == [StagedKey.part(0)])
    _ = try shard.apply { $0.expire(elapsed: 999) }
    #expect(shard.entries().isEmpty && shard.machine.totals.idempotency.bytes == 0)
  }

  @Test func aStagedBatchWithAnIdempotencyKeyTakesEffectOnce() throws {
    var shard = Shard(of: table)
    func run(_ operations: [String], partOperations: Int) throws -> CommandResult {
      let batch = try staged(operations, partOperations: partOperations, key: "k")
      try stage(batch, on: &shard)
      return try conclude(batch, on: &shard)
    }
    let first = try run([put("a"), put("b")], partOperations: 1)
    _ = try shard.delete(table, "b")
    #expect(try run([put("a"), put("b")], partOperations: 2) == .replayed(first))
    #expect(try run([put("a"), put("b", "y")], partOperations: 1) == .keyMismatch)
    #expect(shard.machine.totals.rows == 1)
  }

  @Test func partsAreBoundedInBytesAndSoAreTheOperationsOnOneRow() throws {
    let value = String(repeating: "x", count: 400_000)
    let batch = try staged(["a", "b", "c", "a"].map { put($0, value) }, partOperations: 1000)
    #expect(batch.parts.map(\.count) == [2, 2])
    let tooLong = #expect(throws: Rejection.self) { try staged(["a", "b", "a", "a"].map { put($0, value) }) }
    #expect(tooLong?.code == .tooLarge && tooLong?.operation == 3 && tooLong?.limit == 1 << 20)
    let tooMany = #expect(throws: Rejection.self) { try staged(Array(repeating: put("a"), count: 1001)) }
    #expect(tooMany?.operation == 1000 && tooMany?.limit == 1000)
  }

  @Test func aStagedBatchHasItsGoldenBytes() throws {
    let batch = try staged([operation("check", "a", #","if_none_match":true"#)])
    var (writer, shard, fingerprint) = (CommandWriter(), Shard(of: table), [UInt8]())
    fingerprint.appendLittleEndian(batch.fingerprint)
    let key = "0800" + "20" + "00000064" + "610001" + "00000000"
    let part = hex(fingerprint) + "0100" + "0000" + "04" + "02" + "01000000" + key
    writer.stage(part: 0, of: batch, ttlMilliseconds: 256)
    #expect(hex(writer.bytes) == "0112" + "00" + "00010000" + part)
    _ = shard.apply(writer.bytes)
    writer.check(part: 0, of: batch)
    #expect(hex(writer.bytes) == "0113" + "00" + "01" + "0100" + hex(fingerprint))
    _ = shard.apply(writer.bytes)
    #expect(
      shard.entries().map { hex($0.key) + " " + hex($0.value) } == [
        "32" + "0000000000000100" + "0000000000000001" + " 3300",
        "33 " + "0300000000000000" + "01" + "0100" + "010201" + "050000000000000000",
        "3300 " + "0001000000000000" + "0100000000000000" + part,
      ])
    writer.conclude(batch)
    #expect(hex(writer.bytes) == "0114" + "0100" + "04" + "00" + "00000000" + key + hex(fingerprint))
    writer.write(part: 0, of: batch)
    #expect(hex(writer.bytes) == "0115" + "00" + "01")
  }
}
