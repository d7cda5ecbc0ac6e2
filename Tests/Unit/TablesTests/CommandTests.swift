import FSEncoding
import FSPrimitives
import Testing

@testable import FSSchema
@testable import FSTables

@Suite struct CommandTests {
  private func command(_ body: (inout CommandWriter) throws(Rejection) -> Void) throws -> [UInt8] {
    var writer = CommandWriter()
    try body(&writer)
    return writer.bytes
  }

  @Test func aJoinHasItsGoldenBytes() throws {
    let join = JoinRecord(token: "t", node: NodeID(4), incarnation: Incarnation(5), publicKey: "k")
    let bytes = try command { (writer) throws(Rejection) in try writer.join(join, at: "a") }
    #expect(hex(bytes) == "0111" + "04000000" + "0500000000000000" + "01" + "0161" + "0174" + "016b")
  }

  @Test func commandsHaveTheirGoldenBytes() throws {
    let table = try makeTable(simple)
    let key = "0800" + "20" + "00000064" + "610001"
    let put = try command { (writer) throws(Rejection) in
      try bytes("a").withBytes { (path) throws(Rejection) in
        try bytes("{\"v\":\"x\",\"n\":1}").withBytes { (json) throws(Rejection) in
          try writer.put(table, path: path, json: json, condition: .ifMatch(Timestamp(0x1234)))
        }
      }
    }
    #expect(
      hex(put) == "0101" + "01" + "01" + "01000000" + "3412000000000000" + key + "0e000000" + "000100"
        + "0100000000000000" + "0100" + "78")
    let patch = try command { (writer) throws(Rejection) in
      try bytes("a").withBytes { (path) throws(Rejection) in
        try bytes("{\"n\":null,\"v\":\"x\"}").withBytes { (json) throws(Rejection) in
          try writer.patch(table, path: path, json: json, condition: .ifNoneMatch)
        }
      }
    }
    #expect(
      hex(patch) == "0101" + "02" + "02" + "01000000" + key + "0d000000" + "0200" + "030000" + "020001" + "01000000"
        + "78")
    let delete = try command { (writer) throws(Rejection) in
      try bytes("a").withBytes { (path) throws(Rejection) in try writer.delete(table, path: path) }
    }
    #expect(hex(delete) == "0101" + "03" + "00" + "01000000" + key + "00000000")
    #expect(hex(try command { (writer) throws(Rejection) in writer.dropTable(TableID(100)) }) == "0104" + "64000000")
    #expect(hex(try command { (writer) throws(Rejection) in writer.removeTable(TableID(100)) }) == "0105" + "64000000")
    #expect(hex(try command { (writer) throws(Rejection) in writer.close() }) == "010b")
    #expect(hex(try command { (writer) throws(Rejection) in writer.hold(milliseconds: 256) }) == "010c" + "00010000")
    #expect(
      hex(try command { (writer) throws(Rejection) in try writer.revoke(Revocation(.token, "ab")) })
        == "0106" + "01" + "0000000000000080" + "026162")
    #expect(
      hex(try command { (writer) throws(Rejection) in writer.advance(elapsed: 7, retention: 256) })
        == "0107" + "07000000" + "00010000" + "0000000000000000")
    #expect(
      hex(
        try command { (writer) throws(Rejection) in writer.advance(elapsed: 7, retention: 256, pinned: Timestamp(258)) }
      )
        == "0107" + "07000000" + "00010000" + "0201000000000000")
    #expect(
      hex(try command { (writer) throws(Rejection) in writer.advance(elapsed: 7, retention: 256, startsCuts: true) })
        == "0107" + "07000000" + "00010000" + "0000000000000000" + "01")
    #expect(
      hex(try command { (writer) throws(Rejection) in try writer.pin(owner: "ab", milliseconds: 256) })
        == "0109" + "00010000" + "026162")
    #expect(
      hex(try command { (writer) throws(Rejection) in writer.release(Timestamp(258)) }) == "010a" + "0201000000000000")
    for (isRemoved, state) in [(false, "01"), (true, "02")] {
      let record = NodeRecord(node: NodeID(4), incarnation: Incarnation(258), address: "a:1", isRemoved: isRemoved)
      #expect(
        hex(try command { (writer) throws(Rejection) in try writer.setNode(record) })
          == "0108" + "04000000" + "0201000000000000" + state + "03613a31")
    }
    #expect(
      try command { (writer) throws(Rejection) in writer.createTable(table.description) }
        == [1, 3, 1, 1, 0, 0, 0, 2, 1, 0, 0, 0, 0, 0, 0] + table.description.encoded())
  }

  @Test func aSubscriptionMoveHasItsGoldenBytes() throws {
    let move = SubscriptionCommand.move(name: "s", to: TableID(100))
    var writer = CommandWriter()
    writer.subscription(move)
    let golden: [String] = ["011b", "07", "64000000", "0173"]
    #expect(hex(writer.bytes) == golden.joined())
    let fields: [UInt8] = Array(writer.bytes.dropFirst(2))
    let decoded = try decode(fields) { (reader) throws(DecodeError) in try SubscriptionCommand(from: &reader) }
    #expect(decoded == move)
  }

  @Test func theInlineConditionHasItsGoldenBytes() throws {
    let table = try makeTable(simple)
    let delete = try command { (writer) throws(Rejection) in
      try bytes("a").withBytes { (path) throws(Rejection) in try writer.delete(table, path: path, condition: .ifInline)
      }
    }
    let golden: [String] = ["0101", "03", "03", "01000000", "0800", "2000000064610001", "00000000"]
    #expect(hex(delete) == golden.joined())
    let decoded: Condition? = delete.withUnsafeBytes { OperationView(single: $0)?.condition }
    #expect(decoded == Condition.ifInline)
  }

  @Test func aBatchHasItsGoldenBytes() throws {
    var shard = Shard()
    _ = try shard.create(simple)
    let catalog = shard.machine.catalog
    let batch = try command { (writer) throws(Rejection) in
      try bytes(
        """
        {"operations":[{"op":"check","table":"simple","key":"a","if_none_match":true},
          {"row":{"v":""},"key":"a","table":"simple","op":"put"}]}
        """
      ).withBytes { (json) throws(Rejection) in try writer.batch(json: json, catalog: catalog) }
    }
    let key = "0800" + "20" + "00000064" + "610001"
    #expect(
      hex(batch) == "0102" + "0200" + "0402" + "01000000" + key + "00000000" + "0100" + "01000000" + key + "0d000000"
        + "000101" + "0000000000000000" + "0000")
  }

  @Test func escapesDoNotChangeABatch() throws {
    var shard = Shard()
    _ = try shard.create(simple)
    let catalog = shard.machine.catalog
    func batch(_ json: String) throws -> [UInt8] {
      try command { (writer) throws(Rejection) in
        try bytes(json).withBytes { (raw) throws(Rejection) in try writer.batch(json: raw, catalog: catalog) }
      }
    }
    let plain = try batch(#"{"operations":[{"op":"put","table":"simple","key":"a","row":{"v":"x"}}]}"#)
    for escaped in [
      #"{"operations":[{"\u006fp":"put","t\u0061ble":"simple","ke\u0079":"a","r\u006fw":{"v":"x"}}]}"#,
      #"{"operations":[{"op":"p\u0075t","table":"simpl\u0065","key":"\u0061","row":{"\u0076":"\u0078"}}]}"#,
      #"{ "operations" : [ { "op" : "put" , "table" : "simple" , "key" : "a" , "row" : {"v":"x"} } ] }"#,
    ] {
      #expect(try batch(escaped) == plain)
    }
  }

  @Test func eachBatchOperationUsesItsOwnTable() throws {
    var shard = Shard()
    _ = try shard.create(simple)
    _ = try shard.create(#"{"name":"other","columns":[{"name":"k","type":"text"}],"primary_key":["k"]}"#)
    let catalog = shard.machine.catalog
    let names = ["simple", "other", "other", "simple"]
    let operations = names.map { #"{"op":"delete","table":"\#($0)","key":"a"}"# }.joined(separator: ",")
    let batch = try command { (writer) throws(Rejection) in
      try bytes("{\"operations\":[\(operations)]}").withBytes { (raw) throws(Rejection) in
        try writer.batch(json: raw, catalog: catalog)
      }
    }
    let deletes = ["64", "65", "65", "64"].map {
      "0300" + "01000000" + "0800" + "20" + "000000\($0)" + "610001" + "00000000"
    }
    #expect(hex(batch) == "0102" + "0400" + deletes.joined())
  }

  @Test func repliesHaveTheirGoldenBytes() throws {
    let v = Timestamp(0x0102)
    let version = "0201000000000000"
    let none = "0000000000000000"
    #expect(hex(CommandResult.row(.created(v)).encoded()) == "0101" + "01" + version)
    #expect(hex(CommandResult.row(.replaced(v)).encoded()) == "0101" + "02" + version)
    #expect(hex(CommandResult.row(.patched(v)).encoded()) == "0101" + "03" + version)
    #expect(hex(CommandResult.row(.deleted(v)).encoded()) == "0101" + "04" + version)
    #expect(hex(CommandResult.row(.checked(nil)).encoded()) == "0101" + "05" + none)
    #expect(hex(CommandResult.row(.rowNotFound).encoded()) == "0101" + "06")
    #expect(hex(CommandResult.row(.conditionFailed(current: v)).encoded()) == "0101" + "07" + version)
    #expect(hex(CommandResult.row(.tableNotFound).encoded()) == "0101" + "08")
    #expect(hex(CommandResult.row(.schemaChanged).encoded()) == "0101" + "09")
    #expect(hex(CommandResult.row(.reserved).encoded()) == "0101" + "0a")
    #expect(hex(CommandResult.row(.rowTooLarge(258)).encoded()) == "0101" + "0b" + version)
    #expect(hex(CommandResult.row(.malformed).encoded()) == "0101" + "0c")
    #expect(
      hex(CommandResult.batch([.created(v), .checked(nil)]).encoded()) == "0102" + "02" + "01" + version + "05" + none)
    #expect(hex(CommandResult.batchFailed(operation: 300, .rowNotFound).encoded()) == "0103" + "ac02" + "06")
    #expect(hex(CommandResult.tableExists.encoded()) == "0105")
    #expect(hex(CommandResult.tableDropped(TableID(100)).encoded()) == "0106" + "64000000")
    #expect(hex(CommandResult.tableNotFound.encoded()) == "0107")
    #expect(hex(CommandResult.tooManyTables.encoded()) == "0108")
    #expect(hex(CommandResult.tableRemoved(TableID(100)).encoded()) == "0109" + "64000000")
    #expect(hex(CommandResult.tableDropping.encoded()) == "0113")
    #expect(hex(CommandResult.closed.encoded()) == "0114")
    #expect(hex(CommandResult.held.encoded()) == "0115")
    #expect(hex(CommandResult.revoked.encoded()) == "010a")
    #expect(hex(CommandResult.advanced(isFinished: true).encoded()) == "010c01")
    #expect(hex(CommandResult.malformed.encoded()) == "010b")
    #expect(hex(CommandResult.nodeSet.encoded()) == "010d")
    #expect(hex(CommandResult.tooManyNodes.encoded()) == "010e")
    let pin = SnapshotPin(version: v, owner: "a", since: 1, until: 2)
    #expect(
      hex(CommandResult.pinned(pin).encoded()) == "010f" + version + "0100000000000000" + "0200000000000000" + "0161")
    #expect(hex(CommandResult.released.encoded()) == "0110")
    #expect(hex(CommandResult.pinNotFound.encoded()) == "0111")
    #expect(hex(CommandResult.tooManyPins.encoded()) == "0112")
    let created = CommandResult.tableCreated(try makeTable(simple).description)
    #expect(created.encoded() == [1, 4] + (try makeTable(simple)).description.encoded())
  }

  @Test func repliesRoundTrip() throws {
    let v = Timestamp(7)
    let replies: [CommandResult] = [
      .row(.created(v)), .row(.checked(v)), .row(.checked(nil)), .row(.conditionFailed(current: nil)),
      .row(.rowTooLarge(9)), .row(.reserved), .row(.malformed), .row(.batchTooLarge), .batch([]),
      .batch([.deleted(v), .patched(v), .replaced(v)]),
      .batchFailed(operation: 9, .schemaChanged), .tableCreated(try makeTable(everything).description), .tableExists,
      .tableDropped(TableID(5)), .tableNotFound, .tooManyTables, .tableRemoved(TableID(5)), .revoked,
      .tableDropping, .closed, .held, .replayed(.row(.created(v))), .keyMismatch, .superseded, .tooManyKeys,
      .expired(isFinished: true), .expired(isFinished: false),
      .advanced(isFinished: false), .advanced(isFinished: true),
      .malformed, .nodeSet, .tooManyNodes, .renewed, .released, .pinNotFound, .tooManyPins,
      .pinned(SnapshotPin(version: v, owner: "ada", since: 0, until: .max)),
    ]
    for reply in replies {
      let encoded = reply.encoded()
      let back = try decode(encoded) { (reader) throws(DecodeError) in try CommandResult(from: &reader) }
      #expect(back == reply)
      for end in encoded.indices {
        #expect(throws: DecodeError.self) {
          try decode(Array(encoded[..<end])) { (reader) throws(DecodeError) in try CommandResult(from: &reader) }
        }
      }
    }
  }

  @Test func everyRejectionHasAHint() throws {
    let v = Timestamp(7)
    let codes: [(CommandResult, Rejection.Code?)] = [
      (.row(.created(v)), nil), (.row(.replaced(v)), nil), (.row(.patched(v)), nil), (.row(.deleted(v)), nil),
      (.row(.checked(nil)), nil), (.batch([.created(v)]), nil), (.tableDropped(TableID(100)), nil), (.revoked, nil),
      (.tableCreated(try makeTable(simple).description), nil), (.tableRemoved(TableID(100)), nil),
      (.tableDropping, .conflict), (.closed, nil), (.held, nil),
      (.row(.rowNotFound), .rowNotFound), (.row(.conditionFailed(current: v)), .conditionFailed),
      (.row(.conditionFailed(current: nil)), .conditionFailed), (.row(.tableNotFound), .tableNotFound),
      (.row(.schemaChanged), .conflict), (.row(.reserved), .forbidden), (.row(.rowTooLarge(1)), .tooLarge),
      (.row(.batchTooLarge), .tooLarge),
      (.row(.malformed), .internal), (.batchFailed(operation: 3, .rowNotFound), .rowNotFound),
      (.tableExists, .tableExists), (.tableNotFound, .tableNotFound), (.tooManyTables, .tooLarge),
      (.malformed, .internal), (.nodeSet, nil), (.tooManyNodes, .tooLarge), (.released, nil),
      (.pinned(SnapshotPin(version: v, owner: "ada", since: 0, until: 1)), nil), (.pinNotFound, .rowNotFound),
      (.tooManyPins, .tooLarge),
    ]
    for (reply, code) in codes {
      let rejection = reply.rejection(table: "t")
      #expect(rejection?.code == code)
      #expect(rejection == nil || (rejection?.detail.count ?? 0) > 20)
      #expect(rejection == nil || rejection?.table == "t")
      #expect((rejection?.code == .tooLarge) == (rejection?.limit != nil))
    }
    #expect(CommandResult.batchFailed(operation: 3, .rowNotFound).rejection(table: nil)?.operation == 3)
    for kind in OperationKind.allCases {
      let advice = RowOutcome.rowNotFound.rejection(table: "t", kind: kind)?.detail.contains("create it")
      #expect(advice == (kind == .patch), "only a patch should suggest creating the row")
    }
    #expect(RowOutcome.conditionFailed(current: v).currentVersion == v)
    #expect(RowOutcome.conditionFailed(current: nil).currentVersion == nil)
    #expect(RowOutcome.created(v).currentVersion == nil)
  }

  @Test func mutatedCommandsAreRejectedDeterministicallyAndNeverTrap() throws {
    var shard = Shard()
    let table = try shard.create(everything)
    var commands: [[UInt8]] = []
    for (path, json) in [
      ("k,1", "{\"b\":true,\"must\":\"x\",\"d\":\"1.25\",\"j\":[1]}"), ("k,1", "{\"b\":true,\"must\":\"\"}"),
    ] {
      commands.append(
        try command { (writer) throws(Rejection) in
          try bytes(path).withBytes { (path) throws(Rejection) in
            try bytes(json).withBytes { (json) throws(Rejection) in try writer.put(table, path: path, json: json) }
          }
        })
      commands.append(
        try command { (writer) throws(Rejection) in
          try bytes(path).withBytes { (path) throws(Rejection) in
            try bytes(json).withBytes { (json) throws(Rejection) in try writer.patch(table, path: path, json: json) }
          }
        })
    }
    let description = table.description
    commands.append(try command { (writer) throws(Rejection) in writer.createTable(description) })
    commands.append(try command { (writer) throws(Rejection) in try writer.revoke(Revocation(.token, "s")) })
    commands.append(
      try command { (writer) throws(Rejection) in
        try writer.setNode(NodeRecord(node: NodeID(4), incarnation: Incarnation(68), address: "a:1"))
      })
    commands.append(try command { (writer) throws(Rejection) in writer.removeTable(TableID(100)) })
    commands.append(try command { (writer) throws(Rejection) in writer.hold(milliseconds: 7) })
    commands.append(try command { (writer) throws(Rejection) in writer.advance(elapsed: 7, retention: 9) })
    var random = SeededRandom(seed: 17)
    for round in 0..<1500 {
      var mutated = commands[round % commands.count]
      for _ in 0...random.below(2) { mutated[Int(random.below(UInt64(mutated.count)))] = UInt8(random.below(256)) }
      if random.chance(1, outOf: 4) { mutated.removeLast(Int(random.below(UInt64(mutated.count)))) }
      _ = shard.apply(mutated)
    }
    shard.checkInvariants()
    for table in shard.machine.catalog.allTables { _ = try shard.scan(table, [:]) }
  }

  @Test func etagsAreDigitsWithOrWithoutQuotes() {
    func version(_ text: String) -> UInt64? { bytes(text).withBytes { Condition.version(etag: $0) }?.rawValue }
    #expect(version("12") == 12)
    #expect(version("\"12\"") == 12)
    #expect(version("0") == 0)
    #expect(version("18446744073709551615") == .max)
    for text in ["", "\"", "\"\"", "012", "-1", "W/\"1\"", "*", "1 ", "18446744073709551616", "1,2"] {
      #expect(version(text) == nil, "\(text)")
    }
  }
}
