import FSPrimitives
import TestScale
import Testing

@testable import FSStore

/// Compares random operations with a sorted array, interleaved with checkpoints, evictions, injected misses, restarts
/// and crashes.
@Suite struct ModelTests {
  @Test(arguments: [UInt64(1), 2, 3, 4])
  func randomOperationsMatchTheModel(seed: UInt64) throws {
    var world = try World(seed: seed)
    for _ in 0..<scaled(12_000, long: 250_000) { try world.step() }
    try world.compareAll()
    try world.emptyAndReclaim()
    for kind in world.happened { #expect(kind.value > 0, "\(kind.key) never happened") }
  }

  /// Odd seeds compact eagerly, which puts large records into compact leaves too.
  @Test(arguments: [UInt64(1), 2, 3, 4])
  func randomOperationsOnCompactLeavesMatchTheModel(seed: UInt64) throws {
    var world = try World(seed: seed, compacts: true)
    for _ in 0..<scaled(6_000, long: 150_000) { try world.step() }
    try world.compareAll()
    try world.emptyAndReclaim()
    #expect(world.happened["compact leaf", default: 0] > 0)
  }
}

/// The shard for the rows at or after `World.boundary`.
private let upper = ShardID(8)

private struct World {
  var random: SeededRandom
  let harness: Harness
  var now = Model()
  /// The contents of the newest durable checkpoint.
  var durable = Model()
  /// The number of distinct keys to draw from.
  var spread: UInt64 = 3_000
  var happened = [
    "checkpoint": 0, "crash": 0, "reopen": 0, "miss": 0, "long value": 0, "scan": 0, "merge": 0, "retain": 0,
    "between": 0, "range": 0, "all reclaimed": 0, "fast path": 0, "prefetched": 0, "split": 0, "join": 0, "load": 0,
    "rejected load": 0, "load during a checkpoint": 0, "load finished": 0,
  ]
  /// While set, the rows at or after this key are in the shard `upper`.
  var boundary: [UInt8]?
  /// The rows still to be loaded into `upper`, in order.
  var toLoad: [Row] = []
  /// Incremented for each retained value, like a version number.
  var retainedCount: UInt64 = 0

  /// Whether most rows are small, and leaves may be compact.
  let compacts: Bool

  init(seed: UInt64, compacts: Bool = false) throws {
    self.compacts = compacts
    random = SeededRandom(seed: seed)
    var limits = defaultLimits()
    limits.missChance = 30
    limits.missSeed = seed
    limits.compactsEagerly = compacts && seed % 2 == 1
    harness = try Harness(limits: limits, compacts: compacts)
    try harness.create()
    try harness.create(upper)
    for _ in 0..<(compacts ? 3_000 : 0) { try put() }
    try harness.checkpoint()
    durable = now
  }

  mutating func step() throws {
    switch random.below(10_000) {
    case 0..<3_900: try put()
    case 3_900..<4_000: try putPrefetched()
    case 4_000..<4_500: try retainOld()
    case 4_500..<7_500: try delete()
    case 7_500..<9_870: try get()
    case 9_870..<9_880: try splitAndJoin()
    case 9_880..<9_900: try reclaim()
    case 9_900..<9_960: try scan()
    case 9_960..<9_985: try checkpoint()
    case 9_985..<9_990: try reopen()
    case 9_990..<9_994: try crash()
    case 9_994..<9_997: harness.store.evictAll()
    case 9_997..<9_999: try deleteRange()
    default: spread = [30, 500, 3_000, 8_000][Int(random.below(4))]
    }
  }

  private mutating func key() -> [UInt8] {
    let n = Int(random.below(spread))
    if compacts, n % 50 > 1 { return smallKey(n) }
    switch n % 5 {
    case 0: return withUnsafeBytes(of: UInt32(n).bigEndian) { Array($0) } + [0, 0]
    case 1: return withUnsafeBytes(of: UInt32(n).bigEndian) { Array($0) }
    case 2: return numbered(n) + filled(n % 700, 1)
    default: return numbered(n)
    }
  }

  /// Groups of keys have long prefixes, so that a leaf's prefix often shortens. Keys tie in their heads and differ in trailing zeros.
  private func smallKey(_ n: Int) -> [UInt8] {
    let group = n / 700
    let number = withUnsafeBytes(of: UInt16(n / 4).bigEndian) { Array($0) }
    let zeros = [UInt8](repeating: 0, count: n % 97 == 0 ? 55 + n % 12 : 1 + n % 4 * 3)
    return [0x20 + UInt8(group / 3), UInt8(group)] + filled(group * 7 % 40, group) + number + zeros
  }

