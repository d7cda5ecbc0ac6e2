import Node
import Primitives
import Store

// Rot: a page at rest is not what was written (`VirtualDisk.damage`).
//
// Pages whose content is in memory are rewritten from there. They rot in seeds in which no page is dropped from memory; and what no
// pass has found when the process ends is as it was.
//
// Any other page of a shard costs the node that shard's state, which it gets from the leader anew. Such a page rots at one machine at
// a time, since somebody has to have the state, and stays as it is; but for those of the catalog, without which no node starts.

/// A page that rotted.
struct Rot {
  let page: PageID
  let damage: DiskDamage
  /// All of the page, as it is since then.
  let image: [UInt8]
  /// Passes of scrubbing that had ended.
  let passes: UInt64
  /// Whose state is lost by it; nil when it is in memory.
  var shard: ShardID?
  var isFound = false

  var isSuperblock: Bool { page.rawValue < 2 }
  /// Over the end of the process.
  var stays: Bool { isSuperblock || shard != nil && shard != Node.systemShard }
}

/// A write of the log that is durable, with the number that the journal gave it: they rise.
struct DurableLogWrite {
  let file: UInt32
  let offset: Int
  let count: Int
  let id: UInt64
}

extension Simulation {
  private static let logWritesKept = 64

  func noteLogWrite(_ machine: Machine, _ write: DurableLogWrite) {
    if machine.logWrites.count == Self.logWritesKept { machine.logWrites.removeFirst() }
    machine.logWrites.append(write)
  }

  /// The process has ended. Mostly nothing happens; sometimes a bit turns over in a write that was durable before another one
  /// was ordered, which is durable too: the log can tell that from its torn end. One machine has to have what all others may have lost.
  /// Not where members change: of two voters one may have what the other never had.
  func rotLog(_ machine: Machine) {
    defer { machine.logWrites = [] }
    guard traits.hasMishaps, machine.original == nil else { return }
    guard haveAllShards, machines.contains(where: { $0 !== machine && hasAll($0, that: machine) })
    else { return }
    guard random.chance(1, outOf: 6), let last = machine.logWrites.map(\.id).max() else { return }
    let older = machine.logWrites.filter { $0.id + Self.logWritesInFlight < last }.sorted { $0.id < $1.id }
    guard !older.isEmpty else { return }
    // The last ones matter most: checkpoints do not hold what is in them. More than two in a row are too many to do without.
    let end = random.chance(1, outOf: 2) ? older.count - 1 : Int(random.below(UInt64(older.count)))
    let count = random.chance(1, outOf: 4) ? 1 + Int(random.below(4)) : 1
    rot(Array(older[max(0, end + 1 - count)...end]), of: machine)
  }

  func rot(_ writes: [DurableLogWrite], of machine: Machine) {
    machine.logRot = writes.map { write in
      story.tell(now, "\(machine.id) \(Machine.logName(write.file)) rots at \(write.offset)")
      return machine.disk.damage(Machine.logName(write.file), write.offset..<write.offset + write.count, &random)
    }
  }

  /// Every machine is a member of the clients' shards, and stays one.
  private var haveAllShards: Bool { !hasChurn && (!traits.hasPlacement || machines.count == 3) }

  /// Its states and logs are whole, and it can lead all shards whatever others are without.
  private func hasAll(_ machine: Machine, that stopped: Machine) -> Bool {
    guard let node = machine.node, hasItsStates(machine) else { return false }
    return machines.allSatisfy { other in
      if other === machine || other !== stopped && hasItsStates(other) { return true }
      return node.shards.allSatisfy { shard in
        guard let end = other.seen[shard]?.end else { return true }
        return machine.seen[shard]?.durableEnd?.isAsNew(as: end) == true
      }
    }
  }

  /// More than the journal ever has.
  static let logWritesInFlight: UInt64 = 16

  /// A start said no, or went well: somebody has the disk's content back as it was. True: the log had rotted.
  func restoreLog(_ machine: Machine) -> Bool {
    guard let rots = machine.logRot else { return false }
    for rot in rots { machine.disk.undo(rot) }
    machine.logRot = nil
    return true
  }

