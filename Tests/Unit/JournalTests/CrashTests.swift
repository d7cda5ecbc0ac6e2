import FSPrimitives
import FSRaft
import TestScale
import Testing

@testable import FSJournal

/// Seeded cycles of work, crash and recovery. Recovery must return everything reported as persisted, plus a prefix of
/// the rest.
@Suite struct CrashTests {
  /// Counts of the situations that the seeds reached, so that a run that exercises nothing fails.
  struct Coverage {
    var crashes = 0
    var tornTails = 0
    var freed: UInt64 = 0
    var replaced = 0
    var spanning = 0
    var recordsKept = 0
    var loads = 0
    var failedLoads = 0
    var taken = 0
    var installed = 0
    var installedFound = 0
    /// The number of carried entries, and the number of crashes in each stage of a carry.
    var carried: UInt64 = 0
    var crashesCarrying: [Carry.Stage: Int] = [:]
  }

  @Test func recoveryReturnsAllPersistedRecordsAndAPrefixOfTheRest() throws {
    var coverage = Coverage()
    for seed in 1...scaled(UInt64(40), long: 300) { try run(seed: seed, &coverage) }
    #expect(coverage.crashes > scaled(130, long: 1000))
    #expect(coverage.tornTails > scaled(40, long: 300))
    #expect(coverage.freed > scaled(65, long: 500))
    #expect(coverage.replaced > scaled(65, long: 500))
    #expect(coverage.spanning > scaled(25, long: 200))
    #expect(coverage.loads > scaled(40, long: 300))
    #expect(coverage.taken > scaled(40, long: 300))
  }

  /// Adds log restarts after snapshots.
  @Test func aLogWithSnapshotsSurvivesCrashes() throws {
    var coverage = Coverage()
    for seed in 1...scaled(UInt64(25), long: 300) { try run(seed: 10_000 + seed, installs: true, &coverage) }
    #expect(coverage.installed > scaled(80, long: 1000))
    #expect(coverage.installedFound > scaled(25, long: 300))
    #expect(coverage.freed > scaled(25, long: 300))
  }

  /// Uses regular segments that are larger than the startup segments.
  @Test func aLogWithSmallStartupSegmentsSurvivesCrashes() throws {
    var coverage = Coverage()
    for seed in 1...scaled(UInt64(6), long: 60) {
      try run(seed: 20_000 + seed, settings: Harness.settingsWithStartFiles(), sizeFactor: 12, &coverage)
    }
    #expect(coverage.tornTails > scaled(5, long: 50))
    #expect(coverage.freed > scaled(5, long: 50))
  }

  /// Adds groups that stay idle for long, so that their entries are carried and crashes interrupt the carry.
  @Test func aLogWithIdleGroupsSurvivesCrashes() throws {
    var coverage = Coverage()
    for seed in 1...scaled(UInt64(16), long: 600) {
      try run(seed: 30_000 + seed, installs: seed % 4 == 0, stops: true, &coverage)
    }
    #expect(coverage.carried > scaled(30, long: 1500))
    for stage in [Carry.Stage.reading, .writing, .written] {
      #expect(coverage.crashesCarrying[stage, default: 0] > scaled(0, long: 50), "\(stage)")
    }
  }

  private func run(
    seed: UInt64, installs: Bool = false, stops: Bool = false,
    settings given: JournalSettings = Harness.smallSettings(),
    sizeFactor: Int = 1, _ coverage: inout Coverage
  ) throws {
    var random = SeededRandom(seed: seed)
    var settings = given
    settings.writesInFlightMax = 1 + Int(random.below(4))
    let harness = try Harness(settings)
    var worker = Worker(shards: 1 + random.below(5), random: random.fork())
    worker.installs = installs
    worker.stops = stops
    worker.sizeFactor = sizeFactor
    harness.append(99, hardState: hardState(seed, 2))
    for _ in 0..<(2 + random.below(6)) {
      worker.eagerness = 1 + random.below(10)
      for _ in 0..<random.below(stops ? 300 : 120) {
        worker.act(on: harness, &coverage)
        if !harness.faults.isEmpty { Issue.record("seed \(seed): fault") }
      }
      // Half of the crashes happen during a carry, if one starts soon.
      if stops, random.chance(1, outOf: 2) {
        for _ in 0..<300 where harness.journal.carry.stage == .idle { worker.act(on: harness, &coverage) }
        for _ in 0..<random.below(12) { worker.act(on: harness, &coverage) }
      }
      if random.chance(1, outOf: 2) { harness.wipeFreeFiles() }
      harness.disk.crash(&random)
      coverage.crashes += 1
      coverage.freed += harness.journal.statistics.segmentsFreed
      coverage.carried += harness.journal.statistics.entriesCarried
      coverage.crashesCarrying[harness.journal.carry.stage, default: 0] += 1
      let recovered: RecoveredJournal
      do {
        recovered = try harness.restart()
      } catch {
        Issue.record("seed \(seed): recovery failed: \(error)")
        return
      }
      if recovered.tornTail != nil { coverage.tornTails += 1 }
      coverage.installedFound += recovered.shards.count { $0.installed != nil }
    }
    coverage.taken += harness.takenCount
    harness.settle()
    try worker.readAllBack(harness, seed: seed, &coverage)
  }
}

