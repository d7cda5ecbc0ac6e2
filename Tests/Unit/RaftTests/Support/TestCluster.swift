// A seeded, single-threaded simulation of three replicas with virtual time, clock drift, an unreliable network, slow
// disks and crashes. Most seeds also change the membership among five machines.

import FSPrimitives

@testable import FSRaft

final class TestCluster {
  struct Replica {
    var member: Member
    var group: RaftGroup?
    var disk = TestDisk()
    /// The last index delivered to the state machine.
    var applied = LogIndex.zero
    /// The oldest entry that the journal has.
    var logStart = LogIndex(1)
    /// The last snapshot installed since startup, possibly not durably, and the applied index before it.
    var snapshot = LogIndex.zero
    var appliedBefore = LogIndex.zero
    var snapshotAgainAt: UInt64 = 0
    /// The boot number. Events from an earlier boot are ignored.
    var boot = 0
    /// Whether the replica is an initial voter. Other replicas start without a configuration.
    var isInitialVoter: Bool
    var pausedUntil: UInt64 = 0
    /// The replica's clock runs at `rate` / 1000 of real time, starting from `offset`.
    var rate: UInt64
    var offset: UInt64
    /// The real time of the replica's next queued tick.
    var tickAt = UInt64.max
  }

  enum Action {
    case deliver(RaftMessage)
    case persisted(Int, boot: Int, PersistID)
    case applied(Int, boot: Int, LogIndex)
    case loaded(Int, boot: Int, LoadRequest)
    case snapshot(Int, SnapshotMark)
    case tick(Int, boot: Int)
    case start(Int)
    case fault
    case client
  }

  /// The fault profile of a run, drawn once. Some seeds disable some kinds of fault.
  struct FaultProfile {
    var lossPerMille: UInt64
    var duplicatesPerMille: UInt64
    var delayMax: UInt64
    var persistMax: UInt64
    var faultEvery: UInt64
    var hasCrashes: Bool
    var dropsLog: Bool
    var hasChurn: Bool
  }

  let configuration = Configuration(voters: [member(1), member(2), member(3)])
  let settings: RaftSettings
  let profile: FaultProfile
  private let diskTime: UInt64?
  var time: UInt64 = 0
  var random: SeededRandom
  var replicas: [Replica] = []
  var queue = EventQueue<Action>()
  var cut: Set<Int> = []
  var isHealed = false
  let checker = RunChecker()
  var reads: [UInt64: LogIndex] = [:]
  var lastRead: UInt64 = 0
  var effects = RaftEffects()
  var steps = 0
  var counts = Counts()

  /// Counts of notable events, which reveal a simulation that exercises too little.
  struct Counts {
    var elections = 0, crashes = 0, losses = 0, allLost = 0, transfers = 0, truncations = 0, loads = 0, leaseReads = 0,
      roundReads = 0
    var stepDowns = 0, overloads = 0, proposals = 0
    var snapshots = 0, changes = 0, cancels = 0, joint = 0, removals = 0, wiped = 0
  }

  /// - Parameter diskTime: The duration of each write in nanoseconds. If set, no faults are injected.
  init(seed: UInt64, diskTime: UInt64? = nil) {
    random = SeededRandom(seed: seed)
    self.diskTime = diskTime
    profile = diskTime == nil ? TestCluster.profile(&random) : TestCluster.calm
    settings = TestCluster.smallSettings(leases: seed % 4 != 3, cacheBytes: profile.dropsLog ? 0 : 500)
    for n in 1...(profile.hasChurn ? 5 : 3) {
      replicas.append(
        Replica(
          member: member(n), isInitialVoter: n <= 3, rate: 960 + random.below(80),
          offset: random.below(1_000_000_000_000)))
    }
    for i in replicas.indices { start(i) }
    schedule(profile.faultEvery, .fault)
    schedule(5_000_000, .client)
  }

  static func smallSettings(leases: Bool, cacheBytes: Int) -> RaftSettings {
    var settings = RaftSettings()
    settings.leases = leases
    settings.entryBytesMax = 200
    settings.appendBytesMax = 400
    settings.inflightBytesMax = 1000
    settings.inflightMessagesMax = 4
    settings.cacheBytesMax = cacheBytes
    settings.unappliedBytesMax = 3000
    settings.readsWaitingMax = 8
    settings.termRunsMax = 3
    return settings
  }