  /// A start went well. What it did without stays as it is.
  func keepOrRestoreLog(_ machine: Machine) {
    guard machine.logRot != nil else { return }
    guard machine.node?.losses.isEmpty == false else { return _ = restoreLog(machine) }
    counters.count(.logLost)
    machine.hasDamagedDisk = true
    machine.logRot = nil
    story.tell(now, "\(machine.id) does without part of its log, at \(machine.node?.lostLogs ?? 0) shards")
  }

  /// One after the other through the file from a drawn place; nothing when no page may rot.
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

  /// A page that only the disk has, and another machine its content.
  private func rotBeyondMemory(_ machine: Machine, _ node: Node) {
    // Where members change the damage may be found when nobody else is left.
    guard haveAllShards, machines.allSatisfy({ $0 === machine || $0.isUp && hasItsStates($0) }) else {
      return
    }
    guard let (shard, page) = node.pageOnDiskOnly(after: Int(random.below(64))),
      let raft = node.view(of: shard)?.raft, raft.configuration.isSettled, raft.configuration.voters.count > 2
    else { return }
    rot(machine, page, of: shard)
  }

  func hasItsStates(_ machine: Machine) -> Bool {
    guard machine.original == nil else { return false }
    guard machine.node.map({ $0.lostStates + $0.lostLogs == 0 }) ?? !machine.lacksStates, machine.logRot == nil else {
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
    story.tell(now, "\(machine.id) \(page) rots\(shard.map { ", of shard \($0)" } ?? "")")
    if let index = Fault.names.firstIndex(of: Fault.rotName) { counters.faults[index] += 1 }
  }

  private func image(_ machine: Machine, _ page: PageID) -> [UInt8] {
    machine.disk.read(Machine.pagesName, offset: page.fileOffset, count: Store.pageBytes)
  }

  private func rotted(_ machine: Machine, _ text: String) -> Int? {
    machine.rots.lastIndex {
      text.hasPrefix("\($0.isSuperblock ? "superblock" : "page") \($0.page.rawValue) at offset \($0.page.fileOffset) ")
    }
  }

  /// A node says that a shard's state is lost there.
  func stateLost(_ machine: Machine, _ text: String) {
    guard machine !== badMachine else { return }
    guard let place = rotted(machine, text) else {
      return fail("a state is lost only where something rotted", "\(machine.id): \(text)")
    }
    machine.rots[place].isFound = true
    counters.count(.stateLost)
  }

  /// A node says that it has found damage, or what became of it.
  func damageReported(_ machine: Machine, _ text: String, _ outcome: ScrubOutcome) {
    guard let place = rotted(machine, text) else {
      return fail("scrubbing finds no damage where nothing rotted", "\(machine.id): \(text)")
    }
    machine.rots[place].isFound = true
    switch outcome {
    case .mending: counters.count(.rotFound)
    case .rewritten: counters.count(.rotRewritten)
    case .gone, .later, .stateLost: break
    case .fatal: fail("a page that is in memory is rewritten", "\(machine.id): \(text)")
    }
  }

  /// Two more passes have ended, so one of them was whole: it has read the page, if that is still the same.
  func checkRot(_ machine: Machine) {
    guard let node = machine.node else { return }
    for rot in machine.rots where !rot.isFound && rot.shard == nil && node.statistics.scrubPasses >= rot.passes + 2 {
      guard node.isCleanInMemory(rot.page), image(machine, rot.page) == rot.image else { continue }
      fail("rot is found by the next whole pass", "\(machine.id): \(rot.page)")
    }
    machine.rots.removeAll { image(machine, $0.page) != $0.image }
  }

  /// The process has ended.
  func undoRot(_ machine: Machine) {
    for rot in machine.rots where !rot.stays && image(machine, rot.page) == rot.image { machine.disk.undo(rot.damage) }
    machine.rots.removeAll { !$0.stays }
  }
}
