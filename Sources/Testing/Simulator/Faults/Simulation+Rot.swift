import FSNode
import FSPrimitives
import FSStore

// Bit rot: data on disk differs from what was written (`VirtualDisk.damage`).
//
// A page that is also in memory is rewritten from there. Such pages are corrupted only in seeds that never evict pages.
// Corruption that no scrub pass has found when the process exits is undone.
//
// Corruption of any other page makes the replica corrupt, and the node rebuilds it from the leader. It is injected on
// one machine at a time, so that a good copy exists. It survives restarts, except in the catalog, without which a node
// cannot start.

/// A corrupted page.
struct Rot {
  let page: PageID
  let damage: DiskDamage
  /// The whole page after the corruption.
  let image: [UInt8]
  /// The number of scrub passes completed before the corruption.
  let passes: UInt64
  /// The shard whose replica becomes corrupt, or nil if the page is in memory.
  var shard: ShardID?
  var isFound = false

  var isSuperblock: Bool { page.rawValue < 2 }
  /// Whether the corruption survives a restart.
  var stays: Bool { isSuperblock || shard != nil && shard != Node.systemShard }
}

/// A durable log write and its journal ID. IDs are increasing.
struct DurableLogWrite {
  let file: UInt32
  let offset: Int
  let count: Int
  let id: UInt64
}

extension Simulation {
  private static let logWritesMax = 64

  func noteLogWrite(_ machine: Machine, _ write: DurableLogWrite) {
    if machine.logWrites.count == Self.logWritesMax { machine.logWrites.removeFirst() }
    machine.logWrites.append(write)
  }

  /// Sometimes corrupts the log of a process that has exited. It picks a write that was durable before a later durable
  /// write was submitted, so the journal can distinguish the damage from a torn tail. One machine must have everything
  /// that the others may have lost. Seeds with membership changes are excluded, because one of two voters may have
  /// entries that the other never had.
  func rotLog(_ machine: Machine) {
    defer { machine.logWrites = [] }
    guard traits.hasTargetedCrashes, machine.original == nil else { return }
    guard haveAllShards, machines.contains(where: { $0 !== machine && hasAll($0, that: machine) })
    else { return }
    guard random.chance(1, outOf: 6), let last = machine.logWrites.map(\.id).max() else { return }
    let older = machine.logWrites.filter { $0.id + Self.logWritesInFlight < last }.sorted { $0.id < $1.id }
    guard !older.isEmpty else { return }
    // Prefer recent writes, which no checkpoint covers. The journal cannot skip more than two in a row.
    let end = random.chance(1, outOf: 2) ? older.count - 1 : Int(random.below(UInt64(older.count)))
    let count = random.chance(1, outOf: 4) ? 1 + Int(random.below(4)) : 1
    rot(Array(older[max(0, end + 1 - count)...end]), of: machine)
  }

  func rot(_ writes: [DurableLogWrite], of machine: Machine) {
    machine.logRot = writes.map { write in
      trace.log(now, "\(machine.id) \(Machine.logName(write.file)) rots at \(write.offset)")
      return machine.disk.damage(Machine.logName(write.file), write.offset..<write.offset + write.count, &random)
    }
  }

  /// Whether every machine is, and stays, a member of the clients' shards.
  private var haveAllShards: Bool { !hasChurn && traits.lanes == 1 && (!traits.hasPlacement || machines.count == 3) }

  /// Returns whether the machine's replicas and logs are intact and it could lead every shard, whatever the others have
  /// lost.
  private func hasAll(_ machine: Machine, that stopped: Machine) -> Bool {
    guard let node = machine.node, isIntact(machine) else { return false }
    return machines.allSatisfy { other in
      if other === machine || other !== stopped && isIntact(other) { return true }
      return node.shards.allSatisfy { shard in
        guard let end = other.seen[shard]?.end else { return true }
        return machine.seen[shard]?.durableEnd?.isAtLeastAsUpToDate(as: end) == true
      }
    }
  }

  /// An upper bound on the journal's writes in flight.
  static let logWritesInFlight: UInt64 = 16

  /// Undoes log corruption after a start attempt. Returns whether there was any.
  func restoreLog(_ machine: Machine) -> Bool {
    guard let rots = machine.logRot else { return false }
    for rot in rots { machine.disk.undo(rot) }
    machine.logRot = nil
    return true
  }

  /// After a successful start, undoes the log corruption unless the node has already skipped the damaged part.
  func keepOrRestoreLog(_ machine: Machine) {
    guard machine.logRot != nil else { return }
    guard machine.node?.losses.isEmpty == false else { return _ = restoreLog(machine) }
    counters.count(.logLost)
    machine.hasDamagedDisk = true
    machine.logRot = nil
    trace.log(now, "\(machine.id) starts without part of its log, in \(machine.node?.lostLogs ?? 0) shards")
  }

