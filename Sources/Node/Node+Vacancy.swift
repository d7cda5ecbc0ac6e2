// Every node has a `Replica` of every shard, with its term and vote, for as long as the shard lasts. Only members have its rows
// (Docs/Decisions/0028). Without rows a replica is *vacant*: to Raft a replica like any other, which applies nothing.
//
//     made for a split ─► vacant ── its parent applies the split here ───────────────► has a state
//                           ▲  └─── it is a member: asks for a snapshot, installs it ──►    │
//                           └────── a leader says that it is no member any more ◄───────────┘

import Primitives
import Raft
import Store
import Tables

extension Node {
  /// So long a new shard waits for its parent to get to the split.
  private static let birthPatience = Nanoseconds.seconds(1)
  private static let vacancyInterval = Nanoseconds.milliseconds(250)

  /// At the end of a turn, of a replica that is vacant or no member.
  func tendVacancy(_ replica: Replica) {
    if replica.isDismissed { return vacate(replica) }
    guard replica.isVacant, replica.raft.leader != nil else { return replica.vacancyAt = .never }
    guard replica.vacancyAt == .never || now >= replica.vacancyAt else { return }
    let isUnborn =
      system.machine.catalog.shard(replica.shard)?.isPending == true
      || replica.vacancyAt == .never && isAwaitingBirth(replica)
      || attention.unapplied.contains { $0.cut?.child == replica.shard && $0.cut?.fillsChild == true }
    replica.vacancyAt = now + (isUnborn ? Self.birthPatience : Self.vacancyInterval)
    if !isUnborn { askLeaderForState(replica) }
  }

  private func vacate(_ replica: Replica) {
    replica.vacancyAt = .never
    if replica.receiving.hasIncoming { replica.receiving.giveUp() }
    // It passes over what it will never apply: otherwise that would stay in memory, and keep the journal's segments.
    let through = max(replica.appliedIndex, min(replica.raft.commitIndex, replica.raft.durableIndex))
    let (hasRows, hasEntries) = (bytes(of: replica) != (0, 0), through > replica.appliedIndex)
    guard hasRows || hasEntries || !replica.isVacant && replica.raft.lastIndex > .zero else { return }
    do throws(PrepareFailure) { try emptyTree(of: replica) } catch {
      if case .missing(let missing) = error { load(missing, for: .store) }
      return replica.vacancyAt = now + Self.vacancyInterval
    }
    if replica.lost.take() != nil { attention.lostStates -= 1 }
    var record = replica.record
    (record.totals, record.isVacant) = (ShardTotals(), true)
    if hasEntries, let term = replica.raft.term(at: through) {
      (record.appliedIndex, record.appliedTerm) = (through, term)
    }
    replica.replaceState(record, machine(of: replica.shard, record), logGoesOn: true)
    (replica.awaitedPage, replica.applyStall) = (nil, nil)
    if hasEntries { stepRaft(replica, .applied(replica.appliedIndex)) }
    tellRoom(to: replica)
    if hasRows { effects.notices.append(.vacated(replica.shard)) }
  }

  private func emptyTree(of replica: Replica) throws(PrepareFailure) {
    defer { store.endWrite() }
    try store.prepareReplace(replica.shard)
    store.discardRows(replica.shard)
    pages.discard(replica.shard)
  }

  // MARK: Splits

  private func isAwaitingBirth(_ child: Replica) -> Bool {
    child.isVacant && child.appliedIndex == .zero && !child.isDismissed
      && system.machine.catalog.shard(child.shard).map { !$0.isFirst && $0.founders.contains(settings.me.founder) }
        == true
  }

  /// Goes on with the split that is the parent's next command. False: it is not applied yet.
  func applySplit(_ parent: Replica, _ command: UnsafeRawBufferPointer, _ version: Timestamp) throws(PrepareFailure)
    -> Bool
  {
    let cut = parent.cut ?? ShardCut(command, of: parent.machine)
    if wasNeverMade(cut.child, namedIn: Generation(of: version)) { return true }
    let child = replica(cut.child)
    let catalog = system.machine.catalog
    // The catalog has had it before the parent's log, though perhaps not here.
    if child == nil, catalog.shard(cut.child) != nil || cut.child >= catalog.nextTable.shard {
      parent.applyStall = .catalog
      return false
    }
    if let child, isAwaitingBirth(child) {
      if parent.cut == nil {
        try emptyTree(of: child)
        cut.fillsChild = true
      }
    } else {
      cut.fillsChild = false
    }
    parent.cut = cut
    guard try cut.step(store) else {
      applyRoom = 0
      return false
    }
    parent.cut = nil
    parent.place.sample = nil
    parent.place.load /= 2
    guard let child, let machine = cut.born else { return true }
    var record = child.record
    (record.totals, record.presentVersion, record.isVacant) = (machine.totals, version, false)
    if child.receiving.hasIncoming { child.receiving.giveUp() }
    child.replaceState(record, machine, logGoesOn: true)
    child.checkpointsToKeep = store.isCheckpointing ? 2 : 1
    noteMoving(child)
    scrub.checkpointsToBegin = max(1, scrub.checkpointsToBegin)
    effects.notices.append(.split(parent.shard, into: child.shard))
    touch(child)
    tellRoom(to: child)
    readBacklog(child)
    applyCommitted(child)
    awaitRoutes()
    return true
  }
}

extension Replica {
  /// A configuration without it is committed, and it knows of no later one. Indexes of another generation say nothing.
  var isDismissed: Bool {
    guard place.isElsewhere, !isLeader, let report = place.report else { return false }
    return report.isCommitted && Generation(of: report.term) >= Generation(of: raft.term)
      && (report.configurationIndex >= raft.configurationIndex || isConfigurationOverruled(in: report.term))
  }

  /// The configuration here is an earlier leader's, and the leader of this term lacks it: nobody will come to take it out of the log.
  /// A leader of a still later term might have it and count on this replica's rows, so none must have been heard of.
  private func isConfigurationOverruled(in term: Term) -> Bool {
    guard raft.configurationIndex > raft.commitIndex, let made = raft.term(at: raft.configurationIndex) else {
      return false
    }
    return made < term && raft.term <= term
  }

  /// At the leader. Whoever has its rows in no checkpoint calls itself restoring.
  var isSavedByMajority: Bool {
    let saved = raft.followers.filter(\.hasState).map(\.member)
    return raft.configuration.outcome(granted: checkpointsToKeep == 0 ? saved + [raft.me] : saved, refused: []) == .won
  }

  /// The newest that is known here.
  var members: Configuration {
    guard let report = place.report, place.isElsewhere || report.configurationIndex > raft.configurationIndex else {
      return raft.configuration
    }
    return report.configuration
  }
}

extension RaftGroup.FollowerStatus {
  /// It has said so, and that a checkpoint holds it. The levels that take no entries say nothing of that.
  var hasState: Bool { answeredSentAt > .zero && (room == .ample || room == .scarce) }
}

extension Member {
  init(_ founder: TableHome.Founder) { self.init(node: founder.node, incarnation: founder.incarnation) }

  var founder: TableHome.Founder { TableHome.Founder(node: node, incarnation: incarnation) }
}
