// The operator and the scheduler split, merge and move shards, detach tables and change numbers of replicas, concurrently with all other
// faults. At the end, every job must be finished, every key must be in exactly one shard, and every shard must have its number of voters.

import FSAPI
import FSNode
import FSPlacement
import FSPrimitives
import FSRaft
import FSSchema
import FSTables

extension Simulation {
  /// Requests a random job, usually for the clients' table, without checking whether it makes sense.
  func shardCommand() {
    guard let machine = leader(of: Node.systemShard), let catalog = machine.node?.catalog,
      let table = catalog.table(named: Workload.table)
    else { return }
    if traits.changesReplicas, random.chance(1, outOf: 5) { changeReplicas(of: table, catalog, at: machine) }
    let key = Workload.keyName(Int(random.below(UInt64(traits.keys))))
    var shard = catalog.shard(of: table.id, .at(table.key([.string(key)])))
    if random.chance(1, outOf: 5), let any = drawn(catalog.shards) { shard = any.id }
    let voters = leader(of: shard)?.node?.view(of: shard)?.raft.configuration.voters.map(\.node) ?? []
    let from = drawn(voters) ?? machine.id
    let targets = members.map(\.id).filter { id in !voters.contains { $0 == id || $0 != from && $0.host == id.host } }
    let to = drawn(targets) ?? machine.id
    let command: JobRequest =
      switch random.below(20) {
      case 0..<6: catalog.isShared(shard) ? detachment(from: shard, catalog) : .split(shard, at: key)
      case 6..<13: .merge(shard)
      case 13..<19: .move(shard, from: from, to: to)
      default: .drain(from.host)
      }
    sendAsOperator(.job(command), of: machine, after: .microseconds(100))
    if random.chance(1, outOf: 5) || command == .drain(from.host) {
      sendAsOperator(
        .job(.cancel(job: (catalog.jobs.last?.id ?? 0) + 1)), of: machine,
        after: .microseconds(1000 << random.below(10)))
    }
    if random.chance(1, outOf: 10) {
      crashSoonIfEnabled(random.chance(1, outOf: 2) ? machine : leader(of: shard) ?? machine, within: 40)
    }
  }

  /// Changes the rule of the clients' table or of its database. Fewer than three replicas would not survive the other faults.
  private func changeReplicas(of table: Table, _ catalog: Catalog, at machine: Machine) {
    guard catalog.clusterVersion >= .third else { return }
    let subject: ReplicaRule.Subject =
      random.chance(1, outOf: 3) ? .table(table.name) : .database(KeyValueTable.defaultDatabase)
    let count: UInt32? = random.chance(1, outOf: 4) ? nil : UInt32(3 + random.below(3))
    sendAsOperator(.replicaRule(ReplicaRuleCommand(subject, count: count)), of: machine, after: .microseconds(100))
  }

  /// Returns what a server would measure if all clients were on one node, and moved to the next one every five seconds.
  func clientLoads(at machine: Machine, _ catalog: Catalog) -> [ClientLoad] {
    let turn = Int(now.nanoseconds / Nanoseconds.seconds(5).rawValue)
    guard traits.hasGatheringClients, now.nanoseconds < traits.duration.rawValue, machine === hosts[turn % hosts.count]
    else { return [] }
    return [Workload.table, KeyValueTable.catalogName].compactMap { catalog.table(named: $0) }.map {
      ClientLoad(shard: catalog.shard(of: $0.id, .at([])), transactions: 100)
    }
  }

  /// Returns a request to detach one of the shard's tables, which may be being created or dropped.
  func detachment(from shard: ShardID, _ catalog: Catalog) -> JobRequest {
    .detach(shard, table: drawn(catalog.tables(sharing: shard)).flatMap(catalog.table)?.name ?? Workload.table)
  }

  private func drawn<T>(_ list: [T]) -> T? { list.isEmpty ? nil : list[Int(random.below(UInt64(list.count)))] }

  func jobChanged(_ id: UInt64, at machine: Machine) {
    guard let job = machine.node?.catalog.job(id) else { return }
    if job.state == .running { jobsBegunBy[id] = (machine.index, machine.generation) }
    if let fault = armedFaults.inJob.take() {
      queue.add(.fault(fault(.node(machine.index))), at: now + .microseconds(random.below(30_000)))
    }
    guard job.isOver else { return }
    if let first = jobsBegunBy.removeValue(forKey: id), first != (machine.index, machine.generation) {
      counters.count(.jobResumed)
    }
    if job.state == .done, job.reason.hasPrefix("it has"), job.kind == .move { counters.count(.replicaCountChanged) }
    if job.state == .done, job.reason.hasSuffix("per second)"), job.kind == .leader {
      counters.count(.leaderFollowedClients)
    }
    switch (job.kind, job.state) {
    case (.split, .done): counters.count(.shardSplit)
    case (.detach, .done): counters.count(.tableDetached)
    case (.merge, .done): counters.count(.shardsMerged)
    case (.move, .done): counters.count(.shardMoved)
    case (.split, _), (.detach, _), (.merge, _): counters.count(.splitOrMergeAborted)
    default: break
    }
  }

  /// Checks that a split or a detach has divided the totals as it has divided the entries.
  func checkTotals(of shards: [ShardID], on machine: Machine) {
    guard machine !== badMachine, let node = machine.node else { return }
    for shard in shards {
      let differences = machine.turnWork.excluding(node) { node.differencesFromTotals(of: shard) }
      guard let differences, !differences.isEmpty else { continue }
      fail("a shard's totals are those of its entries", "\(machine.id) \(shard): \(differences)")
    }
  }

  /// Checks that each table's shards cover the key space without gaps. Call it only when no job is running.
  func checkSpans(_ catalog: Catalog) {
    for shard in catalog.sharedShards where catalog.tables(sharing: shard).isEmpty {
      if catalog.shard(shard).map({ catalog.dropping.contains($0.table) }) == false {
        fail("an empty colocation group is dropped", "shard \(shard.rawValue)")
      }
    }
    for placement in catalog.placements where !placement.isDropping {
      let shards = catalog.shards(of: placement.table)
      if catalog.sharedShard(of: placement.table) != nil, shards.isEmpty { continue }
      if shards.contains(where: \.isPending) || [[]] + shards.map(\.span.end) != shards.map(\.span.start) + [[]] {
        fail("every key is in one shard", "\(shards.map(\.span))")
      }
    }
  }
}