  /// Corrupts the first eligible page from a random position on, if there is one.
  func rot(_ machine: Machine) {
    guard let node = machine.node, node.isOpen, node.failure == nil, machine.original == nil else { return }
    if traits.missChance > 0 || random.chance(1, outOf: 3) { return rotBeyondMemory(machine, node) }
    let pages = UInt64(node.storeStatistics.pages)
    let first = random.below(pages)
    for step in 0..<pages {
      let page = PageID(UInt32((first + step) % pages))
      guard node.isCleanInMemory(page), !machine.rots.contains(where: { $0.page == page }) else { continue }
      return rot(machine, page)
    }
  }

  /// Corrupts a page that is only on disk, provided that another machine has its content.
  private func rotBeyondMemory(_ machine: Machine, _ node: Node) {
    // With membership changes, the damage might be found when no other replica is left.
    guard haveAllShards, machines.allSatisfy({ $0 === machine || $0.isUp && isIntact($0) }) else {
      return
    }
    let skipped = Int(random.below(64))
    guard let (shard, page) = machine.turnWork.excluding(node, { node.pageOnDiskOnly(after: skipped) }),
      let raft = node.view(of: shard)?.raft, raft.configuration.isSettled, raft.configuration.voters.count > 2
    else { return }
    rot(machine, page, of: shard)
  }

  func isIntact(_ machine: Machine) -> Bool {
    guard machine.original == nil else { return false }
    guard machine.node.map({ $0.corruptReplicas + $0.lostLogs == 0 }) ?? !machine.hasCorruptReplicas,
      machine.logRot == nil
    else {
      return false
    }
    return !machine.rots.contains { $0.shard != nil && !$0.isFound && image(machine, $0.page) == $0.image }
  }

  func rot(_ machine: Machine, _ page: PageID, of shard: ShardID? = nil) {
    guard !machine.rots.contains(where: { $0.page == page && image(machine, page) == $0.image }) else { return }
    let start = Int(page.fileOffset)
    let damage = machine.disk.damage(Machine.pagesName, start..<start + Store.pageBytes, &random)
    let passes = machine.node?.statistics.scrubPasses ?? 0
    machine.rots.append(Rot(page: page, damage: damage, image: image(machine, page), passes: passes, shard: shard))
    if shard != nil { machine.hasDamagedDisk = true }
    trace.log(now, "\(machine.id) \(page) rots\(shard.map { ", of shard \($0)" } ?? "")")
    if let index = Fault.names.firstIndex(of: Fault.rotName) { counters.faults[index] += 1 }
  }

  private func image(_ machine: Machine, _ page: PageID) -> [UInt8] {
    machine.disk.read(Machine.pagesName, offset: page.fileOffset, count: Store.pageBytes)
  }

  private func rotted(_ machine: Machine, _ text: String) -> Int? {
    machine.rots.lastIndex {
      let place = "\($0.isSuperblock ? "superblock" : "page") \($0.page.rawValue) at offset \($0.page.fileOffset) "
      return Workload.firstRange(of: Array(place.utf8), in: ArraySlice(text.utf8)) != nil
    }
  }

  /// Checks a node's report of a corrupt replica.
  func replicaCorrupt(_ machine: Machine, _ text: String) {
    guard machine !== badMachine else { return }
    guard let place = rotted(machine, text) else {
      return fail("only injected corruption makes a replica corrupt", "\(machine.id): \(text)")
    }
    machine.rots[place].isFound = true
    counters.count(.replicaCorrupt)
  }

  /// Checks a node's report of damage and its outcome.
  func damageReported(_ machine: Machine, _ text: String, _ outcome: ScrubOutcome) {
    guard let place = rotted(machine, text) else {
      return fail("scrubbing finds only injected corruption", "\(machine.id): \(text)")
    }
    machine.rots[place].isFound = true
    switch outcome {
    case .repairing: counters.count(.rotFound)
    case .rewritten: counters.count(.rotRewritten)
    case .gone, .later, .replicaCorrupt: break
    case .fatal: fail("a page that is in memory is rewritten", "\(machine.id): \(text)")
    }
  }

  /// Checks that scrubbing finds corruption. After two more passes, one complete pass must have read the page, unless
  /// it has changed.
  func checkRot(_ machine: Machine) {
    guard let node = machine.node else { return }
    for rot in machine.rots where !rot.isFound && rot.shard == nil && node.statistics.scrubPasses >= rot.passes + 2 {
      guard node.isCleanInMemory(rot.page), image(machine, rot.page) == rot.image else { continue }
      fail("the next complete scrub pass finds corruption", "\(machine.id): \(rot.page)")
    }
    machine.rots.removeAll { image(machine, $0.page) != $0.image }
  }

  /// Undoes the temporary corruption after the process has exited.
  func undoRot(_ machine: Machine) {
    for rot in machine.rots where !rot.stays && image(machine, rot.page) == rot.image { machine.disk.undo(rot.damage) }
    machine.rots.removeAll { !$0.stays }
  }
}
