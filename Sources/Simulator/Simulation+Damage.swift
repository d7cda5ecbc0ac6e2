import Node
import Primitives
import Store

// Damage that scenarios aim: at one part of the disk, also on all machines at once; and at what is on its way.

extension Simulation {
  func damage(_ part: DamagedPart, of victims: [Machine]) {
    guard machines.allSatisfy({ $0.isUp && hasItsStates($0) }) else { return }
    let shard = clientShard
    for machine in victims {
      let (writes, isCheckpointing) = (machine.logWrites.sorted { $0.id < $1.id }, machine.isCheckpointing)
      crash(machine, restartAfter: .milliseconds(20 + random.below(300)))
      switch part {
      // Machines write about the same, block by block.
      case .log: rot(writes.dropLast(8 + 20 * machine.index).suffix(1), of: machine)
      // No more than four are in flight: a later one says that it was durable.
      case .logTail: rot(writes.dropLast(4).suffix(1), of: machine)
      case .superblock:
        // The other one has to be sound.
        guard !isCheckpointing, !machine.rots.contains(where: \.isSuperblock) else { continue }
        rot(machine, PageID(UInt32(random.below(2))))
        counters.count(.superblockRotted)
      // The first one has the keys on which clients crowd. The others also lose what only names theirs, as the outcomes of writes do, and
      // may both lose the same: but nothing is lost everywhere.
      case .leaf:
        rotLeaves(with: ["key-10", "key-20", "key-29"][machine.index], asRow: machine.index == 0, of: shard, machine)
      }
    }
  }

  private static let padding = [UInt8](repeating: Workload.padByte, count: 64)

  private func rotLeaves(with key: String, asRow: Bool, of shard: ShardID, _ machine: Machine) {
    for number in 2..<machine.disk.size(Machine.pagesName) / Store.pageBytes {
      let page = PageID(UInt32(number))
      let bytes = machine.disk.read(Machine.pagesName, offset: page.fileOffset, count: Store.pageBytes)[...]
      guard Workload.firstRange(of: Self.padding, in: bytes) != nil else { continue }
      let places = asRow ? Self.rowKeys(ofLeaf: bytes) : [bytes]
      if places.contains(where: { Workload.firstRange(of: Array(key.utf8), in: $0) != nil }) {
        rot(machine, page, of: shard)
      }
    }
  }

  /// By its slots (Page.swift): the free space of a leaf still has rows that have left it. The page may be torn, or no leaf.
  private static func rowKeys(ofLeaf page: ArraySlice<UInt8>) -> [ArraySlice<UInt8>] {
    func number(at offset: Int) -> Int { page.dropFirst(offset).prefix(2).reversed().reduce(0) { $0 << 8 | Int($1) } }
    let records = (0..<number(at: 16)).map { number(at: 64 + 8 * $0) }
    return records.map { page.dropFirst($0 + 4).prefix(number(at: $0)) }.filter { $0.first == 0x20 }
  }

  /// What a machine finds in its memory of a payload that has arrived.
  func tampered(_ payload: [UInt8], at machine: Machine) -> [UInt8] {
    guard ambush.damagesSnapshot || ambush.changesRow && machine === badMachine,
      let place = Workload.firstRange(of: Self.padding, in: payload[...]),
      let messages = try? PeerMessage.decodeAll(payload, from: PayloadEnvelope.byteCount), messages.count == 1
    else { return payload }
    switch messages[0] {
    case .snapshot where ambush.damagesSnapshot: ambush.damagesSnapshot = false
    case .raft where ambush.changesRow: ambush.changesRow = false
    default: return payload
    }
    var changed = payload
    changed[place + Self.padding.count / 2] ^= 1
    return changed
  }
}
