import FSNode
import FSPrimitives
import FSStore

/// A checkpoint operation in flight.
enum CheckpointWrite {
  case grow(UInt64)
  case shrink(UInt64)
  case page(PageID, offset: UInt64, bytes: [UInt8])
  case sync
  case superblock(offset: UInt64, bytes: [UInt8])
}

extension Simulation {
  func performCheckpoint(_ effect: CheckpointEffect, of machine: Machine) {
    guard let node = machine.node else { return }
    if !machine.isCheckpointing, node.activeShards.contains(where: { node.view(of: $0)?.appliedOrdinal ?? 0 > 0 }) {
      counters.count(.checkpointInEntry)
      machine.isCheckpointInEntry = true
    }
    switch effect {
    case .grow, .shrink: break
    default: machine.isCheckpointing = true
    }
    checkpointEffectSubmitted(machine)
    switch effect {
    case .grow(let bytes): complete(.checkpointWrite(.grow(bytes)), of: machine)
    case .shrink(let bytes): complete(.checkpointWrite(.shrink(bytes)), of: machine)
    case .writePage(let page, let offset):
      let bytes = [UInt8](node.bytes(of: page))
      trace.feed(bytes, at: offset)
      complete(.checkpointWrite(.page(page, offset: offset, bytes: bytes)), of: machine)
    case .sync: complete(.checkpointWrite(.sync), of: machine)
    case .writeSuperblock(let page, let offset):
      let bytes = [UInt8](node.bytes(of: page))
      trace.feed(bytes, at: offset)
      machine.inFlight.append((Machine.pagesName, offset, bytes, UInt64.max))
      complete(.checkpointWrite(.superblock(offset: offset, bytes: bytes)), of: machine)
    case .awaitDiskSpace, .awaitLog, .finished, .failed:
      preconditionFailure("the node must consume this checkpoint effect itself")
    }
  }

  func checkpointWritten(_ machine: Machine, _ write: CheckpointWrite) {
    switch write {
    case .grow where machine.isDiskFull:
      counters.count(.growthFailed)
      stepNode(machine, .checkpoint(.failed(.grow, errno: Simulation.noSpace)))
    case .grow(let bytes):
      machine.disk.create(Machine.pagesName, bytes: Int(bytes))
      stepNode(machine, .checkpoint(.grown))
    case .shrink(let bytes):
      machine.disk.shrink(Machine.pagesName, to: Int(bytes))
      stepNode(machine, .checkpoint(.shrunk))
    case .page(let page, let offset, let bytes):
      machine.disk.write(Machine.pagesName, offset: offset, bytes, durable: false)
      stepNode(machine, .checkpoint(.written(page)))
    case .sync:
      machine.disk.sync(Machine.pagesName)
      stepNode(machine, .checkpoint(.synced))
    case .superblock(let offset, let bytes):
      machine.inFlight.removeAll { $0.id == UInt64.max }
      machine.disk.write(Machine.pagesName, offset: offset, bytes, durable: true)
      counters.checkpoints += 1
      machine.isCheckpointing = false
      // Crash soon, because the next checkpoint would usually replace this one before a random crash.
      if machine.isCheckpointInEntry, random.chance(1, outOf: 2) { crashSoonIfEnabled(machine, within: 1) }
      machine.isCheckpointInEntry = false
      stepNode(machine, .checkpoint(.superblockWritten))
    }
  }
}