  /// Returns the shard that holds a key.
  private func owner(_ key: [UInt8]) -> ShardID {
    guard let boundary, !key.precedes(boundary) else { return shard }
    return upper
  }

  private mutating func value() -> [UInt8] {
    let n = Int(random.below(1_000_000))
    if compacts, !random.chance(1, outOf: 60) {
      let version = random.chance(1, outOf: 10) ? n % 40 : 0
      return Array((filled(24, version) + filled(40, n)).prefix(random.chance(1, outOf: 8) ? n % 65 : 26))
    }
    if random.chance(1, outOf: 300) {
      happened["long value", default: 0] += 1
      return filled(4_000 + n % 60_000, n)
    }
    return filled(random.chance(1, outOf: 10) ? n % 3_000 : n % 150, n)
  }

  private mutating func put() throws {
    let (key, value) = (key(), value())
    try readBeforeWrite(key)
    try harness.put(key, value, in: owner(key))
    now.put(key, value)
  }

  /// Prefetches several leaves together, as for the commands of a log entry, then puts the rows, sometimes with other
  /// operations in between.
  private mutating func putPrefetched() throws {
    let keys = (0..<8).map { _ in key() }
    let bytes = UnsafeMutableRawBufferPointer.allocate(byteCount: keys.reduce(0) { $0 + $1.count }, alignment: 8)
    defer { bytes.deallocate() }
    bytes.copyBytes(from: keys.joined())
    var ahead: [PrefetchKey] = []
    var start = 0
    for key in keys {
      let part = UnsafeRawBufferPointer(rebasing: bytes[start..<start + key.count])
      ahead.append(PrefetchKey(key: part, recordCount: 100))
      start += key.count
    }
    ahead.withUnsafeMutableBufferPointer { harness.store.prefetchLeaves(shard, $0) }
    for (key, ahead) in zip(keys, ahead) {
      let value = value()
      if random.chance(1, outOf: 2) { try disturb() }
      if let before = try harness.putFast(key, value, ahead: ahead.leaf) {
        #expect(before == now.get(key))
        happened["fast path", default: 0] += 1
        if ahead.leaf.frame != nil { happened["prefetched", default: 0] += 1 }
      } else {
        try harness.put(key, value)
      }
      now.put(key, value)
    }
  }

  private mutating func disturb() throws {
    switch random.below(40) {
    case 0: harness.store.evictAll()
    case 1: try checkpoint()
    case 2: try deleteRange()
    case 3: try reclaim()
    case 4..<12: try delete()
    case 12..<16: try retainOld()
    case 16..<24: try put()
    default: try get()
    }
  }

  /// Replaces or deletes a row and retains its old value under a key that sorts after all others.
  private mutating func retainOld() throws {
    let place = now.place(key()).index
    guard place < now.rows.count, now.rows[place].key[0] != 0xF0 else { return }
    happened["retain", default: 0] += 1
    let old = now.rows[place]
    retainedCount += 1
    let retainedKey = [0xF0] + withUnsafeBytes(of: retainedCount.bigEndian) { Array($0) }
    let value = random.chance(1, outOf: 3) ? nil : value()
    try readBeforeWrite(old.key)
    guard now.get(old.key) == old.value else { return }
    try harness.replace(old.key, by: value, retainingOldAs: retainedKey)
    if let value { now.put(old.key, value) } else { _ = now.delete(old.key) }
    now.put(retainedKey, old.value)
    // Delete old retained values so that they do not accumulate.
    while now.rows.last?.key[0] == 0xF0, retainedCount > 200, random.chance(4, outOf: 5) {
      let oldest = now.rows[now.place([0xF0]).index].key
      #expect(try harness.delete(oldest) == now.delete(oldest))
    }
  }

  private mutating func delete() throws {
    // Some deletes remove a run of adjacent keys, so that pages become empty.
    let key = key()
    let first = now.place(key).index
    let run = random.chance(1, outOf: 200) ? Int(random.below(300)) : 0
    let keys = now.rows[first..<min(first + run, now.rows.count)].map(\.key)
    let before = harness.store.statistics.livePages
    for key in keys + [key] {
      try readBeforeWrite(key)
      #expect(try harness.delete(key, in: owner(key)) == now.delete(key))
    }
    if harness.store.statistics.livePages < before { happened["merge", default: 0] += 1 }
  }

