// The environment of a script: passive replicas, one clock, and messages and requests that wait for a command.

import FSPrimitives

@testable import FSRaft

final class ScriptWorld {
  struct Replica {
    var group: RaftGroup?
    var disk = TestDisk()
    var applied = LogIndex.zero
    var loads: [LoadRequest] = []
    var isInitialVoter = true
  }

  var settings = RaftSettings()
  var configuration = Configuration(voters: [])
  var replicas: [Int: Replica] = [:]
  var count = 0
  var now = Instant(nanoseconds: 1_000_000_000)
  /// The messages that were sent and neither delivered nor dropped, in order.
  var inFlight: [RaftMessage] = []
  /// Whether entries are applied as soon as they are committed.
  var appliesAtOnce = true
  let checker = RunChecker()
  var output: [String] = []
  private var effects = RaftEffects()
  /// The commit index at the start of each read.
  private var reads: [UInt64: LogIndex] = [:]

  func bootstrap(_ n: Int) {
    count = n
    configuration = Configuration(voters: (1...n).map(member))
    for i in 1...n {
      replicas[i] = Replica()
      boot(i)
    }
  }

  func boot(_ i: Int) {
    guard var replica = replicas[i] else { return }
    let restored = replica.disk.restored(
      configuration: replica.isInitialVoter ? configuration : .unknown, applied: replica.applied)
    replica.group = RaftGroup(
      shard: ShardID(1), me: member(i), settings: SharedRaftSettings(settings), restored: restored,
      random: SeededRandom(seed: UInt64(i)),
      now: now)
    replicas[i] = replica
  }

  // MARK: Stepping

  func step(_ i: Int, _ event: RaftEvent) {
    guard replicas[i]?.group != nil else { return output.append("n\(i) is down") }
    if case .readRequested(let id) = event { reads[id] = checker.committedIndex }
    effects.removeAll()
    replicas[i]?.group?.step(event, at: now, into: &effects)
    settle(i)
  }

  func propose(_ i: Int, _ payload: [UInt8]) {
    effects.removeAll()
    do throws(ProposalError) {
      _ = try replicas[i]?.group?.propose(payload, at: now, into: &effects)
    } catch {
      output.append("n\(i) rejects: \(error)")
    }
    settle(i)
  }

  func change(_ i: Int, _ change: MemberChange) {
    effects.removeAll()
    do throws(MemberChangeError) {
      _ = try replicas[i]?.group?.changeMembers(change, at: now, into: &effects)
    } catch {
      output.append("n\(i) rejects: \(error)")
    }
    settle(i)
  }

  /// Starts an empty replica that can be added to the group.
  func join(_ i: Int) {
    count = max(count, i)
    replicas[i] = Replica()
    replicas[i]?.isInitialVoter = false
    boot(i)
  }

  private func settle(_ i: Int) {
    guard let group = replicas[i]?.group, let disk = replicas[i]?.disk else { return }
    group.checkInvariants()
    for change in effects.changes {
      if case .becameLeader(let term) = change { checker.becameLeader(member(i), term, group, disk) }
    }
    for message in effects.messages { checker.sent(message, disk) }
    for request in effects.persist {
      guard let first = request.entries.first else { continue }
      checker.appended(request.entries, previousTerm: group.term(at: first.index.previous) ?? .zero, at: member(i))
    }
    let disks = Dictionary(uniqueKeysWithValues: replicas.map { (member($0.key), $0.value.disk) })
    if !effects.committed.isEmpty { checker.committed(effects.committed, by: group, disks) }
    checkReads(i)
    carryOut(i, effects)
    output += checker.violations.map { "VIOLATION: \($0)" }
  }

  /// Checks the reads that are ready, and any read that a leader would now serve under its lease.
  private func checkReads(_ i: Int) {
    for read in effects.readsReady { checker.checkRead(read.index, notBefore: reads[read.id] ?? .zero, at: member(i)) }
    for case .some(let group) in replicas.values.map(\.group) where group.isLeader && group.canServeRead(at: now) {
      checker.checkRead(group.commitIndex, notBefore: checker.committedIndex, at: group.me)
    }
  }

  private func carryOut(_ i: Int, _ done: RaftEffects) {
    output += done.lines(of: i)
    for request in done.persist { replicas[i]?.disk.accept(request) }
    inFlight += done.messages
    replicas[i]?.loads += done.loads
    guard appliesAtOnce, let last = done.committed.last else { return }
    apply(i, last.index)
  }

  func apply(_ i: Int, _ index: LogIndex) {
    replicas[i]?.applied = index
    step(i, .applied(index))
  }

  // MARK: Disk and network operations

  func persist(_ i: Int, through id: PersistID? = nil) {
    guard let last = id ?? replicas[i]?.disk.queue.last?.id else { return }
    replicas[i]?.disk.perform(through: last)
    step(i, .persisted(last))
  }

  func deliver(_ message: RaftMessage) {
    output.append(message.line)
    let i = Int(message.to.node.rawValue)
    if replicas[i]?.group != nil { step(i, .received(message)) }
  }

  /// Alternates between persisting and delivering until nothing is left. If `quiet`, prints only notable events.
  func stabilize(quiet: Bool, among members: Set<Int>, isElection: Bool = false) {
    let before = output.count
    for _ in 0..<1000 {
      var isIdle = true
      for i in members.sorted() where replicas[i]?.group != nil && replicas[i]?.disk.queue.isEmpty == false {
        if isElection, replicas[i]?.group?.isLeader == true { continue }
        persist(i)
        isIdle = false
      }
      let chosen = { (message: RaftMessage) in
        members.contains(message.toNode) && members.contains(message.fromNode)
          && (!isElection || message.body.kind.contains("vote"))
      }
      let batch = inFlight.filter(chosen)
      inFlight.removeAll(where: chosen)
      for message in batch { deliver(message) }
      if isIdle, batch.isEmpty { break }
    }
    if quiet { output = output[..<before] + output[before...].filter { $0.isNotable } }
  }

  func crash(_ i: Int, keeping whole: Int) {
    replicas[i]?.disk.crash(keeping: whole)
    replicas[i]?.group = nil
    replicas[i]?.loads = []
    guard let replica = replicas[i] else { return }
    replicas[i]?.applied = min(replica.applied, replica.disk.lastIndex)
  }

  /// Damages a replica's log after its checkpoint.
  func lose(_ i: Int, _ hole: ClosedRange<LogIndex>, after applied: LogIndex) {
    replicas[i]?.applied = applied
    replicas[i]?.disk.lose(hole, after: applied)
  }
}

extension String {
  /// Whether quiet output includes this line. It shows only role changes, commits, reads and violations.
  fileprivate var isNotable: Bool {
    let news = ["leads", "steps down", "commits", "read", "abandons", "VIOLATION", "rejects", "is removed"]
    return news.contains { contains($0) }
  }
}

extension RaftMessage {
  var toNode: Int { Int(to.node.rawValue) }
  var fromNode: Int { Int(from.node.rawValue) }
}
