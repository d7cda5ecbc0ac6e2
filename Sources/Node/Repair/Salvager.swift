import DequeModule
import FSPrimitives
import FSRaft
import FSStore
import FSTables

// When every replica has lost pages of a shard, nobody has a snapshot to give. Each then makes one for itself, of what it can read and
// of the ranges that others can (Docs/Decisions/0024).
//
//     collecting ── the hash is that of its own state ─────────────────────────────────────────► takes the damaged tree's place
//          └─ those who gave ranges are ahead ─► replaying the log as far ─► the hash is theirs ──┘
//
// Replicas stop where they meet their damage, so a range may come from later in the log. Its rows are left alone until the replay has got
// there: a command with a condition, run again on a row that is ahead of it, may end in another row. Nothing rests on that: a tree is used only
// when its hash is one that applying the log has made. If it is not, all that the furthest replica can read is taken from that, so that only
// its own gaps depend on the replay. If it is not then either, the tree is thrown away, and another replica is asked first, later.
//
// What it does not do: replay for the system's shard, over a split, or over older versions of rows. There a range has to be the same at both.

/// Rebuilds a corrupt replica from its own readable pages and from ranges of other replicas, when no snapshot arrives.
///
/// Invariants:
/// - A rebuilt tree is used only if its hash equals one that applying the log has produced.
/// - A salvage attempt names this node as its source.
final class Salvager {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let pageLoader: PageLoader
  private let spaceBudget: SpaceBudget
  private let peerSet: PeerSet
  private let raftDriver: RaftDriver
  private let proposer: Proposer
  private let snapshotSender: SnapshotSender
  private let installer: SnapshotInstaller