  /// Usually reads a key before it is written, as commands do. Sometimes another operation intervenes and invalidates
  /// the cached walk.
  private mutating func readBeforeWrite(_ key: [UInt8]) throws {
    guard random.chance(3, outOf: 4) else { return }
    #expect(try harness.getToWrite(key, in: owner(key)) == now.get(key))
    guard random.chance(1, outOf: 8) else { return }
    happened["between", default: 0] += 1
    switch random.below(5) {
    case 0: harness.store.evictAll()
    case 1: try harness.setMetadata([UInt8(random.below(256))])
    case 2:
      let (other, value) = (self.key(), value())
      try harness.put(other, value, in: owner(other))
      now.put(other, value)
    case 3:
      let other = self.key()
      #expect(try harness.delete(other, in: owner(other)) == now.delete(other))
    default: #expect(try harness.getToWrite(self.key() + [0]) == nil)
    }
  }

  /// Deletes a random range, from a few rows to nearly all.
  private mutating func deleteRange() throws {
    happened["range", default: 0] += 1
    let from = key()
    let start = now.place(from).index
    let count = Int(random.below(random.chance(1, outOf: 3) ? 10 : UInt64(now.rows.count + 2)))
    let to = start + count < now.rows.count ? now.rows[start + count].key : [0xF8]
    guard from.lexicographicallyPrecedes(to) else { return }  // the range is empty
    try harness.deleteRange(from, to, &now)
    harness.store.checkInvariants()
  }

  private mutating func reclaim() throws {
    let waited = harness.store.discardedCount ?? 1 > 0
    let isDone = try harness.reclaim(pagesMax: Int(random.below(100)))
    if waited, isDone { happened["all reclaimed", default: 0] += 1 }
  }

  private mutating func get() throws {
    let key = key()
    #expect(try harness.get(key, in: owner(key)) == now.get(key))
  }

  private mutating func scan() throws {
    happened["scan", default: 0] += 1
    let key = key()
    let place = now.place(key).index
    let forward = random.chance(1, outOf: 2)
    let expected = forward ? Array(now.rows[place...].prefix(50)) : Array(now.rows[..<place].suffix(50).reversed())
    let cursor = try harness.retry { () throws(PageMissing) in try harness.store.cursor(shard) }
    var isOn = try seek(cursor, key, forward: forward)
    var found: [Row] = []
    while isOn, found.count < 50 {
      found.append(
        try harness.retry { () throws(PageMissing) in
          Row(key: Array(try cursor.key()), value: Array(try cursor.value()))
        })
      isOn = try harness.retry { () throws(PageMissing) in try forward ? cursor.next() : cursor.previous() }
    }
    #expect(found == expected)
    guard compacts else { return }
    let end = min(now.rows.count, place + Int(random.below(400)))
    let inRuns = try harness.rowsInRuns(key, end < now.rows.count ? now.rows[end].key : [0xFF], forward: forward)
    #expect(inRuns == (forward ? Array(now.rows[place..<end]) : now.rows[place..<end].reversed()))
  }

  private func seek(_ cursor: Cursor, _ key: [UInt8], forward: Bool) throws -> Bool {
    try harness.retry { () throws(PageMissing) -> Bool in
      try withBytes(key) { key throws(PageMissing) -> Bool in
        if forward { return try cursor.seek(atOrAfter: key) }
        return try cursor.seek(before: key)
      }
    }
  }

  /// Performs a write that is concurrent with a checkpoint.
  private mutating func write() throws {
    guard toLoad.isEmpty else {
      happened["load during a checkpoint", default: 0] += 1
      return try load()
    }
    try random.chance(1, outOf: 2) ? put() : delete()
  }

  /// Runs a checkpoint with concurrent writes.
  private mutating func checkpoint() throws {
    happened["checkpoint", default: 0] += 1
    let frozen = now
    var finished = false
    try harness.checkpoint { effect in
      if case .finished = effect { finished = true }
      if random.chance(1, outOf: 4) { try write() }
      return true
    }
    #expect(finished)
    durable = frozen
    let report = harness.verify()
    #expect(report.findings == [])
    if report.compactLeaves > 0 { happened["compact leaf", default: 0] += 1 }
    #expect(report.shards.reduce(0) { $0 + $1.rows } == UInt64(durable.rows.count))
    #expect(report.shards.reduce(0) { $0 + $1.bytes } == UInt64(durable.bytes))
    harness.store.checkInvariants()
  }

