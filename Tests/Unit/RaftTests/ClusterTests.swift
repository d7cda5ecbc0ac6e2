// Seeded simulations of a whole group with message loss, delays, partitions, pauses, clock drift and crashes. All
// invariants are checked after each step. RAFT_SEEDS=N runs more seeds, and RAFT_SEED=S runs only one.

import FSPrimitives
import Foundation
import TestScale
import Testing

@testable import FSRaft

@Suite struct ClusterTests {
  /// The seeds are split into four quarters that can run in parallel.
  @Test(arguments: 0..<UInt64(4)) func everyRunIsSafeAndRecoversAfterHealing(quarter: UInt64) {
    let environment = ProcessInfo.processInfo.environment
    if let only = environment["RAFT_SEED"].flatMap(UInt64.init) { return only % 4 == quarter ? run(only) : () }
    let seeds = environment["RAFT_SEEDS"].flatMap(UInt64.init) ?? scaled(20, long: 120)
    for seed in stride(from: quarter, to: seeds, by: 4) { run(seed) }
  }

  private func run(_ seed: UInt64) {
    let cluster = TestCluster(seed: seed)
    cluster.run(until: 4_000_000_000)
    cluster.heal()
    cluster.run(until: 6_500_000_000)
    let before = cluster.checker.committedIndex
    #expect(cluster.checker.violations.isEmpty, "seed \(seed): \(cluster.checker.violations.first ?? "")")
    guard cluster.checker.violations.isEmpty else { return }
    for i in cluster.replicas.indices where cluster.replicas[i].group?.isLeader == true { cluster.propose(i) }
    cluster.run(until: 7_000_000_000)
    #expect(cluster.checker.violations.isEmpty, "seed \(seed): \(cluster.checker.violations.first ?? "")")
    let states = cluster.replicas.map { replica in
      replica.group.map { group in
        let promised = group.hardState.promised.map { ", promised \($0.index)/\($0.term)" } ?? ""
        return
          "\(group.role) \(group.term) by \(group.configuration.text) has \(group.lastIndex)/\(group.lastTerm)\(promised)"
          + " found \(group.salvagedEntries.map(\.index)) files from \(replica.logStart)"
      } ?? "down"
    }
    // A sole voter may have lost entries that only former members had.
    let mayStall = cluster.profile.hasChurn && cluster.counts.losses > 0
    #expect(
      mayStall || cluster.checker.committedIndex > before, "seed \(seed): nothing commits after healing: \(states)")
  }

  /// The candidate's term and then the votes must become durable, which takes longer than any initial election timeout.
  @Test func disksThatTakeHalfASecondStillElectALeader() {
    for seed in 0..<UInt64(20) {
      let cluster = TestCluster(seed: seed, diskTime: 500_000_000)
      cluster.run(until: 30_000_000_000)
      #expect(cluster.checker.violations.isEmpty)
      #expect(cluster.checker.committedIndex > .zero, "seed \(seed)")
    }
  }

  @Test func seedsCoverEveryKindOfEvent() {
    var total = TestCluster.Counts()
    for seed in 1000..<UInt64(1060) {
      let cluster = TestCluster(seed: seed)
      cluster.run(until: 4_000_000_000)
      total.add(cluster.counts)
    }
    #expect(total.elections > 40)
    #expect(total.crashes > 40)
    #expect(total.losses > 5)
    #expect(total.allLost > 0)
    #expect(total.transfers > 10)
    #expect(total.truncations > 3)
    #expect(total.loads > 30)
    #expect(total.leaseReads > 1000)
    #expect(total.roundReads > 100)
    #expect(total.stepDowns > 10)
    #expect(total.overloads > 3)
    #expect(total.snapshots > 20)
    #expect(total.changes > 50)
    #expect(total.cancels > 3)
    #expect(total.joint > 40)
    #expect(total.removals > 10)
    #expect(total.wiped > 5)
    if ProcessInfo.processInfo.environment["RAFT_VERBOSE"] != nil { print(total) }
  }
}

extension TestCluster.Counts {
  mutating func add(_ other: Self) {
    elections += other.elections
    crashes += other.crashes
    losses += other.losses
    allLost += other.allLost
    transfers += other.transfers
    truncations += other.truncations
    loads += other.loads
    snapshots += other.snapshots
    changes += other.changes
    cancels += other.cancels
    joint += other.joint
    removals += other.removals
    wiped += other.wiped
    leaseReads += other.leaseReads
    roundReads += other.roundReads
    stepDowns += other.stepDowns
    overloads += other.overloads
    proposals += other.proposals
  }
}