  init(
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

  /// So long a leader has to offer a snapshot. Twice as long after each attempt, up to 64 times.
  static let salvageAfter = Nanoseconds.seconds(3)
  private static let donorPatience = Nanoseconds.milliseconds(500)
  private static let gapPatience = Nanoseconds.seconds(10)
  private static let salvagePause = Nanoseconds.milliseconds(100)

  /// Asked once a second while the state is lost.
  func salvageWhenDue(_ replica: Replica, _ lost: LostState) {
    if let from = replica.receiving.incoming?.from,
      from == lane.settings.me.node || replica.receiving.isSettling || peerSet.wasHeard(from, within: Self.salvageAfter)
    {
      replica.lost?.salvageAt = lane.now + Nanoseconds(Self.salvageAfter.rawValue << min(6, lost.salvages))
      return
    }
    guard lane.now >= lost.salvageAt, !lost.isWrong, !lane.isDraining, let audit = installer.audit(for: replica),
      let tree = try? lane.store.statistics(of: replica.shard)
    else { return }
    replica.sending.count += 1
    let offer = SnapshotOffer(
      id: lane.boot << 24 | replica.sending.count, record: replica.record, entries: tree.rows, bytes: tree.bytes)
    replica.lost?.salvages += 1
    replica.lost?.salvageAt = lane.now + Nanoseconds(Self.salvageAfter.rawValue << min(6, lost.salvages))
    guard !spaceBudget.lacksRoom(for: offer.bytes) else {
      return lane.effects.notices.append(.snapshotHasNoRoom(replica.shard, bytes: offer.bytes))
    }
    // A read that failed once may not again.
    replica.lost?.pages = []
    replica.receiving.stall = nil
    replica.receiving.incoming = IncomingSnapshot(
      id: offer.id, from: lane.settings.me.node, offer: offer, audit: audit,
      salvage: Salvage(donor: lost.salvages, own: replica.point))
    lane.effects.notices.append(.salvage(replica.shard, .began))
  }

  /// One step a turn, once the last range is stored.
  func goOnSalvaging(_ replica: Replica) {
    guard let incoming = replica.receiving.incoming, let salvage = incoming.salvage, incoming.phase == .receiving,
      incoming.payload.isEmpty, lane.now >= incoming.askAgainAt
    else { return }
    if let replay = salvage.replay { return goOnReplaying(replica, replay, of: salvage) }
    guard let next = salvage.next else { return collected(replica, incoming, salvage) }
    if let gap = salvage.gap { return askDonor(replica, salvage, .rangeWanted(id: incoming.id, next, before: gap.end)) }
    do throws(PageMissing) {
      let range = try lane.store.salvage(replica.shard, from: next, before: nil, damaged: replica.lost?.pages ?? [])
      if range.rows == nil { salvage.gap = range } else { take(range, replica, salvage) }
    } catch {
      pageLoader.load(error, for: .shard(replica.shard))
      replica.receiving.stall = .page(error.page)
    }
  }

  private func goOn(_ replica: Replica, after time: Nanoseconds) {
    replica.receiving.incoming?.askAgainAt = lane.now + time
  }

  private func giveUpSalvage(_ replica: Replica) {
    replica.receiving.giveUp()
    lane.effects.notices.append(.salvage(replica.shard, .doesNotFit))
  }

  // MARK: Collecting

  private func take(_ range: SalvagedRange, _ replica: Replica, _ salvage: Salvage) {
    (salvage.next, salvage.giveUpAt) = (range.end, .never)
    if salvage.gap?.end == range.end { salvage.gap = nil }
    replica.receiving.incoming?.payload = range.rows ?? []
    replica.receiving.incoming?.offset = 0
    goOn(replica, after: .zero)
  }

  private func askDonor(_ replica: Replica, _ salvage: Salvage, _ question: SnapshotMessage) {
    salvage.giveUpAt = min(salvage.giveUpAt, lane.now + Self.gapPatience)
    guard lane.now < salvage.giveUpAt else { return giveUpSalvage(replica) }
    if salvage.isAsked { salvage.donor += 1 }
    salvage.isAsked = true
    goOn(replica, after: Self.donorPatience)
    let others = Array(replica.raft.configuration.peers(of: lane.settings.me))
    if !others.isEmpty {
      peerSet.send(.snapshot(replica.shard, question), to: others[salvage.donor % others.count].node)
    }
  }

  /// Any replica answers, of its tree as it is now, and keeps nothing.
  func rangeWanted(_ replica: Replica, _ id: UInt64, from start: [UInt8], before end: [UInt8]?, by node: NodeID) {
    guard !lane.isClosing, !replica.isVacant, replica.lost?.isWrong != true, snapshotSender.isStateTrusted(replica)
    else { return }
    var range: SalvagedRange?
    do throws(PageMissing) {
      range = try lane.store.salvage(replica.shard, from: start, before: end, damaged: replica.lost?.pages ?? [])
    } catch { pageLoader.load(error, for: .shard(replica.shard)) }
    peerSet.send(.snapshot(replica.shard, .range(id: id, start, range, of: replica.point)), to: node)
  }

  func rangeCame(_ replica: Replica, _ id: UInt64, from start: [UInt8], _ range: SalvagedRange?, of point: StatePoint) {
    guard let incoming = replica.receiving.incoming, incoming.id == id, let salvage = incoming.salvage, salvage.isAsked,
      salvage.next ?? salvage.replay?.adoptFrom == start
    else { return }
    salvage.isAsked = false
    guard let range else { return goOn(replica, after: .milliseconds(1)) }
    if let replay = salvage.replay, point == salvage.goal {
      replay.adoption = range.rows.map { RangeAdoption(from: start, rows: $0, before: range.end) }
      (replay.adoptFrom, salvage.giveUpAt) = (range.end, .never)
      return goOn(replica, after: .zero)
    }
    guard range.rows != nil, salvage.replay == nil else {
      salvage.donor += 1
      return goOn(replica, after: Self.salvagePause)
    }
    if salvage.goal.isBefore(point) { salvage.goal = point }
    salvage.borrowed.append((start, range.end ?? [], point))
    take(range, replica, salvage)
  }

  private func collected(_ replica: Replica, _ all: IncomingSnapshot, _ salvage: Salvage) {
    if all.audit.differences(from: replica.machine.totals).isEmpty {
      if installer.putInPlace(replica, replica.record) { salvaged(replica, .fits) }
      return
    }
    var record = replica.record
    let hasHistory = record.totals.history.records > 0 || all.entries != all.audit.rows + all.audit.idempotency.entries
    guard replica !== lane.system, !hasHistory, snapshotSender.isStateTrusted(replica),
      replica.point.isBefore(salvage.goal)
    else {
      return giveUpSalvage(replica)
    }
    (record.totals.stateHash, record.totals.rows) = (all.audit.stateHash, all.audit.rows)
    record.totals.idempotency.bytes = all.audit.idempotency.bytes
    let machine = ShardMachine(
      replica.machine.catalog.allTables.first, shard: replica.shard.incoming, totals: record.totals, span: record.span,
      beside: lane.system.machine)
    machine.replay = Replay()
    salvage.replay = SalvageReplay(machine, record)
  }

  private func salvaged(_ replica: Replica, _ outcome: SalvageStep) {
    lane.effects.notices.append(.salvage(replica.shard, outcome))
    installer.goOnWithState(replica, after: nil)
  }

  // MARK: Replaying

  private func goOnReplaying(_ replica: Replica, _ replay: SalvageReplay, of salvage: Salvage) {
    let goal = salvage.goal
    if replay.hasMetGoal, replay.record.appliedOrdinal == 0 { return replayed(replica, replay) }
    guard replay.hasMetGoal || replay.point.isBefore(goal) else { return adoptGoal(replica, replay, of: salvage) }
    guard let entry = replay.entries.first else { return loadToReplay(replica, replay) }
    do throws(DecodeError) {
      if entry.kind == .command, try !apply(entry, replica, replay, of: salvage) { return }
    } catch { return giveUpSalvage(replica) }
    replay.entries.removeFirst()
    (replay.record.appliedIndex, replay.record.appliedTerm, replay.record.appliedOrdinal) = (entry.index, entry.term, 0)
    if replay.point == goal { replay.hasMetGoal = true }
  }

  private func adoptGoal(_ replica: Replica, _ replay: SalvageReplay, of salvage: Salvage) {
    do throws(PrepareFailure) { try replay.adoption?.carryOut(on: replay.machine, lane.store) } catch {
      return installer.stall(replica, by: error)
    }
    replay.adoption = nil
    replay.hasMetGoal = replay.point == salvage.goal
    guard !replay.hasMetGoal, let id = replica.receiving.incoming?.id else { return }
    if replay.adoptFrom == nil, !replay.adoptsRows { (replay.adoptFrom, replay.adoptsRows) = ([0], true) }
    guard let start = replay.adoptFrom else { return giveUpSalvage(replica) }
    askDonor(replica, salvage, .rangeWanted(id: id, start, before: nil))
  }

  /// False when a page or room is missing, or the goal is missed.
  private func apply(
    _ entry: Entry, _ replica: Replica, _ replay: SalvageReplay, of salvage: Salvage
  ) throws(DecodeError) -> Bool {
    let goal = salvage.goal
    var cursor = try EntryCursor(entry.payload, skipping: replay.record.appliedOrdinal)
    while !cursor.isAtEnd {
      let (range, version) = (try cursor.current(), cursor.version)
      let ahead = salvage.borrowed.filter { replay.point.isBefore($0.point) }
      replay.machine.replay?.keysAhead = ahead.map { ($0.start, $0.end) }
      replay.machine.replay?.isAheadWithinEntry = ahead.contains { $0.point.index < entry.index }
      do throws(PrepareFailure) {
        let outcome = try entry.payload.withBytes { raw throws(PrepareFailure) in
          try replay.machine.apply(UnsafeRawBufferPointer(rebasing: raw[range]), version: version, store: lane.store)
        }
        if outcome == .splitPending {
          giveUpSalvage(replica)
          return false
        }
      } catch {
        if error != .outOfMemory || !lane.store.allowLargeBatch() { installer.stall(replica, by: error) }
        return false
      }
      cursor.advance(over: range)
      (replay.record.appliedOrdinal, replay.record.presentVersion) = (cursor.ordinal, version)
      if replay.point == goal { replay.hasMetGoal = true }
      if !replay.hasMetGoal, !replay.point.isBefore(goal) { return false }
    }
    return true
  }

  private func loadToReplay(_ replica: Replica, _ replay: SalvageReplay) {
    goOn(replica, after: Self.salvagePause)
    let (from, through) = (replay.record.appliedIndex.next, min(replica.raft.commitIndex, replica.raft.durableIndex))
    guard replay.load == nil, from <= through else { return }
    let order = replica.apply.backlog.order(
      replica.shard, from: from, through: through, bytesMax: lane.settings.limits.backlogReadBytes)
    if raftDriver.loadEntries(order) != nil { replay.load = order }
  }

  /// False when the entries are for somebody else.
  func takeToReplay(_ entries: [Entry], _ order: LoadRequest, _ replica: Replica) -> Bool {
    guard replica.hasLostState, let replay = replica.receiving.incoming?.salvage?.replay, replay.load == order else {
      return false
    }
    (replay.entries, replay.load) = (Deque(entries), nil)
    goOn(replica, after: .zero)
    replicaSet.touch(replica)
    return true
  }

  private func replayed(_ replica: Replica, _ replay: SalvageReplay) {
    var record = replay.record
    (record.totals, record.isClosed, record.span) = (
      replay.machine.totals, replay.machine.isClosed, replay.machine.span
    )
    guard installer.putInPlace(replica, record) else { return }
    proposer.abandonAppended(replica, "The leader's copy of the table was mended after it had appended the request.")
    replica.forgetClock()
    replica.replaceState(record, replicaSet.machine(of: replica.shard, record), logGoesOn: true)
    salvaged(replica, .fitsAfterReplay)
  }

  func checkInvariants(of replica: Replica) {
    guard replica.receiving.hasIncoming, let incoming = replica.receiving.incoming else { return }
    precondition(
      (incoming.salvage != nil) == (incoming.from == lane.settings.me.node), "exactly a salvage comes from this node")
  }
}