  private static let calm = FaultProfile(
    lossPerMille: 0, duplicatesPerMille: 0, delayMax: 1_000_000, persistMax: 1, faultEvery: .max / 2, hasCrashes: false,
    dropsLog: false, hasChurn: false)

  static func profile(_ random: inout SeededRandom) -> FaultProfile {
    FaultProfile(
      lossPerMille: random.chance(1, outOf: 2) ? 0 : random.below(150),
      duplicatesPerMille: random.chance(1, outOf: 2) ? 0 : random.below(100),
      delayMax: random.chance(2, outOf: 3) ? 2_000_000 : 1_000_000 + random.below(150_000_000),
      persistMax: random.chance(2, outOf: 3) ? 1_000_000 : 1_000_000 + random.below(80_000_000),
      faultEvery: 50_000_000 + random.below(600_000_000), hasCrashes: random.chance(3, outOf: 4),
      dropsLog: random.chance(2, outOf: 3), hasChurn: random.chance(2, outOf: 3))
  }

  func schedule(_ delay: UInt64, _ action: Action) { queue.push(time + delay, action) }

  func localTime(_ i: Int) -> Instant {
    Instant(nanoseconds: replicas[i].offset + time / 1000 * replicas[i].rate)
  }

  // MARK: Running

  /// Runs until `end`; stops at the first violation.
  func run(until end: UInt64) {
    while checker.violations.isEmpty, let next = queue.first, next <= end {
      guard let (at, action) = queue.pop() else { return }
      time = at
      perform(action)
    }
    time = max(time, end)
  }

  private func perform(_ action: Action) {
    switch action {
    case .fault: fault()
    case .client: client()
    case .start(let i): start(i)
    case .deliver(let message): onReplica(Int(message.to.node.rawValue) - 1, nil, action) { .received(message) }
    case .tick(let i, let boot):
      if replicas[i].boot == boot { replicas[i].tickAt = .max }
      onReplica(i, boot, action) { .tick }
    case .snapshot(let i, let mark): install(i, mark)
    case .applied(let i, let boot, let index):
      onReplica(i, boot, action) { .applied(index) }
      if random.chance(1, outOf: 10) { dropLog(i) }
    case .persisted(let i, let boot, let id):
      onReplica(i, boot, action) {
        replicas[i].disk.perform(through: id)
        return .persisted(id)
      }
    case .loaded(let i, let boot, let request):
      onReplica(i, boot, action) {
        if request.from < replicas[i].logStart { return .entriesGone(request) }
        return .entriesLoaded(request, random.chance(1, outOf: 5) ? [] : replicas[i].disk.load(request))
      }
    }
  }

  /// Delivers an event if the replica is running the given boot, and defers it if the replica is paused.
  private func onReplica(_ i: Int, _ boot: Int?, _ action: Action, _ event: () -> RaftEvent) {
    guard replicas[i].group != nil, boot == nil || boot == replicas[i].boot else { return }
    if replicas[i].pausedUntil > time { return queue.push(replicas[i].pausedUntil, action) }
    step(i, event())
  }

  func step(_ i: Int, _ event: RaftEvent) {
    effects.removeAll()
    let wasLeader = replicas[i].group!.isLeader
    replicas[i].group!.step(event, at: localTime(i), into: &effects)
    if wasLeader, !replicas[i].group!.isLeader { counts.stepDowns += 1 }
    settle(i)
  }

  /// Checks and then performs the effects of a step of replica `i`.
  func settle(_ i: Int) {
    steps += 1
    replicas[i].group!.checkInvariants(walkingLog: steps % 8 == 0)
    check(i)
    for request in effects.persist { persist(i, request) }
    for message in effects.messages { transmit(message) }
    for request in effects.loads {
      counts.loads += 1
      schedule(1 + random.below(20_000_000), .loaded(i, boot: replicas[i].boot, request))
    }
    if let last = effects.committed.last {
      schedule(random.below(3_000_000), .applied(i, boot: replicas[i].boot, last.index))
    }
    sendSnapshots(i)
    scheduleTick(i)
  }

