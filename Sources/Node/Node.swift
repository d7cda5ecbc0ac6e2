// Node: the composition. One lane's journal and store, the replicas placed on it, the requests that wait, and the
// links to other nodes, behind one door:
//
//     node.step(event, at: now, into: &effects)
//
// Events are facts (a payload came, a log write is durable, a request arrived), effects are orders (send, write,
// reply). Production and the simulator run exactly this; what differs is who performs the effects.
//
// # Shards
//
// The first shard is the system's: the catalog, which says what tables there are. Each table begins with a shard of its own, and has
// more as it is split (Node+Tables.swift). Every node knows of every shard; its members have the rows (Node+Vacancy.swift). Leaders tell all nodes how
// their shards are (Node+Reports.swift), and the leader of the system's has them moved, split and merged (Node+Jobs.swift).
//
// # The life of a write
//
//     requested ──► plan (parse against the table, encode a command) ──► batch of this turn
//     turnEnded ──► timestamps ──► one entry ──► Raft ──► persist order ──► Journal ──► one durable write ─┐
//                                                 └─────► appends to the followers ──► their journals ─────┤
//     committed ◄───────────────────────────────────────────────────────────────── a majority has it ◄─────┘
//         └──► apply, command by command ──► replies, in the same turn
//
// A node that does not lead a table's shard forwards the request as it came; the leader parses, decides and answers, and the
// answer goes back the same way. So every decision about a schema is taken by the one replica that has applied everything.
// A table that a node does not know may have been made a moment ago: the leader of the system's shard knows.
//
// # Reads
//
// The leader answers at once from its applied state while its lease holds and everything committed is applied.
// Otherwise Raft confirms the leadership by a round (read-index), and the read waits until the replica has applied so
// far.
//
// # Invariants
//
// 1. A write is answered with success only when its entry was applied here or where it was forwarded to; an entry is
//    applied only when committed, committed only when a majority has it durably.
// 2. A request is answered exactly once, by its deadline (plus one bucket of the wheel).
// 3. After `.appended` (or `.forwarded`, for writes) the only refusals are ones that say `unknown`.
// 4. A command is applied whole or waits for a page; nothing is read or frozen in the middle of one, and nothing is read
//    in the middle of the entry that writes a staged batch.
// 5. After a fault of the disk the node sends, acknowledges and answers nothing that could depend on it.
// 6. A checkpoint names an applied index only after the log through it is durable here.
// 7. Commands stand in a shard's log in the order of their timestamps.
//
// # What it does not do (yet)
//
// Transactions over several shards.

import DequeModule
import Journal
import Primitives
import Raft
import Store
import Tables

