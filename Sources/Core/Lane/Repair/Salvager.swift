import DequeModule
import FSEncoding
import FSPrimitives
import FSRaft
import FSStore
import FSTables

// When every replica of a shard has lost pages, none can send a snapshot. Each replica then builds its own from the
// ranges that it can read and the ranges that others can read (Docs/Decisions/0024).
//
//     collecting ── the hash matches this replica's state ─────────────────────────────► replace the damaged tree
//          └─ the donors are ahead ─► replay the log to their position ─► the hash matches theirs ──┘
//
// Each replica stops applying when it hits its own damage, so a copied range may come from a later log position. The
// replay skips the rows of that range until it reaches that position, because a conditional command could produce a
// different row if it ran again on a newer one. Correctness does not depend on this: a tree is used only if its hash
// equals one that applying the log has produced. On a mismatch, everything that the most advanced replica can read is
// copied from it, so that only its own gaps depend on the replay. If the hash still differs, the tree is discarded, and
// a later attempt starts with another donor.
//
// Limitations: there is no replay for the system shard or a shared one, across a split, or with retained versions. In
// those cases the range must be identical on both replicas.

/// Rebuilds a corrupt replica from its own readable pages and from ranges of other replicas, when no snapshot arrives.
///
/// Invariants:
/// - A rebuilt tree is used only if its hash equals one that applying the log has produced.
/// - A salvage attempt names this node as its source.
package final class Salvager {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let pageLoader: PageLoader
  private let spaceBudget: SpaceBudget
  private let peerSet: PeerSet
  private let raftDriver: RaftDriver
  private let proposer: Proposer
  private let snapshotSender: SnapshotSender
  private let installer: SnapshotInstaller

  package init(
    lane: Lane, replicaSet: ReplicaSet, pageLoader: PageLoader, spaceBudget: SpaceBudget, peerSet: PeerSet,
    raftDriver: RaftDriver, proposer: Proposer, snapshotSender: SnapshotSender, installer: SnapshotInstaller
  ) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.pageLoader = pageLoader
    self.spaceBudget = spaceBudget
    self.peerSet = peerSet
    self.raftDriver = raftDriver
    self.proposer = proposer
    self.snapshotSender = snapshotSender
    self.installer = installer
  }

  /// How long the leader has to offer a snapshot. The delay doubles after each attempt, up to a factor of 64.
  static let salvageAfter = Nanoseconds.seconds(3)
  /// How long the leader has to resume a transfer. This covers an election, or its pause after a shortage of space.
  private static let resumptionTimeout = Nanoseconds.seconds(8)
  private static let donorTimeout = Nanoseconds.milliseconds(500)
  private static let gapTimeout = Nanoseconds.seconds(10)
  private static let salvagePause = Nanoseconds.milliseconds(100)

  /// Starts a salvage if no snapshot has arrived in time. Called once a second while the replica is corrupt.
  func salvageWhenDue(_ replica: Replica, _ lost: ReplicaCorruption) {
    if let from = replica.receiving.incoming?.from,
      from == lane.settings.me.node || replica.receiving.isSettling || peerSet.wasHeard(from, within: Self.salvageAfter)
    {
      replica.corruption?.salvageAt = lane.now + Nanoseconds(Self.salvageAfter.rawValue << min(6, lost.salvages))
      return
    }
    // A salvage would discard the tree of an interrupted transfer.
    if let suspended = replica.receiving.suspended, lane.now < suspended.since + Self.resumptionTimeout { return }
    guard lane.now >= lost.salvageAt, !lost.isDivergent, !lane.isDraining, let audit = installer.audit(for: replica),
      let tree = try? lane.store.statistics(of: replica.shard)
    else { return }
    replica.sending.count += 1
    let offer = SnapshotOffer(
      id: lane.boot << 24 | replica.sending.count, record: replica.record, entries: tree.rows, bytes: tree.bytes)
    replica.corruption?.salvages += 1
    replica.corruption?.salvageAt = lane.now + Nanoseconds(Self.salvageAfter.rawValue << min(6, lost.salvages))
    guard !spaceBudget.lacksSpace(for: offer.bytes) else {
      return lane.effects.notices.append(.snapshotLacksSpace(replica.shard, bytes: offer.bytes))
    }
    // A read that failed once may succeed now.
    replica.corruption?.pages = []
    replica.receiving.stall = nil
    replica.receiving.incoming = IncomingSnapshot(
      id: offer.id, from: lane.settings.me.node, offer: offer, audit: audit,
      salvage: Salvage(donor: lost.salvages, own: replica.point))
    lane.effects.notices.append(.salvage(replica.shard, .began))
  }

  /// Performs one step per turn, once the previous range is stored.
  func continueSalvage(_ replica: Replica) {
    guard let incoming = replica.receiving.incoming, let salvage = incoming.salvage, incoming.phase == .receiving,
      incoming.payload.isEmpty, lane.now >= incoming.retryAt
    else { return }
    if let replay = salvage.replay { return continueReplay(replica, replay, of: salvage) }
    guard let next = salvage.next else { return collected(replica, incoming, salvage) }
    if let gap = salvage.gap {
      return requestFromDonor(replica, salvage, .rangeWanted(id: incoming.id, next, before: gap.end))
    }
    do throws(PageMissing) {
      let range = try lane.store.salvage(
        replica.shard, from: next, before: nil, damaged: replica.corruption?.pages ?? [])
      if range.rows == nil { salvage.gap = range } else { take(range, replica, salvage) }
    } catch {
      pageLoader.load(error, for: .shard(replica.shard))
      replica.receiving.stall = .page(error.page)
    }
  }

  private func scheduleStep(_ replica: Replica, after time: Nanoseconds) {
    replica.receiving.incoming?.retryAt = lane.now + time
  }

  private func abortSalvage(_ replica: Replica) {
    replica.receiving.abort()
    lane.effects.notices.append(.salvage(replica.shard, .mismatched))
  }

  // MARK: Collecting

  private func take(_ range: SalvagedRange, _ replica: Replica, _ salvage: Salvage) {
    (salvage.next, salvage.abortAt) = (range.end, .never)
    if salvage.gap?.end == range.end { salvage.gap = nil }
    replica.receiving.incoming?.payload = range.rows ?? []
    replica.receiving.incoming?.offset = 0
    scheduleStep(replica, after: .zero)
  }

  private func requestFromDonor(_ replica: Replica, _ salvage: Salvage, _ message: SnapshotMessage) {
    salvage.abortAt = min(salvage.abortAt, lane.now + Self.gapTimeout)
    guard lane.now < salvage.abortAt else { return abortSalvage(replica) }
    if salvage.isRequested { salvage.donor += 1 }
    salvage.isRequested = true
    scheduleStep(replica, after: Self.donorTimeout)
    let others = Array(replica.raft.configuration.peers(of: lane.settings.me))
    if !others.isEmpty {
      peerSet.send(.snapshot(replica.shard, message), to: others[salvage.donor % others.count].node)
    }
  }

  /// Replies with a range of the current tree. Any replica can do this, and it keeps no state for the request.
  package func rangeWanted(_ replica: Replica, _ id: UInt64, from start: [UInt8], before end: [UInt8]?, by node: NodeID)
  {
    guard !lane.isClosing, !replica.isPlaceholder, replica.corruption?.isDivergent != true,
      snapshotSender.isStateTrusted(replica)
    else { return }
    var range: SalvagedRange?
    do throws(PageMissing) {
      range = try lane.store.salvage(replica.shard, from: start, before: end, damaged: replica.corruption?.pages ?? [])
    } catch { pageLoader.load(error, for: .shard(replica.shard)) }
    peerSet.send(.snapshot(replica.shard, .range(id: id, start, range, of: replica.point)), to: node)
  }

  package func rangeReceived(
    _ replica: Replica, _ id: UInt64, from start: [UInt8], _ range: SalvagedRange?, of point: StatePoint
  ) {
    guard let incoming = replica.receiving.incoming, incoming.id == id, let salvage = incoming.salvage,
      salvage.isRequested,
      salvage.next ?? salvage.replay?.installFrom == start
    else { return }
    salvage.isRequested = false
    guard let range else { return scheduleStep(replica, after: .milliseconds(1)) }
    if let replay = salvage.replay, point == salvage.goal {
      replay.installation = range.rows.map { RangeInstallation(from: start, rows: $0, before: range.end) }
      (replay.installFrom, salvage.abortAt) = (range.end, .never)
      return scheduleStep(replica, after: .zero)
    }
    guard range.rows != nil, salvage.replay == nil else {
      salvage.donor += 1
      return scheduleStep(replica, after: Self.salvagePause)
    }
    if salvage.goal.isBefore(point) { salvage.goal = point }
    salvage.borrowed.append((start, range.end ?? [], point))
    take(range, replica, salvage)
  }

  private func collected(_ replica: Replica, _ all: IncomingSnapshot, _ salvage: Salvage) {
    if all.audit.differences(from: replica.machine.totals).isEmpty {
      // The table definitions may have been unreadable at startup.
      guard replica === lane.system || installer.loadCatalog(of: replica, into: replica.machine) else { return }
      if installer.replaceTree(replica, replica.record) { salvaged(replica, .matched) }
      return
    }
    var record = replica.record
    let hasHistory =
      record.totals.history.records > 0 || record.totals.changes.isActive
      || all.entries != all.audit.rows + all.audit.idempotency.entries
    guard replica !== lane.system, !replica.machine.isShared, !hasHistory, snapshotSender.isStateTrusted(replica),
      replica.point.isBefore(salvage.goal)
    else {
      return abortSalvage(replica)
    }
    (record.totals.stateHash, record.totals.rows) = (all.audit.stateHash, all.audit.rows)
    record.totals.idempotency.bytes = all.audit.idempotency.bytes
    let machine = ShardMachine(
      replica.machine.catalog.ownTable, shard: replica.shard.incoming, totals: record.totals, span: record.span,
      beside: lane.system.machine)
    machine.replay = Replay()
    salvage.replay = SalvageReplay(machine, record)
  }

  private func salvaged(_ replica: Replica, _ outcome: SalvageStep) {
    lane.effects.notices.append(.salvage(replica.shard, outcome))
    installer.resumeAfterInstall(replica, after: nil)
  }

  // MARK: Replaying

  private func continueReplay(_ replica: Replica, _ replay: SalvageReplay, of salvage: Salvage) {
    let goal = salvage.goal
    if replay.hasMetGoal, replay.record.appliedOrdinal == 0 { return replayed(replica, replay) }
    guard replay.hasMetGoal || replay.point.isBefore(goal) else { return installGoal(replica, replay, of: salvage) }
    guard let entry = replay.entries.first else { return loadToReplay(replica, replay) }
    do throws(DecodeError) {
      if entry.kind == .command, try !apply(entry, replica, replay, of: salvage) { return }
    } catch { return abortSalvage(replica) }
    replay.entries.removeFirst()
    (replay.record.appliedIndex, replay.record.appliedTerm, replay.record.appliedOrdinal) = (entry.index, entry.term, 0)
    if replay.point == goal { replay.hasMetGoal = true }
  }

  private func installGoal(_ replica: Replica, _ replay: SalvageReplay, of salvage: Salvage) {
    do throws(PrepareFailure) { try replay.installation?.apply(on: replay.machine, lane.store) } catch {
      return installer.stall(replica, by: error)
    }
    replay.installation = nil
    replay.hasMetGoal = replay.point == salvage.goal
    guard !replay.hasMetGoal, let id = replica.receiving.incoming?.id else { return }
    if replay.installFrom == nil, !replay.installsRows { (replay.installFrom, replay.installsRows) = ([0], true) }
    guard let start = replay.installFrom else { return abortSalvage(replica) }
    requestFromDonor(replica, salvage, .rangeWanted(id: id, start, before: nil))
  }

  /// Replays the commands of `entry`. Returns false if a page or space is missing, or if the replay misses the goal.
  private func apply(
    _ entry: Entry, _ replica: Replica, _ replay: SalvageReplay, of salvage: Salvage
  ) throws(DecodeError) -> Bool {
    let goal = salvage.goal
    var cursor = try EntryCursor(entry.payload, skipping: replay.record.appliedOrdinal)
    while !cursor.isAtEnd {
      let (range, version) = (try cursor.current(), cursor.version)
      let ahead = salvage.borrowed.filter { replay.point.isBefore($0.point) }
      replay.machine.rejectsClientWrites = cursor.rejectsClientWrites
      replay.machine.replay?.keysAhead = ahead.map { ($0.start, $0.end) }
      replay.machine.replay?.isAheadWithinEntry = ahead.contains { $0.point.index < entry.index }
      do throws(PrepareFailure) {
        let outcome = try entry.payload.withBytes { raw throws(PrepareFailure) in
          try replay.machine.apply(UnsafeRawBufferPointer(rebasing: raw[range]), version: version, store: lane.store)
        }
        if outcome == .splitPending || outcome == .unknownCommand {
          abortSalvage(replica)
          return false
        }
      } catch {
        if error != .outOfMemory || !lane.store.allowLargeBatch() { installer.stall(replica, by: error) }
        return false
      }
      cursor.advance(over: range)
      (replay.record.appliedOrdinal, replay.record.latestVersion) = (cursor.ordinal, version)
      if replay.point == goal { replay.hasMetGoal = true }
      if !replay.hasMetGoal, !replay.point.isBefore(goal) { return false }
    }
    return true
  }

  private func loadToReplay(_ replica: Replica, _ replay: SalvageReplay) {
    scheduleStep(replica, after: Self.salvagePause)
    let (from, through) = (replay.record.appliedIndex.next, min(replica.raft.commitIndex, replica.raft.durableIndex))
    guard replay.load == nil, from <= through else { return }
    let request = replica.apply.backlog.makeRequest(
      replica.shard, from: from, through: through, bytesMax: lane.settings.limits.backlogReadBytes)
    if raftDriver.loadEntries(request) != nil { replay.load = request }
  }

  /// Passes loaded entries to the replay. Returns false if the replay did not request them.
  package func takeToReplay(_ entries: [Entry], _ request: LoadRequest, _ replica: Replica) -> Bool {
    guard replica.lacksState, let replay = replica.receiving.incoming?.salvage?.replay, replay.load == request else {
      return false
    }
    (replay.entries, replay.load) = (Deque(entries), nil)
    scheduleStep(replica, after: .zero)
    replicaSet.touch(replica)
    return true
  }

  private func replayed(_ replica: Replica, _ replay: SalvageReplay) {
    var record = replay.record
    (record.totals, record.isClosed, record.span) = (
      replay.machine.totals, replay.machine.isClosed, replay.machine.span
    )
    record.tally = nil
    guard installer.replaceTree(replica, record) else { return }
    proposer.abandonAppended(replica, "The leader's replica was repaired after the request was appended.")
    replica.forgetClock()
    replica.replaceState(record, replicaSet.machine(of: replica.shard, record), keepsLog: true)
    salvaged(replica, .matchedAfterReplay)
  }

  package func checkInvariants(of replica: Replica) {
    guard replica.receiving.hasIncoming, let incoming = replica.receiving.incoming else { return }
    precondition(
      (incoming.salvage != nil) == (incoming.from == lane.settings.me.node),
      "only a salvage has this node as its source")
  }
}
