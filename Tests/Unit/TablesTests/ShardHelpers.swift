import FSPrimitives
import FSStore
import Testing

@testable import FSSchema
@testable import FSTables

extension CommandWriter {
  /// Creates a table whose shard starts on one node.
  mutating func createTable(_ description: TableDescription) {
    createTable(
      description, initialVoters: [InitialPlacement.InitialVoter(node: NodeID(1), incarnation: Incarnation(258))])
  }
}

/// A shard and its store, driven as a node would drive them: it assigns versions, loads missing pages and retries.
struct Shard {
  let machine: ShardMachine
  let disk = TestStore()
  var version: UInt64 = 0
  /// The percentage of commands that start with an empty page cache.
  var coolPercent: UInt64
  var random: SeededRandom

  /// Creates the system shard, or a user shard for a table.
  init(
    of table: Table? = nil, span: ShardSpan = ShardSpan(), coolPercent: UInt64 = 0, seed: UInt64 = 1,
    newestVersion: ClusterVersion = VersionRange.release.newest
  ) {
    machine =
      table.map { ShardMachine($0, shard: shardID, span: span) }
      ?? ShardMachine(shard: shardID, newestVersion: newestVersion)
    self.coolPercent = coolPercent
    random = SeededRandom(seed: seed)
  }

  mutating func apply(_ command: [UInt8]) -> CommandResult {
    version += 1
    if random.chance(coolPercent, outOf: 100) { disk.cool() }
    return command.withBytes { raw in
      disk.run { (store) throws(PrepareFailure) in
        try machine.apply(raw, version: Timestamp(version), store: store)
      }
    }
  }

  mutating func apply(_ body: (inout CommandWriter) throws(Rejection) -> Void) throws -> CommandResult {
    var writer = CommandWriter()
    try body(&writer)
    return apply(writer.bytes)
  }

  /// Completes a command that has left a definition pending.
  func define(_ command: [UInt8]) {
    command.withBytes { raw in disk.run { (store) throws(PrepareFailure) in try machine.define(raw, store: store) } }
  }

  mutating func create(_ json: String) throws -> Table {
    let description = try TableDescription.parse(bytes(json))
    _ = try apply { (writer) throws(Rejection) in writer.createTable(description) }
    return try #require(machine.catalog.table(named: description.name))
  }

  mutating func put(_ table: Table, _ path: String, _ json: String, _ condition: Condition = .none) throws
    -> CommandResult
  {
    try apply { (writer) throws(Rejection) in
      try bytes(path).withBytes { (path) throws(Rejection) in
        try bytes(json).withBytes { (json) throws(Rejection) in
          try writer.put(table, path: path, json: json, condition: condition)
        }
      }
    }
  }

  mutating func patch(_ table: Table, _ path: String, _ json: String, _ condition: Condition = .none) throws
    -> CommandResult
  {
    try apply { (writer) throws(Rejection) in
      try bytes(path).withBytes { (path) throws(Rejection) in
        try bytes(json).withBytes { (json) throws(Rejection) in
          try writer.patch(table, path: path, json: json, condition: condition)
        }
      }
    }
  }

  mutating func delete(_ table: Table, _ path: String, _ condition: Condition = .none) throws -> CommandResult {
    try apply { (writer) throws(Rejection) in
      try bytes(path).withBytes { (path) throws(Rejection) in
        try writer.delete(table, path: path, condition: condition)
      }
    }
  }

  mutating func batch(_ json: String) throws -> CommandResult {
    let catalog = machine.catalog
    return try apply { (writer) throws(Rejection) in
      try bytes(json).withBytes { (json) throws(Rejection) in try writer.batch(json: json, catalog: catalog) }
    }
  }

  /// Advances the shard's clock. Returns false if more garbage collection is due.
  mutating func advance(_ elapsed: UInt32, retention: UInt32) -> Bool {
    var writer = CommandWriter()
    writer.advance(elapsed: elapsed, retention: retention)
    let reply = apply(writer.bytes)
    guard case .advanced(let isFinished) = reply else {
      Issue.record("unexpected reply to an advance: \(reply)")
      return true
    }
    return isFinished
  }

  mutating func read(_ request: [UInt8]) -> (outcome: ReadOutcome, json: String) {
    var out = bytes("before")
    var progress = ReadProgress()
    if random.chance(coolPercent, outOf: 100) { disk.cool() }
    let outcome = request.withBytes { raw in
      disk.read { (store) throws(PageMissing) in
        try machine.read(raw, latestVersion: Timestamp(version), store: store, progress: &progress, into: &out)
      }
    }
    #expect(out.starts(with: bytes("before")))
    return (outcome, text(Array(out.dropFirst(6))))
  }

