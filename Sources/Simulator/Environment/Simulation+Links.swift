import FSNode
import FSPrimitives

// The links between machines, which open, lose messages and close.

extension Simulation {
  func send(_ payload: [UInt8], from machine: Machine, to: Int) {
    trace.feed(payload, at: UInt64(machine.index << 8 | to))
    let times = network.arrivals(from: machine.index, to: to, at: now, &random)
    if times.count > 1 { counters.count(.duplicate) }
    for time in times {
      queue.add(.deliver(to: to, from: machine.index, payload: payload), at: time)
    }
  }

  func deliver(_ payload: [UInt8], from: Int, to machine: Machine) {
    guard machine.isUp, !network.isCut(from: from, to: machine.index) else { return }
    arrived(payload, from: from, at: machine, machine.generation)
  }

  /// Handles a payload that is in the machine's memory. A partition cannot drop it any more, but a crash can.
  func arrived(_ payload: [UInt8], from: Int, at machine: Machine, _ generation: UInt64) {
    guard machine.isUp, machine.generation == generation else { return }
    if isPaused(machine) {
      return queue.add(
        .arrived(at: machine.index, generation: generation, from: from, payload: payload), at: machine.pausedUntil)
    }
    trace.feed(now.nanoseconds, UInt64(payload.count) << 8 | UInt64(from << 4 | machine.index))
    stepNode(machine, .received(from: machines[from].id, payload: tampered(payload, at: machine)))
  }

  func linkChanged(_ machine: Machine, to: Int, isOpen: Bool) {
    guard let node = machine.node else { return }
    guard node.isOpen else {
      // A real link retries until the peer listens.
      if isOpen { queue.add(.linkOpened(at: machine.index, to: to), at: now + .milliseconds(20)) }
      return
    }
    guard !isOpen || machines[to].isUp, machine.linksUp[to] != isOpen else { return }
    machine.linksUp[to] = isOpen
    stepNode(machine, isOpen ? .linkOpened(machines[to].id) : .linkClosed(machines[to].id))
  }

  /// Opens the links to and from a started process after a short delay.
  func openLinks(of machine: Machine) {
    for other in machines where other.index != machine.index {
      queue.add(.linkOpened(at: machine.index, to: other.index), at: now + .milliseconds(1 + random.below(20)))
      queue.add(.linkOpened(at: other.index, to: machine.index), at: now + .milliseconds(1 + random.below(20)))
    }
  }

  /// Closes the links to a dead process almost immediately, as the kernel would.
  func closeLinks(to machine: Machine) {
    for other in machines where other.index != machine.index {
      queue.add(.linkClosed(at: other.index, to: machine.index), at: now + .microseconds(100 + random.below(1000)))
    }
  }
}