package final class Node {
  package let settings: NodeSettings
  /// The number of this start.
  let boot: UInt64
  let store: Store
  let journal: Journal
  /// In the order in which they were made.
  private(set) var replicas: [Replica]
  /// The same, which `replicas` keeps alive: here one is found without touching its memory.
  private(set) var byShard = ShardMap<Unmanaged<Replica>>()
  /// The first of them, which has the catalog.
  let system: Replica
  var attention = Attention()
  var tables: TableWork
  var jobs = JobWork()
  var reporting = Reporting()
  var routing = Routing()
  var oracle = TimestampOracle()
  var stamping = Stamping()
  var staged = StagedWrites()
  var signs = SignsOfLife()
  var requests: RequestTable
  var wheel: DeadlineWheel
  /// Who the nodes are and where, as far as this one has applied the log.
  package internal(set) var nodeDirectory: NodeDirectory
  /// Rises whenever `knownShardsJSON` may have other tables, leaders, replicas or nodes.
  package internal(set) var routesGeneration: UInt64 = 1
  /// Those of the directory but for this one, in order of node; and those that were of it.
  var peers: [Peer]
  var formerPeers: [Peer] = []
  var admission: Admission
  var recovery = Recovery()
  var pages = PageWaits()
  var readStalls = ReadStalls()
  var checkpoint: CheckpointState
  var statusRounds: [StatusRound] = []
  var statusSequence: UInt64 = 0
  var fault: NodeFault?
  /// The log's start block is durable: this start of the node is on record.
  package internal(set) var isOpen = false
  /// The start put a snapshot in a state's place: no checkpoint holds that yet.
  package let beganWithSnapshot: Bool
  /// Blocks of the log that this start did without.
  package let losses: [JournalDamage]
  /// After `.closeRequested`: everything is durable and sealed, but for what found no room in a full log.
  package internal(set) var isClosed = false
  /// Asked to close: nothing new goes into the log, so Raft hears nothing more.
  var isClosing = false
  var isDraining = false
  var drainReported = false
  var room = RoomState()
  var reclaim = ReclaimState.goesOn
  var compactor: Compactor
  /// When the next rows of a snapshot may be sent: they are paced, those of all shards together.
  var snapshotRowsAt = Instant.zero
  var catchingUp = CatchingUp()
  var scrub: ScrubState
  /// Commands of some entry are being applied.
  var isApplying = false
  /// How much of `NodeLimits.applyBytesMax` this turn has left.
  var applyRoom: Int
  var memory = MemoryStatus()
  /// Of the answers of this turn.
  var answerBytes = 0
  /// The last shortage that was written to the log.
  var shortageTold: Shortage?
  package internal(set) var statistics = NodeStatistics()

  /// Time never goes back inside the node, whatever the driver says.
  var now: Instant
  /// What the processor's memory was asked for, of the entry that is being applied.
  let lookahead = Lookahead()
  /// Reused from step to step: empty in between.
  var raftEffects = RaftEffects()
  var coming: [(shard: ShardID, replica: Unmanaged<Replica>)] = []
  var commands = CommandWriter()
  var reads = ReadWriter()
  var journalEffects = JournalEffects()
  var spareJournalEffects = JournalEffects()
  var effects = NodeEffects()

  init(settings: NodeSettings, start: NumberedStart, store: Store, journal: Journal, opened: OpenedShards, now: Instant)
  {
    self.settings = settings
    boot = start.boot.number
    admission = Admission(start, foundSequence: journal.watermark)
    self.store = store
    self.journal = journal
    replicas = opened.replicas
    system = opened.replicas[0]
    for replica in opened.replicas { byShard[replica.shard] = .passUnretained(replica) }
    beganWithSnapshot = opened.hadSnapshot
    losses = opened.losses
    tables = TableWork(opened, now: now)
    checkpoint = CheckpointState(now: now)
    compactor = Compactor(settings.limits.compaction, now: now)
    scrub = ScrubState(every: settings.scrubEvery, now: now)
    self.now = now
    applyRoom = settings.limits.applyBytesMax
    // A node that got an empty directory counts its boots from 1 again, and may still be answered what it asked before.
    requests = RequestTable(
      countMax: settings.limits.requestsMax, bytesMax: settings.limits.requestBytesMax,
      boot: boot ^ settings.me.incarnation.rawValue & 0xFFFF)
    wheel = DeadlineWheel(now: now)
    nodeDirectory = NodeDirectory(settings, system.machine.catalog)
    peers = nodeDirectory.addresses.map { Peer(node: $0.node) }.filter { $0.node != settings.me.node }
    attention.lostStates = replicas.count { $0.isDamaged }
    for replica in replicas { touch(replica) }
    // Of those that the next checkpoint does not hold anew, both superblocks say the same from then on.
    attention.checkpointed = replicas.filter { $0.checkpointed != nil }
  }

  func replica(_ shard: ShardID) -> Replica? { byShard[shard]?.takeUnretainedValue() }

  func add(_ replica: Replica) {
    if replica.isDamaged { attention.lostStates += 1 }
    if !canGetLog(of: replica) { fail("the log of shard \(replica.shard.rawValue) is damaged, and nobody else has it") }
    replicas.append(replica)
    byShard[replica.shard] = .passUnretained(replica)
    touch(replica)
  }

  func remove(_ replica: Replica) {
    replicas.removeAll { $0 === replica }
    byShard[replica.shard] = nil
  }

  /// Takes one event. Effects are appended to `output`; performing them is the driver's, after `.turnEnded`.
  package func step(_ event: NodeEvent, at time: Instant, into output: inout NodeEffects) {
    now = max(now, time)
    swap(&effects, &output)
    dispatch(event)
    swap(&effects, &output)
  }

  private func dispatch(_ event: NodeEvent) {
    switch event {
    case .tick: tick()
    case .received(let node, let payload): received(payload, from: node)
    case .linkOpened(let node): linkOpened(node)
    case .linkClosed(let node): linkClosed(node)
    case .leftBehind(let node, let generation): leftBehind(by: node, in: generation)
    case .requested(let request): accept(request)
    case .journal(let event): journalStep(event)
    case .checkpoint(let event): checkpointStep(event)
    case .pageReadFailed(let read, let errno): pageReadFailed(read, errno)
    case .scrubReadFailed(let read, let errno): scrubReadFailed(read, errno)
    case .peerMemoryWritten(let isDurable): peersRemembered(isDurable: isDurable)
    case .drainRequested: drain()
    case .closeRequested: close()
    case .memoryMeasured(let status): memory = status
    case .fileSystemMeasured(let bytes): reporting.fileSystemFreeBytes = bytes
    case .turnEnded: endTurn()
    }
  }

  /// Those of the turn that goes on.
  package var touchedReplicas: Int { fault == nil ? attention.touched.count : 0 }

  /// The earliest moment at which a `.tick` has something to do.
  package var nextDeadline: Instant {
    if fault != nil { return wheel.nextDeadline }
    var earliest = min(journal.nextDeadline, wheel.nextDeadline, checkpoint.growAgainAt)
    if isOpen, !isClosing {
      earliest = min(earliest, checkpoint.paceAt, scrub.nextAt, attention.nextDeadline)
      earliest = min(min(earliest, routing.dueAt), min(choresDeadline, catchingUp.turnDueAt))
      if !peers.isEmpty { earliest = min(earliest, signs.dueAt, admission.nextDeadline) }
    }
    earliest = min(earliest, hasMoreToReclaim ? now : applyDeadline)
    for round in statusRounds { earliest = min(earliest, round.deadline) }
    return earliest
  }

  /// What is done at intervals waits for the turn of a heartbeat: waking up is most of what an idle node costs.
  private var choresDeadline: Instant {
    let due = min(reporting.dueAt, system.isLeader ? jobs.dueAt : .never, compactor.dueAt)
    return due > now && jobs.progress.isEmpty && !compactor.isMovingPages ? due + settings.raft.restingInterval : due
  }

  /// Whether `/readyz` says yes: there is a leader, and nothing failed.
  package var isReady: Bool { fault == nil && !isDraining && system.leader != nil }
  package var failure: NodeFault? { fault }

  private func tick() {
    expireRequests()
    expireStatusRounds()
    guard fault == nil else { return }
    if now >= journal.nextDeadline { journalStep(.tick) }
    growWhenDue()
    scrubWhenDue()
    applyOn()
    guard isOpen, !isClosing else { return }
    giveSignsOfLife()
    while let replica = attention.takeDue(at: now) {
      // Mostly something has happened to it since, and its deadline has moved away.
      let due = nextDeadline(replica)
      guard due <= now else {
        attention.schedule(replica, at: due)
        continue
      }
      touch(replica)
      if now >= replica.raft.nextDeadline { stepRaft(replica, .tick) }
    }
  }

  private func endTurn() {
    if fault == nil {
      followCatalog()
      if !isClosing { work() }
      forEachTouched {
        tellCommitted($0)
        tellLogHeld($0)
      }
      lookAtLogs()
      journal.flush(at: now, into: &journalEffects)
      takeJournalResults()
      lookAtRoom()
      tellShortage()
      settleTouched()
    }
    applyRoom = settings.limits.applyBytesMax
    answerBytes = 0
    rememberPeers()
    reportDrained()
    sendOutboxes()
  }

  private func work() {
    followTables()
    if recovery.areTablesUntold { recoverTables() }
    leadSystem()
    if now >= routing.dueAt { routeAgain() }
    if !routing.forwardWindows.isEmpty { resumeForwards() }
    if !staged.isEmpty { goOnStaging() }
    if system.isLeader { prefetchProposing(attention.touched) }
    forEachTouched {
      proposeWithinWindow($0)
      proposeAdvance($0)
      if $0.hasKeysToExpire { proposeExpiry($0) }
      if $0.membersAt != .never { followMove($0) }
    }
    if now >= catchingUp.turnDueAt { allowCatchingUp() }
    askForTimestamps()
    sendReportsWhenDue()
    reclaimPages()
    if now >= compactor.dueAt, isOpen { compact() }
    forEachTouched {
      if $0.isVacant || $0.place.isElsewhere || $0.vacancyAt != .never { tendVacancy($0) }
      askForState($0)
      receiveSnapshot($0)
      sendSnapshots($0)
    }
    beginCheckpointWhenDue()
    paceCheckpoint()
  }

  /// The node can no longer know what its disk holds: it stops speaking, and every request learns what may have
  /// happened to it.
  func fail(_ text: String) {
    guard fault == nil else { return }
    fault = NodeFault(text)
    effects.failed = fault
    for handle in requests.handles(where: { _ in true }) { finishAfterFault(handle, text) }
    for index in peers.indices { peers[index].outbox.clear() }
  }

  private func finishAfterFault(_ handle: RequestHandle, _ text: String) {
    guard let request = requests[handle] else { return }
    let executed = request.stage.mayHaveExecuted(write: request.operation.isWrite)
    finish(handle, Reply(executed ? .outcomeUnknown("The node failed: \(text).") : .failed(text)))
  }

  /// Cheap enough for every turn, except for the walk through the logs. Without that, of the replicas of the turn that has ended.
  package func checkInvariants(walkingLog: Bool = true) {
    for replica in walkingLog ? replicas : attention.settled {
      replica.raft.checkInvariants(walkingLog: walkingLog)
      precondition(replica.appliedIndex <= replica.raft.commitIndex, "only committed entries are applied")
      precondition(replica.batch.count == replica.batchHandles.count, "every command of the batch has its handle")
    }
  }
}

