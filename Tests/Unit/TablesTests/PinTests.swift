import FSPrimitives
import TestScale
import Testing

@testable import FSSchema
@testable import FSTables

/// Pinned snapshots, with and without `history-retention`.
@Suite struct PinTests {
  private func pin(_ shard: inout Shard, _ milliseconds: UInt32 = 1000, owner: String = "ada") throws -> SnapshotPin {
    let reply = try shard.apply { (writer) throws(Rejection) in
      try writer.pin(owner: owner, milliseconds: milliseconds)
    }
    guard case .pinned(let pin) = reply else { throw NotPinned(reply: reply) }
    return pin
  }

  private struct NotPinned: Error { var reply: CommandResult }

  private func release(_ shard: inout Shard, _ pin: SnapshotPin) throws -> CommandResult {
    try shard.apply { (writer) throws(Rejection) in writer.release(pin.version) }
  }

  private func settle(_ shard: inout Shard, _ elapsed: UInt32 = 0, retention: UInt32 = 0) {
    if shard.advance(elapsed, retention: retention) { return }
    while !shard.advance(0, retention: retention) {}
  }

  @Test func pinnedVersionsAreRetainedUntilReleased() throws {
    var shard = Shard()
    let table = try shard.create(simple)
    for key in ["a", "b"] { _ = try shard.put(table, key, "{\"v\":\"1\"}") }
    let pin = try pin(&shard)
    #expect(pin.owner == "ada" && pin.version.rawValue == shard.version && shard.machine.catalog.pins == [pin])
    _ = try shard.put(table, "a", "{\"v\":\"2\"}")
    _ = try shard.delete(table, "b")
    settle(&shard, 400)
    _ = try shard.put(table, "a", "{\"v\":\"3\"}")
    settle(&shard, 400)
    let rows = "{\"k\":\"a\",\"v\":\"1\",\"n\":null},{\"k\":\"b\",\"v\":\"1\",\"n\":null}"
    #expect(try shard.scan(table, [:], at: pin.version.rawValue).json == "{\"rows\":[\(rows)]}")
    let before = try shard.get(table, "a", at: pin.version.rawValue - 1)
    #expect(before.outcome == .snapshotTooOld(horizon: pin.version))
    shard.checkInvariants()
    #expect(try release(&shard, pin) == .released)
    #expect(try release(&shard, pin) == .pinNotFound)
    settle(&shard)
    #expect(!shard.machine.totals.history.isRetained && shard.machine.catalog.pins.isEmpty)
    #expect(shard.entries().allSatisfy { $0.key[0] == StateKey.rowKind }, "no history remains")
    shard.checkInvariants()
  }

  @Test func aPinExpiresOnTheShardClock() throws {
    var shard = Shard()
    let table = try shard.create(simple)
    _ = try shard.put(table, "a", "{\"v\":\"1\"}")
    let pin = try pin(&shard, 1000)
    _ = try shard.put(table, "a", "{\"v\":\"2\"}")
    settle(&shard, 999)
    #expect(try shard.get(table, "a", at: pin.version.rawValue).json.contains("\"1\""))
    settle(&shard, 1)
    #expect(shard.machine.catalog.pins.isEmpty && shard.machine.totals.history.records == 0)
    #expect(try shard.get(table, "a", at: pin.version.rawValue).json == "")
    shard.checkInvariants()
  }

  @Test func renewalMovesTheExpiryOfOnePin() throws {
    var shard = Shard()
    let table = try shard.create(simple)
    _ = try shard.put(table, "a", "{\"v\":\"1\"}")
    var renewed = try pin(&shard, 1000)
    _ = try pin(&shard, 1000)
    _ = try shard.put(table, "a", "{\"v\":\"2\"}")
    let version = renewed.version
    func renew() throws -> CommandResult {
      try shard.apply { (writer) throws(Rejection) in try writer.renew(version, milliseconds: 500) }
    }
    settle(&shard, 900)
    #expect(try renew() == .renewed)
    settle(&shard, 499)
    renewed.until += 400
    #expect(shard.machine.catalog.pins == [renewed])
    #expect(try shard.get(table, "a", at: version.rawValue).json.contains("\"1\""))
    shard.checkInvariants()
    settle(&shard, 1)
    #expect(try renew() == .pinNotFound)
    #expect(shard.machine.catalog.pins.isEmpty)
  }

  @Test func thereIsALimitOnPins() throws {
    var shard = Shard()
    var pins: [SnapshotPin] = []
    for _ in 0..<TableLimits.pinsMax { pins.append(try pin(&shard)) }
    #expect(throws: NotPinned.self) { try pin(&shard) }
    #expect(try release(&shard, pins[7]) == .released)
    _ = try pin(&shard)
    for bad in ["", String(repeating: "a", count: TableLimits.pinOwnerBytesMax + 1)] {
      #expect(throws: Rejection.self) { try pin(&shard, owner: bad) }
    }
    for bad in [0, TableLimits.pinMillisecondsMax + 1] { #expect(throws: Rejection.self) { try pin(&shard, bad) } }
    shard.checkInvariants()
  }

  /// While pins and the retention setting change at random, every pinned snapshot stays readable and unchanged.
  @Test(arguments: scaled([1], long: Array(1...10) as [UInt64]))
  func aPinnedSnapshotIsNeverTooOld(seed: UInt64) throws {
    var shard = Shard(coolPercent: 4, seed: seed)
    let table = try shard.create(simple)
    var random = SeededRandom(seed: seed)
    var rows: [String: String] = [:]
    var pinned: [(pin: SnapshotPin, json: String)] = []
    var compared = 0
    for _ in 0..<1200 {
      let key = "k\(random.below(20))"
      if random.chance(1, outOf: 3), rows.removeValue(forKey: key) != nil {
        _ = try shard.delete(table, key)
      } else {
        rows[key] = String(repeating: "x", count: Int(random.below(300)))
        _ = try shard.put(table, key, "{\"v\":\"\(rows[key] ?? "")\"}")
      }
      if random.chance(1, outOf: 15), pinned.count < 10 {
        pinned.append((try pin(&shard, 1 + UInt32(random.below(3000))), try shard.scan(table, [:]).json))
      }
      if random.chance(1, outOf: 30), !pinned.isEmpty {
        let gone = pinned.remove(at: Int(random.below(UInt64(pinned.count))))
        #expect(try release(&shard, gone.pin) == .released)
      }
      guard random.chance(1, outOf: 10) else { continue }
      _ = shard.advance(UInt32(random.below(300)), retention: random.chance(1, outOf: 2) ? 0 : 500)
      let clock = shard.machine.totals.history.clock
      pinned.removeAll { $0.pin.until <= clock }
      #expect(shard.machine.catalog.pins == pinned.map(\.pin))
      for (pin, json) in pinned {
        compared += 1
        #expect(try shard.scan(table, [:], at: pin.version.rawValue).json == json)
      }
    }
    #expect(compared > 100)
    shard.checkInvariants()
    settle(&shard, 10_000)
    #expect(shard.entries().allSatisfy { $0.key[0] == StateKey.rowKind })
    shard.checkInvariants()
  }
}