/// Generates a node's workload: valid Raft persist requests, checkpoints, and completions in any order.
struct Worker {
  let shards: UInt64
  var random: SeededRandom
  /// The probability, in tenths, of completing a write.
  var eagerness: UInt64 = 10
  /// Whether a snapshot occasionally replaces a shard's log.
  var installs = false
  /// Whether only one group writes at a time while the others stay idle.
  var stops = false
  private var working: UInt64 = 1
  /// The multiplier for entry sizes.
  var sizeFactor = 1

  init(shards: UInt64, random: SeededRandom) {
    self.shards = shards
    self.random = random
  }

  private mutating func pickShard() -> UInt64 {
    !stops || random.chance(1, outOf: 60) ? 1 + random.below(shards) : working
  }

  /// Switches to another active group. All but the last few entries of the previous one are checkpointed and held.
  private mutating func switchActiveGroup(_ harness: Harness) {
    if let indexes = coverable(harness, working) {
      let index = max(indexes.lowerBound, indexes.upperBound - min(indexes.upperBound, random.below(4)))
      harness.checkpoint(working, index, hardState: harness.checkpoints[ShardID(working)]?.hardState)
      harness.hold(working, index)
    }
    working = 1 + random.below(shards)
  }

  mutating func act(on harness: Harness, _ coverage: inout CrashTests.Coverage) {
    if stops, random.chance(1, outOf: 60) { switchActiveGroup(harness) }
    switch random.below(20) {
    case 0..<7: request(harness, &coverage)
    case 7..<9: harness.turn()
    case 9..<14: if random.below(10) < eagerness { completeAWrite(harness) }
    case 14: if !harness.preparations.isEmpty { harness.completePreparation() }
    case 15, 16: checkpointOrHold(harness)
    case 17: harness.advance(.milliseconds(1 + random.below(12)))
    case 18: load(harness, &coverage)
    default: harness.completeReads()
    }
  }

  private mutating func completeAWrite(_ harness: Harness) {
    guard !harness.disk.pending.isEmpty else { return }
    let pick = random.chance(2, outOf: 3) ? 0 : Int(random.below(UInt64(harness.disk.pending.count)))
    harness.completeWrite(harness.disk.pending[pick].write.id)
  }

  private mutating func request(_ harness: Harness, _ coverage: inout CrashTests.Coverage) {
    let shard = pickShard()
    let state = harness.model.newest[ShardID(shard)] ?? LogModel.Shard()
    var term = max(state.hardState?.term.rawValue ?? 0, state.entries.last?.term.rawValue ?? 1, 1)
    var vote: HardState?
    if random.chance(1, outOf: 4) {
      term += 1
      vote = hardState(term, random.chance(1, outOf: 2) ? UInt32(1 + random.below(3)) : nil)
    }
    let committed = self.committed(harness, shard)
    let last = UInt64(state.last)
    if installs, random.chance(1, outOf: 12) {
      coverage.installed += 1
      let position = LogPosition(index: LogIndex(last + 1 + random.below(20)), term: Term(term + 1))
      harness.append(shard, hardState: hardState(term + 1), installed: position)
      return
    }
    var first = last + 1
    if last > committed, random.chance(1, outOf: 5) {
      first = committed + 1 + random.below(last - committed)
      coverage.replaced += 1
      if vote == nil {
        term += 1
        vote = hardState(term)
      }
    }
    let entries = (0..<random.below(4)).map { entry(first + $0, term, sizeFactor * size(&coverage)) }
    if vote == nil, entries.isEmpty, first != last + 1 { return }
    harness.append(shard, hardState: vote, entries)
  }

  private mutating func size(_ coverage: inout CrashTests.Coverage) -> Int {
    switch random.below(40) {
    case 0:
      coverage.spanning += 1
      return 40_000 + Int(random.below(60_000))
    case 1..<6: return Int(random.below(9000))
    default: return Int(random.below(200))
    }
  }

