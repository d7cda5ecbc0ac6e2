import FSAPI
import FSNode
import FSPrimitives
import FSRaft
import FSTables

/// Keeps changing the cluster's election timeout, and checks what that could break.
///
/// - A lease ends before the promises of a quorum do, including those that a restarted follower has only on its disk.
/// - After healing, every member uses the last value.
final class ElectionTimeoutOperator: ScriptedClient {
  /// In milliseconds. Nil resets the setting.
  private static let timeouts: [UInt64?] = [nil, nil, 100, 150, 220, 450, 700, 1000, 2000]

  func start() { after(.milliseconds(500 + random.below(4000)), change) }

  private func change() {
    guard !world.isHealing else { return }
    let timeout = pick(Self.timeouts).map { Nanoseconds.milliseconds($0).rawValue }
    call(.settings(change: SettingCommand(.electionTimeout, timeout)), at: anyNode()) { [self] reply in
      if let reply, reply.problem == nil { world.counters.count(.electionTimeoutChanged) }
      // Some changes overtake the previous one on its way to the disks.
      after(.milliseconds(random.below(random.chance(1, outOf: 3) ? 30 : 4000)), change)
    }
  }

  func finish() {
    // A node whose elections kept failing uses the longest timeout for a minute.
    wait(for: "every member uses the cluster's election timeout", within: .seconds(90)) {
      guard let catalog = world.leader(of: Node.systemShard)?.node?.catalog else { return false }
      let timeout = catalog.clusterSettings[.electionTimeout] ?? RaftSettings.standardElectionTimeout.rawValue
      return world.members.allSatisfy { $0.node?.settings.raft.electionTimeoutMin.rawValue ?? timeout == timeout }
    }
  }

  /// Checks the leases of the shards in the machine's last turn.
  func checkLeases(of machine: Machine, _ node: Node) {
    guard isAccountable(machine) else { return }
    node.forEachActive(isTurnOver: true) { shard, view in
      guard let lease = view.raft.leaseExpiry, lease > machine.clock(world.now) else { return }
      let expiry = machine.world(lease)
      if expiry > world.now + RaftSettings.standardElectionTimeout, expiry != .never {
        world.counters.count(.longLeaseChecked)
      }
      let configuration = view.raft.configuration
      for voters in [configuration.voters, configuration.outgoing] where !voters.isEmpty {
        let free = voters.filter { $0 != view.raft.me && mayVote($0, in: shard, before: expiry) }
        guard voters.count - free.count <= voters.count / 2 else { continue }
        world.fail(
          "a lease lasts no longer than a quorum has promised",
          "\(machine.id) has a lease on \(shard) until \(expiry), but \(free) may vote earlier")
      }
    }
  }

  /// A member that is down is checked once it has restarted.
  private func mayVote(_ member: Member, in shard: ShardID, before time: Instant) -> Bool {
    let machine = world.machine(named: member.node)
    guard isAccountable(machine), let raft = machine.node?.view(of: shard)?.raft, raft.me == member else {
      return false
    }
    return machine.world(raft.votesWithheldUntil) < time
  }

  /// Leases assume a clock that keeps running. An old copy of a disk has forgotten its promises, and its peers ignore it.
  private func isAccountable(_ machine: Machine) -> Bool { !machine.wasSuspended && machine.original == nil }
}
