import FSNode
import FSPrimitives
import FSStore

// Targeted corruption for scenarios: of one part of a disk, possibly on all machines at once, and of messages in
// transit.

extension Simulation {
  func damage(_ part: DamagedPart, of victims: [Machine]) {
    guard machines.allSatisfy({ $0.isUp && isIntact($0) }) else { return }
    let shard = clientShard
    for machine in victims {
      let (writes, isCheckpointing) = (machine.logWrites.sorted { $0.id < $1.id }, machine.isCheckpointing)
      crash(machine, restartAfter: .milliseconds(20 + random.below(300)))
      switch part {
      // Machines write nearly the same blocks, so use a different offset on each.
      case .log: rot(writes.dropLast(8 + 20 * machine.index).suffix(1), of: machine)
      // At most four writes are in flight, so a later one proves that this one was durable.
      case .logTail: rot(writes.dropLast(4).suffix(1), of: machine)
      case .superblock:
        // The other superblock must be intact.
        guard !isCheckpointing, !machine.rots.contains(where: \.isSuperblock) else { continue }
        rot(machine, PageID(UInt32(random.below(2))))
        counters.count(.superblockRotted)
      // The first machine loses the hot keys. The others also lose pages that merely mention their keys, such as
      // recorded write outcomes. Both may lose the same data, but nothing is lost on all three.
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

  /// Returns the row keys of a leaf by its slots (Page.swift), because its free space may still contain deleted rows.
  /// The page may be torn or not be a leaf.
  private static func rowKeys(ofLeaf page: ArraySlice<UInt8>) -> [ArraySlice<UInt8>] {
    func number(at offset: Int) -> Int { page.dropFirst(offset).prefix(2).reversed().reduce(0) { $0 << 8 | Int($1) } }
    let records = (0..<number(at: 16)).map { number(at: 64 + 8 * $0) }
    return records.map { page.dropFirst($0 + 4).prefix(number(at: $0)) }.filter { $0.first == 0x20 }
  }

  /// Returns a received payload, corrupted if such a fault is armed.
  func tampered(_ payload: [UInt8], at machine: Machine) -> [UInt8] {
    guard armedFaults.damagesSnapshot || armedFaults.changesRow && machine === badMachine,
      let place = Workload.firstRange(of: Self.padding, in: payload[...]),
      let messages = try? PeerMessage.decodeAll(payload, from: PayloadEnvelope.byteCount), messages.count == 1
    else { return payload }
    switch messages[0] {
    case .snapshot where armedFaults.damagesSnapshot: armedFaults.damagesSnapshot = false
    case .raft where armedFaults.changesRow: armedFaults.changesRow = false
    default: return payload
    }
    var changed = payload
    changed[place + Self.padding.count / 2] ^= 1
    return changed
  }

  /// Returns a response without the changes of `tampered`. A replica serves a changed row until the comparison of the replicas finds it.
  static func repaired(_ response: [UInt8]) -> [UInt8] {
    var changed = padding
    changed[padding.count / 2] ^= 1
    var repaired = response
    while let place = Workload.firstRange(of: changed, in: repaired[...]) { repaired[place + padding.count / 2] ^= 1 }
    return repaired
  }
}
