import FSEncoding
import FSPrimitives

@testable import FSSchema
@testable import FSServer
@testable import FSTables

extension FuzzTarget {
  /// The body of `POST /v1/batch`.
  static let batch = FuzzTarget("batch", memory: MemoryBound(base: 4 << 20, perInputByte: 1024)) { input in
    let shard = Shard()
    var writer = CommandWriter()
    do throws(Rejection) {
      try input.bytes.withBytes { raw throws(Rejection) in try writer.batch(json: raw, catalog: shard.machine.catalog) }
    } catch { return checkRejection(error) }
    _ = writer.bytes.withBytes { shard.machine.pages(for: $0, pagesMax: 64, store: shard.store) }
    let before = shard.machine.totals
    guard let reply = shard.apply(writer.bytes) else { return }
    switch reply {
    case .batch(let outcomes):
      checkJSON(batchResultsJSON(outcomes))
    case .batchFailed(_, let outcome):
      require(outcome != .malformed, "a generated batch is well-formed")
      require(shard.machine.totals == before, "a failed batch changes nothing")
    default: fatalError("unexpected reply to a batch: \(reply)")
    }
    shard.checkInvariants()
    let other = Shard()
    require(other.apply(writer.bytes) == reply, "two replicas give the same reply")
    require(other.machine.totals == shard.machine.totals, "two replicas that apply the same command are equal")
  }

  /// Commands in their log encoding, each with a two-byte length prefix. A follower applies these without validation.
  /// The first byte selects the system shard or a user shard.
  static let command = FuzzTarget(
    "command", memory: MemoryBound(base: 4 << 20, perInputByte: 1024), seeds: { commandSeeds() }
  ) { input in
    var input = input
    let shard = input.byte() % 2 == 0 ? Shard() : Shard.ofUserTable()
    for _ in 0..<64 where !input.isAtEnd {
      let command = input.take(Int(input.number(UInt16.self)))
      _ = command.withBytes { shard.machine.pages(for: $0, pagesMax: 64, store: shard.store) }
      let (before, changes) = (shard.machine.totals, shard.machine.changes)
      guard let reply = shard.apply(command) else { return }
      if reply.rejection(table: nil) != nil, reply.isRowOutcome, command.withBytes({ IdempotentWriteView($0) != nil }) {
        let after = shard.machine.totals
        require(after.rows == before.rows && after.history == before.history, "a rejection leaves only its record")
      } else if reply.rejection(table: nil) != nil {
        require(shard.machine.totals == before && shard.machine.changes == changes, "a rejection changes nothing")
      }
      checkReplyIsReadBack(reply)
    }
    shard.checkInvariants()
  }

  private static func checkReplyIsReadBack(_ reply: CommandResult) {
    var expected = reply
    // The encoding omits why a shard has declined a commit.
    if case .transaction(let id, .commitDeclined) = reply { expected = .transaction(id, .commitDeclined(.unreported)) }
    do throws(DecodeError) {
      let again = try decode(reply.encoded()) { reader throws(DecodeError) in try CommandResult(from: &reader) }
      require(again == expected, "the reply \(reply) survives a round trip, but is read as \(again)")
    } catch { fatalError("cannot decode an encoded reply: \(error.message)") }
  }

