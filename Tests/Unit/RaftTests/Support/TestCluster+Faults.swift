// The client workload and fault injection.

import FSPrimitives

@testable import FSRaft

extension TestCluster {
  // MARK: Clients

  func client() {
    schedule(1 + random.below(random.chance(1, outOf: 4) ? 200_000_000 : 8_000_000), .client)
    for i in replicas.indices where replicas[i].pausedUntil <= time {
      guard let group = replicas[i].group, group.isLeader else { continue }
      if random.chance(1, outOf: 3) { read(i) } else { propose(i) }
    }
  }

  func propose(_ i: Int) {
    counts.proposals += 1
    effects.removeAll()
    let payload = [UInt8](repeating: UInt8(truncatingIfNeeded: counts.proposals), count: Int(random.below(200)))
    do throws(ProposalError) {
      _ = try replicas[i].group!.propose(payload, at: localTime(i), into: &effects)
    } catch {
      if error == .overloaded { counts.overloads += 1 }
    }
    settle(i)
  }

  private func read(_ i: Int) {
    lastRead += 1
    reads[lastRead] = checker.committedIndex
    step(i, .readRequested(lastRead))
  }

  // MARK: Faults

  func fault() {
    guard !isHealed else { return }
    schedule(1 + random.below(profile.faultEvery * 2), .fault)
    let i = Int(random.below(UInt64(replicas.count)))
    switch random.below(profile.hasChurn ? 16 : 10) {
    case 0, 1, 2:
      guard profile.hasCrashes else { break }
      if random.chance(1, outOf: 5) { replicas.indices.forEach { crash($0, isDamaged: true) } } else { crash(i) }
    case 3, 4: cut = []
    case 5: cut = [i * 5 + (i + 1) % 3, ((i + 1) % 3) * 5 + i]
    case 6: isolate(replicas.firstIndex { $0.group?.isLeader == true } ?? i)
    case 7: cut.insert(Int(random.below(25)))
    case 8: pause(random.chance(1, outOf: 2) ? i : replicas.firstIndex { $0.group?.isLeader == true } ?? i)
    case 9: transfer(to: i)
    default: changeMembers(i)
    }
  }

  // MARK: Members

  /// Requests a membership change from the leader, or wipes the disk of a replica that knows that it was removed.
  private func changeMembers(_ i: Int) {
    if mayWipe(i), random.chance(1, outOf: 2) { return wipe(i) }
    let leaders = replicas.indices.filter {
      replicas[$0].group?.isLeader == true && replicas[$0].pausedUntil <= time
    }
    guard let leader = leaders.first else { return }
    counts.changes += 1
    effects.removeAll()
    let change = drawnChange(i)
    do throws(MemberChangeError) {
      _ = try replicas[leader].group!.changeMembers(change, at: localTime(leader), into: &effects)
      if change == .cancel { counts.cancels += 1 }
    } catch {}
    settle(leader)
  }

  private func drawnChange(_ i: Int) -> MemberChange {
    switch random.below(8) {
    case 0: return .cancel
    case 1: return .addLearner(replicas[i].member)
    case 2: return .removeLearner(replicas[i].member)
    default:
      let count = 1 + random.below(5)
      var voters = replicas.map(\.member)
      while voters.count > Int(count) { voters.remove(at: Int(random.below(UInt64(voters.count)))) }
      return .voters(voters)
    }
  }

  /// Returns whether the replica knows that it was removed and no configuration adds it back.
  private func mayWipe(_ i: Int) -> Bool {
    guard replicas[i].group?.removedAt != nil else { return false }
    return !replicas.contains { other in
      let ahead = other.disk.entries.dropFirst(checker.committed.count) + other.disk.queue.flatMap(\.entries)
      let last = checker.committed.last { $0.kind == .configuration }
      return ([last] + ahead.filter { $0.kind == .configuration }).contains {
        $0.flatMap { try? Configuration(decoding: $0.payload) }?.contains(replicas[i].member) ?? false
      }
    }
  }

  private func wipe(_ i: Int) {
    counts.wiped += 1
    replicas[i].group = nil
    replicas[i].boot += 1
    replicas[i].member = replicas[i].member.wiped
    replicas[i].isInitialVoter = false
    (replicas[i].disk, replicas[i].applied, replicas[i].logStart) = (TestDisk(), .zero, LogIndex(1))
    (replicas[i].snapshot, replicas[i].appliedBefore) = (.zero, .zero)
    (replicas[i].pausedUntil, replicas[i].tickAt) = (0, .max)
    start(i)
  }

  private func isolate(_ i: Int) {
    cut = []
    for other in replicas.indices where other != i { cut.formUnion([i * 5 + other, other * 5 + i]) }
    for other in replicas.indices
    where replicas[other].group != nil && replicas[other].pausedUntil <= time && random.chance(1, outOf: 2) {
      step(other, .unreachable(replicas[i].member))
    }
  }

  private func pause(_ i: Int) {
    guard replicas[i].group != nil else { return }
    replicas[i].pausedUntil = time + random.below(random.chance(1, outOf: 3) ? 3_000_000_000 : 600_000_000)
  }

  /// Compacts checkpointed entries even if a follower lacks them, unless a damaged replica may have no other source.
  func dropLog(_ i: Int) {
    guard let group = replicas[i].group, profile.dropsLog, !replicas.contains(where: { $0.disk.hole != nil }) else {
      return
    }
    let end = min(group.appliedIndex, group.durableIndex)
    if end.next > replicas[i].logStart { replicas[i].logStart = end.next }
  }

  // MARK: Snapshots

