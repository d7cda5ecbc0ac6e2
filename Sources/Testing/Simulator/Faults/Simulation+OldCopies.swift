import FSNode
import FSPrimitives

// Restarts a machine on a backup of its disk. Nothing it does on the copy may count, so the checkers keep tracking its
// real disk. The machine gets that disk back once it declines to start on the copy.

extension Simulation {
  func backUp(_ machine: Machine, restoreAfter wait: Nanoseconds) {
    guard !hasChurn, !traits.changesCores, isUnharmed(machine), let node = machine.node, let boot = machine.boots?.last
    else { return }
    machine.backup = (machine.disk, boot.number, node.durableSequence + Self.logWritesInFlight)
    queue.add(.fault(.restore(machine.index)), at: now + wait)
  }

  /// Restores the backup, but only if all other lanes, also those of the same node, have seen a later state. Otherwise a lane would
  /// admit the old copy, and would later reject the real disk.
  func restore(_ machine: Machine) {
    guard let backup = machine.backup.take(), machines.allSatisfy(isUnharmed) else { return }
    for other in machines where other !== machine {
      guard let mark = other.peerMemory.mark(of: member(machine)),
        (mark.boot, mark.sequence) > (backup.boot, backup.sequence)
      else { return }
    }
    trace.log(now, "\(machine.id) gets an old copy of its disk")
    machine.logWrites = []
    crash(machine, restartAfter: .milliseconds(100))
    (machine.original, machine.disk) = (machine.disk, backup.disk)
  }

  private func isUnharmed(_ machine: Machine) -> Bool { machine.isUp && machine.rots.isEmpty && isIntact(machine) }

  func observeOldCopy(_ machine: Machine, _ node: Node) {
    if node.activeShards.contains(where: { node.view(of: $0)?.isLeader == true }) {
      fail("an old disk copy never leads", "\(machine.id) leads")
    }
  }

  func takeOriginalBack(_ machine: Machine) {
    guard let original = machine.original.take() else { return }
    counters.count(.oldCopyRejected)
    trace.log(now, "\(machine.id) does not start on the old copy, and gets its real disk back")
    machine.disk = original
    queue.add(.restart(machine.index), at: now + .milliseconds(100))
  }
}
