import Node
import Primitives

// A machine is started on a backup of its disk. Nothing that it does then may count: the checkers go on to hold it to what its real
// disk has, which it gets back once the copy refuses to start.

extension Simulation {
  func backUp(_ machine: Machine, restoreAfter wait: Nanoseconds) {
    guard !hasChurn, isUnharmed(machine), let node = machine.node, let boot = machine.boots?.last else { return }
    machine.backup = (machine.disk, boot.number, node.durableSequence + Self.logWritesInFlight)
    queue.add(.fault(.restore(machine.index)), at: now + wait)
  }

  /// Only where all others have seen more than the copy holds: otherwise it cannot be told.
  func restore(_ machine: Machine) {
    guard let backup = machine.backup.take(), machines.allSatisfy(isUnharmed) else { return }
    for other in machines where other !== machine {
      guard let mark = other.peerMemory.mark(of: member(machine)),
        (mark.boot, mark.sequence) > (backup.boot, backup.sequence)
      else { return }
    }
    story.tell(now, "\(machine.id) gets an old copy of its disk")
    machine.logWrites = []
    crash(machine, restartAfter: .milliseconds(100))
    (machine.original, machine.disk) = (machine.disk, backup.disk)
  }

  private func isUnharmed(_ machine: Machine) -> Bool { machine.isUp && machine.rots.isEmpty && hasItsStates(machine) }

  func observeOldCopy(_ machine: Machine, _ node: Node) {
    if node.activeShards.contains(where: { node.view(of: $0)?.isLeader == true }) {
      fail("an old copy is not heard", "\(machine.id) leads")
    }
  }

  func takeOriginalBack(_ machine: Machine) {
    guard let original = machine.original.take() else { return }
    counters.count(.oldCopyRefused)
    story.tell(now, "\(machine.id) does not start on the old copy, and gets its real disk back")
    machine.disk = original
    queue.add(.restart(machine.index), at: now + .milliseconds(100))
  }
}