  mutating func get(
    _ table: Table, _ path: String, columns: String? = nil, at snapshot: UInt64? = nil
  ) throws -> (outcome: ReadOutcome, json: String) {
    var writer = ReadWriter()
    writer.snapshot = snapshot.map { Timestamp($0) }
    try bytes(path).withBytes { (path) throws(Rejection) in
      if let columns {
        try bytes(columns).withBytes { (columns) throws(Rejection) in
          try writer.get(table, path: path, columns: columns)
        }
      } else {
        try writer.get(table, path: path)
      }
    }
    return read(writer.bytes)
  }

  mutating func scan(
    _ table: Table, _ query: [String: String], asLines: Bool = false, at snapshot: UInt64? = nil
  ) throws -> (outcome: ReadOutcome, json: String) {
    read(try scanRequest(table, query, asLines: asLines, at: snapshot))
  }

  mutating func lookup(_ json: String, at snapshot: UInt64? = nil) throws -> (outcome: ReadOutcome, json: String) {
    var writer = ReadWriter()
    writer.snapshot = snapshot.map { Timestamp($0) }
    let catalog = machine.catalog
    try bytes(json).withBytes { (json) throws(Rejection) in try writer.lookup(json: json, catalog: catalog) }
    return read(writer.bytes)
  }

  /// Every key and value of the tree.
  func entries() -> [(key: [UInt8], value: [UInt8])] {
    disk.read { (store) throws(PageMissing) in
      var result: [(key: [UInt8], value: [UInt8])] = []
      let cursor = try store.cursor(shardID)
      var isOn = try cursor.first()
      while isOn {
        result.append((Array(try cursor.key()), Array(try cursor.value())))
        isOn = try cursor.next()
      }
      return result
    }
  }

  func checkTotals() {
    var totals = ShardTotals()
    totals.history = machine.totals.history
    (totals.tables, totals.changes) = (machine.totals.tables, machine.totals.changes)
    totals.changes.bytes = 0
    (totals.history.records, totals.history.bytes) = (0, 0)
    for (key, value) in entries() {
      if key[0] == StateKey.rowKind { totals.rows += 1 }
      if key[0] == ChangeKey.kind { totals.changes.bytes += UInt64(key.count + value.count) }
      if key[0] == HistoryKey.retainedKind {
        totals.history.records += 1
        totals.history.bytes += UInt64(key.count + value.count)
      }
      if key[0] == TransactionKey.recordKind || key[0] >= TransactionKey.intentKind {
        totals.transactions.count(key: key, valueBytes: value.count)
      } else if key[0] >= IdempotencyRecord.rowRecordKind {
        totals.idempotency.bytes += UInt64(key.count + value.count)
      }
      totals.stateHash &+= key.withBytes { key in value.withBytes { entryHash(key: key, value: $0) } }
    }
    #expect(totals == machine.totals)
  }

  /// Checks the invariants of `ShardMachine`: the totals and the catalog match the tree.
  func checkInvariants() {
    checkTotals()
    let restored = restoredCatalog()
    #expect(restored.allTables.map(\.description) == machine.catalog.allTables.map(\.description))
    #expect(restored.placements == machine.catalog.placements)
    #expect(restored.dropping == machine.catalog.dropping)
    #expect(restored.revoked == machine.catalog.revoked)
    #expect(restored.nodes == machine.catalog.nodes)
    #expect(restored.nextTable == machine.catalog.nextTable)
  }

  func restoredCatalog() -> Catalog {
    let other = ShardMachine(shard: shardID, totals: machine.totals)
    disk.read { (store) throws(PageMissing) in try other.restore(store) }
    return other.catalog
  }
}

func scanRequest(
  _ table: Table, _ query: [String: String], asLines: Bool = false, at snapshot: UInt64? = nil
) throws(Rejection) -> [UInt8] {
  var writer = ReadWriter()
  writer.snapshot = snapshot.map { Timestamp($0) }
  var parameters = ScanParameters()
  parameters.asLines = asLines
  var buffers: [UnsafeMutableRawBufferPointer] = []
  defer { for buffer in buffers { buffer.deallocate() } }
  func raw(_ name: String) -> UnsafeRawBufferPointer? {
    guard let value = query[name] else { return nil }
    let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: value.utf8.count, alignment: 1)
    buffer.copyBytes(from: value.utf8)
    buffers.append(buffer)
    return UnsafeRawBufferPointer(buffer)
  }
  parameters.start = raw("start")
  parameters.end = raw("end")
  parameters.prefix = raw("prefix")
  parameters.limit = raw("limit")
  parameters.order = raw("order")
  parameters.columns = raw("columns")
  parameters.cursor = raw("cursor")
  try writer.scan(table, parameters)
  return writer.bytes
}