  private func check(_ i: Int) {
    let me = replicas[i].member
    for change in effects.changes {
      if case .removed(let index) = change { noticed(i, removedBy: index) }
      guard case .becameLeader(let term) = change else { continue }
      counts.elections += 1
      checker.becameLeader(me, term, replicas[i].group!, replicas[i].disk)
    }
    for message in effects.messages { checker.sent(message, replicas[i].disk) }
    for request in effects.persist {
      guard let first = request.entries.first else { continue }
      if replicas[i].disk.lastIndex >= first.index { counts.truncations += 1 }
      let previousTerm = replicas[i].group!.term(at: first.index.previous) ?? .zero
      checker.appended(request.entries, previousTerm: previousTerm, at: me)
    }
    checkCommits(i)
    for read in effects.readsReady {
      checker.checkRead(read.index, notBefore: reads.removeValue(forKey: read.id)!, at: me)
      counts.roundReads += 1
    }
    for id in effects.readsRejected { reads[id] = nil }
    if !profile.hasChurn { checker.checkHeld(replicas[i].group!.heldByAll, at: me, disks) }
  }

  var disks: [Member: TestDisk] {
    Dictionary(uniqueKeysWithValues: replicas.map { ($0.member, $0.disk) })
  }

  /// Checks that a removal reported to a replica is committed.
  private func noticed(_ i: Int, removedBy index: LogIndex) {
    counts.removals += 1
    let entry = checker.committedEntries(through: index).last
    let reported = entry.flatMap { $0.kind == .configuration ? try? Configuration(decoding: $0.payload) : nil }
    if entry?.index != index || reported?.contains(replicas[i].member) != false {
      checker.fail("\(replicas[i].member) believes that \(index) removed it")
    }
  }

  private func checkCommits(_ i: Int) {
    for entry in effects.committed {
      if entry.index != replicas[i].applied.next { checker.fail("\(entry.index) is delivered out of order") }
      replicas[i].applied = entry.index
    }
    counts.joint += effects.committed.count { isJoint($0) }
    if !effects.committed.isEmpty { checker.committed(effects.committed, by: replicas[i].group!, disks) }
    for other in replicas.indices {
      guard replicas[other].group?.isLeader == true, replicas[other].group!.canServeRead(at: localTime(other)) else {
        continue
      }
      checker.checkRead(
        replicas[other].group!.commitIndex, notBefore: checker.committedIndex, at: replicas[other].member)
      counts.leaseReads += 1
    }
  }

  private func isJoint(_ entry: Entry) -> Bool {
    guard entry.kind == .configuration, let found = try? Configuration(decoding: entry.payload) else { return false }
    return !found.outgoing.isEmpty
  }

  // MARK: Performing effects

  private func persist(_ i: Int, _ request: PersistRequest) {
    replicas[i].disk.accept(request)
    if let diskTime { return schedule(diskTime, .persisted(i, boot: replicas[i].boot, request.id)) }
    let delay = random.chance(1, outOf: 50) ? profile.persistMax * 10 : profile.persistMax
    schedule(1 + random.below(isHealed ? 1_000_000 : delay), .persisted(i, boot: replicas[i].boot, request.id))
  }

  private func transmit(_ message: RaftMessage) {
    let (from, to) = (Int(message.from.node.rawValue) - 1, Int(message.to.node.rawValue) - 1)
    if isHealed { return schedule(1 + random.below(1_000_000), .deliver(message)) }
    if cut.contains(from * 5 + to) || random.chance(profile.lossPerMille, outOf: 1000) { return }
    let isSlow = random.chance(1, outOf: 40)
    schedule(1 + random.below(isSlow ? profile.delayMax * 20 : profile.delayMax), .deliver(message))
    if random.chance(profile.duplicatesPerMille, outOf: 1000) {
      schedule(1 + random.below(profile.delayMax * 30), .deliver(message))
    }
  }

  private func scheduleTick(_ i: Int) {
    let deadline = replicas[i].group!.nextDeadline.nanoseconds
    guard deadline != .max else { return }
    let local = deadline - min(deadline, replicas[i].offset)
    let at = max(time + 1, (local / replicas[i].rate + 1) * 1000)
    guard at < replicas[i].tickAt || replicas[i].tickAt <= time else { return }
    replicas[i].tickAt = at
    queue.push(at, .tick(i, boot: replicas[i].boot))
  }
}