  private static func commandSeeds() -> [[UInt8]] {
    let shard = Shard()
    var writer = CommandWriter()
    var (commands, staged) = ([[UInt8]](), [[UInt8]]())
    do throws(Rejection) {
      writer.createTable(
        try TableDescription.parse(
          utf8(#"{"name":"x","columns":[{"name":"k","type":"uuid"}],"primary_key":["k"]}"#)))
      commands.append(writer.bytes)
      for json in batchTexts {
        try utf8(json).withBytes { raw throws(Rejection) in
          try writer.batch(json: raw, catalog: shard.machine.catalog)
        }
        commands.append(writer.bytes)
        writer.makeIdempotent(IdempotencyKey(user: "ada", key: [65]), ttlMilliseconds: 5, bytesMax: 1000)
        commands.append(writer.bytes)
        staged.append(framedCommands(of: try writer.takeBatch(partOperations: 1)))
      }
      writer.expire(elapsed: 5)
      commands.append(writer.bytes)
      try writer.revoke(Revocation(.token, "ab"), expires: DateTime(microseconds: 5))
      commands.append(writer.bytes)
      try writer.pin(owner: "ada", milliseconds: 1000)
      commands.append(writer.bytes)
      try writer.setNode(NodeRecord(node: NodeID(4), incarnation: Incarnation(68), address: "n4:7100"))
      commands.append(writer.bytes)
    } catch { fatalError("a seed was rejected: \(error)") }
    for table in shard.machine.catalog.userTables {
      writer.dropTable(table.id)
      let drop = writer.bytes
      writer.removeTable(table.id)
      commands += [drop, framed(drop) + framed(writer.bytes)]
    }
    let inputs: [[UInt8]] = commands.map { framed($0) } + staged + transactionSeeds(shard.machine.catalog)
    return inputs.map { [0] + $0 } + inputs.map { [1] + $0 }
  }

  /// A commit in one shard, a two-phase commit, a run, a fill and an abort, each followed by garbage collection.
  private static func transactionSeeds(_ catalog: Catalog) -> [[UInt8]] {
    var writer = CommandWriter()
    do throws(Rejection) {
      try utf8(batchTexts[0]).withBytes { raw throws(Rejection) in try writer.batch(json: raw, catalog: catalog) }
    } catch { fatalError("a seed was rejected: \(error)") }
    let (put, key, row) = (writer.bytes, writer.rowOperations()[0].key, writer.rowOperations()[0].body)
    let id = TransactionID(begin: Timestamp(1), coordinator: NodeID(1), user: "ada")
    let write = RowWrite(key: key, version: Timestamp(1), row: row, generation: 0)
    let prepare = ShardRequest.Action.write(WriteRequest(key: key, rows: [write], anchor: key, prepares: true))
    let decide = ShardRequest.Action.decide(
      .init(anchor: key, timestamp: Timestamp(2), participants: [StateKey.systemShardKey], result: nil))
    var run = SortedRun()
    key.withBytes { key in row.withBytes { run.append(.put, key: key, row: $0) } }
    let stage = ShardRequest.Action.stage(RunRequest(run, generation: 1, attempt: 0, anchor: key))
    var fill = RunRequest(run, generation: 1, attempt: 0, anchor: key)
    fill.isFill = true
    var part = WriteRequest(key: key, rows: [write], anchor: key, prepares: true)
    part.part = CommitPart(number: 0)
    part.part?.otherKeys = [StateKey.systemShardKey]
    let flows: [[ShardRequest.Action]] = [
      [.write(part), .abort(key), .preventPrepare(key, part: 1), .forceAbort(key), .forgetAll(key, [id])],
      [stage, prepare, .resolve(key, committedAt: Timestamp(3)), .resolve(key, committedAt: Timestamp(3))],
      [.commit([write], [])], [prepare, decide, .resolve(key, committedAt: Timestamp(2)), .forget(key)],
      [prepare, .abort(key), .abort(StateKey.systemShardKey)],
    ]
    // A fill becomes rows only in a shard that does not capture changes.
    var filling: [UInt8] = []
    let fillFlow: [ShardRequest.Action] = [.stage(fill), .stage(fill), .resolve(key, committedAt: nil), .stage(fill)]
    for action in fillFlow {
      writer.transaction(ShardRequest(id, action))
      filling += framed(writer.bytes)
    }
    var seeds: [[UInt8]] = [filling]
    for flow in flows {
      writer.capture(CaptureCommand(isCapturing: true, catalogVersion: Timestamp(1), bytesMax: 100))
      var seed = framed(writer.bytes) + framed(put)
      for action in flow {
        writer.transaction(ShardRequest(id, action))
        seed += framed(writer.bytes)
      }
      writer.advance(elapsed: 5, retention: 1)
      seed += framed(writer.bytes) + framed(writer.bytes)
      writer.expireRecords(retention: 1, oldestActive: nil)
      seeds.append(seed + framed(writer.bytes))
    }
    return seeds
  }

  private static func framedCommands(of batch: StagedBatch) -> [UInt8] {
    var (writer, all) = (CommandWriter(), [UInt8]())
    func add(_ make: (inout CommandWriter) -> Void) {
      make(&writer)
      all += framed(writer.bytes)
    }
    for part in 0..<batch.partCount { add { $0.stage(part: part, of: batch, ttlMilliseconds: 5) } }
    for part in 0..<batch.partCount { add { $0.check(part: part, of: batch) } }
    add { $0.conclude(batch) }
    for part in 0..<batch.partCount { add { $0.write(part: part, of: batch) } }
    return all
  }

  private static func framed(_ command: [UInt8]) -> [UInt8] {
    var writer = ByteWriter()
    writer.write(UInt16(command.count))
    writer.writeBytes(command)
    return writer.bytes
  }

  private static let batchTexts = [
    #"{"operations":[{"op":"put","table":"pairs","key":"n","row":{"v":1}}]}"#,
    #"{"operations":[{"op":"patch","table":"all","key":["a",1],"row":{"i":null,"j":[1]}}]}"#,
    #"{"operations":[{"op":"delete","table":"pairs","key":"k3","if_match":"5"},"#
      + #"{"op":"check","table":"pairs","key":"zz","if_none_match":true}]}"#,
    #"{"operations":[{"op":"put","table":"keys","key":["0.00001","",false,"1970-01-01T00:00:00Z","#
      + #""00000000-0000-0000-0000-000000000000"],"row":{"v":"x"}}]}"#,
  ]
}