  private mutating func reopen() throws {
    happened["reopen", default: 0] += 1
    happened["miss", default: 0] += harness.loads
    try harness.reopen()
    now = durable
    try compareAll()
    try joinAgain()
  }

  /// Cuts the power during a checkpoint. Either the old or the new checkpoint must survive.
  private mutating func crash() throws {
    happened["crash", default: 0] += 1
    let frozen = now
    var left = Int(random.below(60))
    try harness.checkpoint { _ in
      if random.chance(1, outOf: 4) { try write() }
      left -= 1
      return left > 0
    }
    harness.disk.crash(&random)
    try harness.reopen()
    let rows = try harness.rows() + harness.rows(in: upper)
    #expect(rows == durable.rows || rows == frozen.rows)
    if rows != durable.rows { durable = frozen }
    now = durable
    #expect(harness.verify().findings == [])
    try joinAgain()
  }

  /// Deletes all rows and checks that no page is leaked.
  mutating func emptyAndReclaim() throws {
    try harness.deleteRange([], [0xFF], &now)
    #expect(try harness.reclaim())
    try compareAll()
    for _ in 0..<3 { try checkpoint() }
    try harness.deleteRange([], [0xFF], &now)
    #expect(try harness.reclaim())
    #expect(harness.store.statistics.livePages == 2 + 1 + 1, "superblocks, the directory's leaf, a bitmap page")
  }

  func compareAll() throws {
    #expect(try harness.rows() + harness.rows(in: upper) == now.rows)
    #expect(try harness.rowsBackwards(in: upper) + harness.rowsBackwards() == now.rows.reversed())
    let counts = try [shard, upper].map { shard in
      try harness.retry { () throws(PageMissing) in try harness.store.statistics(of: shard) }
    }
    #expect(counts.reduce(0) { $0 + ($1?.rows ?? 0) } == UInt64(now.rows.count))
    #expect(counts.reduce(0) { $0 + ($1?.bytes ?? 0) } == UInt64(now.bytes))
  }
}

// MARK: Moving ranges between two shards

extension World {
  /// Moves the rows at or after a random key to another shard, sometimes reloads them there, and moves them back.
  fileprivate mutating func splitAndJoin() throws {
    happened["split", default: 0] += 1
    let key = key()
    try harness.moveRange(key, [0xF8], of: shard, into: upper)
    boundary = key
    harness.store.checkInvariants()
    try runRandomOperations()
    if random.chance(2, outOf: 3) { try reload() }
    try runRandomOperations()
    try compareAll()
    try joinAgain()
    try compareAll()
  }

  /// Gathers all rows in one shard. A restart may have restored any earlier division of the rows, or none.
  private mutating func joinAgain() throws {
    if boundary != nil { happened["join", default: 0] += 1 }
    if let first = try harness.rows(in: upper).first {
      try harness.moveRange([], first.key, of: shard, into: upper)
      try harness.moveRange([], [0xF8], of: upper, into: shard)
    }
    (boundary, toLoad) = (nil, [])
    harness.store.checkInvariants()
  }

  private mutating func runRandomOperations() throws {
    for _ in 0..<random.below(6) where boundary != nil {
      switch random.below(16) {
      case 0: harness.store.evictAll()
      case 1, 2: try checkpoint()
      case 3: try reopen()
      case 4: try crash()
      default: try write()
      }
    }
  }

  /// Deletes the rows of `upper` and bulk loads them again, as when installing a snapshot.
  private mutating func reload() throws {
    guard let boundary else { return }
    let rows = Array(now.rows[now.place(boundary).index...])
    try harness.deleteRange(boundary, [0xF8], &now, in: upper)
    toLoad = rows
    while !toLoad.isEmpty {
      try load()
      try runRandomOperations()
    }
    if self.boundary != nil { happened["load finished", default: 0] += 1 }
  }

  private mutating func load() throws {
    happened["load", default: 0] += 1
    let rows = Array(toLoad.prefix(1 + Int(random.below(300))))
    if rows.count > 1, random.chance(1, outOf: 4) {
      happened["rejected load", default: 0] += 1
      #expect(throws: AppendFailure.rejected(.notAscending(row: 1))) {
        try harness.append(rows.reversed(), in: upper)
      }
    }
    try harness.append(rows, in: upper)
    for row in rows { now.put(row.key, row.value) }
    toLoad.removeFirst(rows.count)
    if random.chance(1, outOf: 8) { harness.store.checkInvariants() }
  }
}