  /// Sends the leader's snapshot to the members that need one.
  func sendSnapshots(_ i: Int) {
    guard let group = replicas[i].group, group.hasFollowerAwaitingSnapshot, group.appliedIndex > .zero else { return }
    guard time >= replicas[i].snapshotAgainAt, let term = group.term(at: group.appliedIndex) else { return }
    replicas[i].snapshotAgainAt = time + 300_000_000
    let mark = SnapshotMark(
      position: LogPosition(index: group.appliedIndex, term: term),
      configurationIndex: group.appliedConfiguration.index, configuration: group.appliedConfiguration.configuration)
    for (member, _) in group.membersAwaitingSnapshot where isHealed || random.chance(2, outOf: 3) {
      let to = Int(member.node.rawValue) - 1
      guard replicas[to].member == member else { continue }
      schedule(1 + random.below(isHealed ? 5_000_000 : 400_000_000), .snapshot(to, mark))
    }
  }

  /// Delivers a snapshot, which may be late or no longer needed.
  func install(_ i: Int, _ mark: SnapshotMark) {
    guard let group = replicas[i].group, replicas[i].pausedUntil <= time else { return }
    guard group.wantsSnapshot(endingAt: mark.position) else { return step(i, .knownCommitted(mark.position)) }
    guard replicas[i].snapshot <= replicas[i].disk.installed else { return }
    counts.snapshots += 1
    replicas[i].appliedBefore = replicas[i].applied
    replicas[i].snapshot = mark.position.index
    replicas[i].applied = mark.position.index
    replicas[i].disk.snapshots[mark.position.index] = checker.committedEntries(through: mark.position.index)
    step(i, .snapshotInstalled(mark))
  }

  private func transfer(to i: Int) {
    for leader in replicas.indices where replicas[leader].group?.isLeader == true && leader != i {
      guard replicas[leader].pausedUntil <= time else { continue }
      counts.transfers += 1
      step(leader, .transferRequested(replicas[i].member))
    }
  }

  /// Simulates a power loss, in which an arbitrary prefix of the pending requests has reached the disk.
  func crash(_ i: Int, isDamaged: Bool = false) {
    guard let group = replicas[i].group else { return }
    counts.crashes += 1
    let waiting = replicas[i].disk.queue.count
    let whole = Int(random.below(UInt64(waiting + 1)))
    replicas[i].disk.crash(keeping: whole, part: random.chance(1, outOf: 2) ? Int(random.below(4)) : nil)
    // A snapshot whose log restart is not durable is not installed, so the previous state remains.
    let isUndone = group.appliedIndex >= replicas[i].snapshot && replicas[i].snapshot > replicas[i].disk.installed
    let applied = min(isUndone ? replicas[i].appliedBefore : group.appliedIndex, replicas[i].disk.lastIndex)
    replicas[i].applied = LogIndex(random.below(applied.rawValue + 1))
    replicas[i].applied = max(replicas[i].applied, replicas[i].disk.installed, replicas[i].logStart.previous)
    replicas[i].logStart = max(replicas[i].logStart, replicas[i].disk.installed.next)
    replicas[i].snapshot = .zero
    if isDamaged || random.chance(1, outOf: 4) { maybeLoseLog(i) }
    if let end = replicas[i].disk.realEnd, replicas[i].disk.hole != nil { replicas[i].applied = end }
    replicas[i].group = nil
    replicas[i].boot += 1
    replicas[i].pausedUntil = 0
    replicas[i].tickAt = .max
    schedule(isHealed ? 1 : random.below(2_000_000_000), .start(i))
    checker.checkQuorum(disks)
  }

  /// Damages the log only if the most up-to-date log stays intact or can be repaired from the others.
  private func maybeLoseLog(_ i: Int) {
    let (first, last) = (replicas[i].applied.next, replicas[i].disk.lastIndex)
    guard last >= first else { return }
    let from = first + random.below(last.rawValue - first.rawValue + 1)
    var damaged = replicas.map(\.disk)
    damaged[i].lose(from...from + random.below(3), after: replicas[i].applied)
    func end(_ disk: TestDisk) -> LogPosition { LogPosition(index: disk.lastIndex, term: disk.lastTerm) }
    func isRepairable(_ disk: TestDisk) -> Bool {
      guard disk.realEnd != nil else { return true }
      guard let hole = disk.hole else { return false }
      return disk.entries.allSatisfy { entry in
        !hole.contains(entry.index)
          || replicas.indices.contains { damaged[$0].canRead(entry) && entry.index >= replicas[$0].logStart }
      }
    }
    guard
      damaged.contains(where: { one in
        isRepairable(one) && damaged.allSatisfy { end(one).isAtLeastAsUpToDate(as: end($0)) }
      })
    else {
      return
    }
    counts.losses += 1
    if damaged.allSatisfy({ $0.realEnd != nil }) { counts.allLost += 1 }
    replicas[i].disk = damaged[i]
  }

  func start(_ i: Int) {
    guard replicas[i].group == nil else { return }
    let restored = replicas[i].disk.restored(
      configuration: replicas[i].isInitialVoter ? configuration : .unknown, applied: replicas[i].applied)
    replicas[i].group = RaftGroup(
      shard: ShardID(1), me: replicas[i].member, settings: SharedRaftSettings(settings), restored: restored,
      random: random.fork(),
      now: localTime(i))
    effects.removeAll()
    settle(i)
  }

  /// Stops injecting faults, restores all links and disks, and resumes all replicas.
  func heal() {
    isHealed = true
    cut = []
    for i in replicas.indices { replicas[i].pausedUntil = min(replicas[i].pausedUntil, time) }
  }
}