/// Counters that only grow, for `/metrics`.
package struct NodeStatistics: Sendable {
  package var requests: UInt64 = 0
  package var replies: UInt64 = 0
  package var forwarded: UInt64 = 0
  package var redirected: UInt64 = 0
  /// Requests that came to a shard that did not have their rows any more, or not yet.
  package var staleRoutes: UInt64 = 0
  /// Commands of clients, and those that the leader itself proposes in the background.
  package var commandsApplied: UInt64 = 0
  package var ownCommandsApplied: UInt64 = 0
  /// Answered from the record of their idempotency key.
  package var writesReplayed: UInt64 = 0
  package var entriesApplied: UInt64 = 0
  package var reads: UInt64 = 0
  package var readRounds: UInt64 = 0
  package var overloaded: UInt64 = 0
  /// Times that writes of a shard began to wait for room in its window.
  package var writesHeldBack: UInt64 = 0
  /// Batches that went into the log in parts.
  package var batchesStaged: UInt64 = 0
  package var deadlinesMissed: UInt64 = 0
  package var leaderChanges: UInt64 = 0
  package var checkpoints: UInt64 = 0
  package var pageMisses: UInt64 = 0
  package var payloadsUndecodable: UInt64 = 0
  /// Of the entries of snapshots.
  package var snapshotBytesSent: UInt64 = 0
  package var snapshotBytesReceived: UInt64 = 0
  package var snapshotsInstalled: UInt64 = 0
  package var snapshotsRefused: UInt64 = 0
  /// Of shards, for a page that could not be had.
  package var statesLost: UInt64 = 0
  package var scrubbedPages: UInt64 = 0
  /// Of pages and of the log.
  package var scrubbedBytes: UInt64 = 0
  /// Pages that need not be read, as they are to be written anew.
  package var scrubSkippedPages: UInt64 = 0
  package var scrubPasses: UInt64 = 0
  package var scrubDamage: UInt64 = 0
  package var scrubRewritten: UInt64 = 0
}