  /// Returns the index through which entries are never replaced.
  private func committed(_ harness: Harness, _ shard: UInt64) -> UInt64 {
    let checkpointed = harness.checkpoints[ShardID(shard)]?.appliedIndex.rawValue ?? 0
    let committed = harness.committed[ShardID(shard)]?.rawValue ?? 0
    let base = UInt64(harness.model.newest[ShardID(shard)]?.base ?? 0)
    return max(checkpointed, harness.held[ShardID(shard)]?.rawValue ?? 0, committed, base)
  }

  /// Returns the valid indexes for a checkpoint or for `held`: those that are durable and not about to be replaced.
  private func coverable(_ harness: Harness, _ shard: UInt64) -> ClosedRange<UInt64>? {
    let state = harness.model.durable[ShardID(shard)] ?? LogModel.Shard()
    let newest = harness.model.newest[ShardID(shard)] ?? LogModel.Shard()
    guard state.base == newest.base else { return nil }
    let same = UInt64(state.base + zip(state.entries, newest.entries).prefix { $0 == $1 }.count)
    let from = committed(harness, shard)
    return same >= from ? from...same : nil
  }

  private mutating func checkpointOrHold(_ harness: Harness) {
    let shard = pickShard()
    guard let indexes = coverable(harness, shard) else { return }
    let index = indexes.lowerBound + random.below(UInt64(indexes.count))
    let state = harness.model.durable[ShardID(shard)] ?? LogModel.Shard()
    let newest = harness.model.newest[ShardID(shard)] ?? LogModel.Shard()
    if index > newest.base, random.chance(1, outOf: 2) {
      harness.commit(shard, index, term: newest.entries[Int(index) - newest.base - 1].term.rawValue)
    }
    if random.chance(1, outOf: 2) {
      let hardState = random.chance(1, outOf: 2) ? state.hardState : nil
      let kept = harness.checkpoints[ShardID(shard)]?.hardState
      harness.checkpoint(shard, index, hardState: hardState ?? kept)
    } else {
      harness.hold(shard, index)
    }
  }

  private mutating func load(_ harness: Harness, _ coverage: inout CrashTests.Coverage) {
    let shard = 1 + random.below(shards)
    guard let indexes = harness.journal.indexes(of: ShardID(shard)) else { return }
    let span = indexes.upperBound.rawValue - indexes.lowerBound.rawValue + 1
    let from = indexes.lowerBound + random.below(span)
    harness.journal.load(
      LoadRequest(shard: ShardID(shard), id: 1, from: from, through: from + random.below(20), bytesMax: 50_000),
      into: &harness.effects)
    harness.turn()
    check(harness, &coverage)
  }

  /// Checks that loads returned contiguous entries, or failed only because the entries are gone.
  private func check(_ harness: Harness, _ coverage: inout CrashTests.Coverage) {
    for (request, entries) in harness.loaded {
      coverage.loads += 1
      #expect(entries.first?.index == request.from)
      #expect(zip(entries, entries.dropFirst()).allSatisfy { $1.index == $0.index.next })
    }
    for (_, failure) in harness.loadFailures {
      coverage.failedLoads += 1
      #expect(failure == .notHere)
    }
    harness.loaded = []
    harness.loadFailures = []
  }

  /// Reads back all entries still in the log and compares them with the model, once everything is durable.
  mutating func readAllBack(_ harness: Harness, seed: UInt64, _ coverage: inout CrashTests.Coverage) throws {
    check(harness, &coverage)
    for shard in 1...shards {
      guard let indexes = harness.journal.indexes(of: ShardID(shard)) else { continue }
      var next = max(indexes.lowerBound, harness.journal.firstIndex(of: ShardID(shard)))
      let model = harness.model.durable[ShardID(shard)]!
      #expect(UInt64(model.last) == indexes.upperBound.rawValue)
      while next <= indexes.upperBound {
        harness.journal.load(
          LoadRequest(shard: ShardID(shard), id: 2, from: next, through: indexes.upperBound, bytesMax: 64_000),
          into: &harness.effects)
        harness.turn()
        harness.completeReads()
        guard let (_, entries) = harness.loaded.popLast() else {
          Issue.record("seed \(seed): \(harness.loadFailures)")
          return
        }
        for entry in entries {
          #expect(entry == model.entries[Int(entry.index.rawValue) - model.base - 1], "seed \(seed)")
        }
        coverage.loads += 1
        next = entries.last!.index.next
      }
    }
  }
}
