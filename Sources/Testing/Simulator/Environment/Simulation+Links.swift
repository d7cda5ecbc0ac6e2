import FSNode
import FSPrimitives

// The links between machines, which open, lose messages and close. The network connects nodes, and the lanes of
// one node always reach each other.

extension Simulation {
  func send(_ payload: [UInt8], from machine: Machine, to receiver: Machine) {
    let to = receiver.index
    trace.feed(payload, at: UInt64(machine.index << 8 | to))
    let times = network.arrivals(from: machine.host, to: receiver.host, at: now, &random)
    if times.count > 1 { counters.count(.duplicate) }
    for time in times {
      queue.add(.deliver(to: to, from: machine.index, payload: payload), at: time)
    }
  }

  /// Sends messages to another lane of the machine's node.
  func pass(_ batch: LaneBatch, from sender: Machine) {
    let receiver = machine(named: batch.receiver)
    trace.feed(UInt64(batch.messages.count), UInt64(sender.index << 8 | receiver.index))
    queue.add(.passed(batch, generation: receiver.generation), at: now + .microseconds(10))
  }

  func passed(_ batch: LaneBatch, _ generation: UInt64) {
    let receiver = machine(named: batch.receiver)
    guard receiver.isUp, receiver.generation == generation else { return }
    if isPaused(receiver) { return queue.add(.passed(batch, generation: generation), at: receiver.pausedUntil) }
    stepNode(receiver, .receivedFromLane(batch))
  }

  func deliver(_ payload: [UInt8], from: Int, to machine: Machine) {
    guard machine.isUp, !network.isCut(from: machines[from].host, to: machine.host) else { return }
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

  /// Opens or closes the links from all lanes of one node to all lanes of another.
  func linkChanged(at: Int, to: Int, isOpen: Bool) {
    // The other node may have had more lanes before its restart.
    let targets = stride(from: machines[to].host, to: machines.count, by: network.nodes)
    var mustRetry = false
    for machine in lanes(of: machines[at]) where machine.isUp {
      if machine.node?.isOpen != true { mustRetry = isOpen }
      for target in targets where target != machine.index { linkChanged(machine, to: target, isOpen: isOpen) }
    }
    // A real link retries until the peer listens.
    if mustRetry { queue.add(.linkOpened(at: at, to: to), at: now + .milliseconds(20)) }
  }

  private func linkChanged(_ machine: Machine, to: Int, isOpen: Bool) {
    guard machine.node?.isOpen == true, !isOpen || machines[to].isUp, machine.linksUp[to] != isOpen else { return }
    machine.linksUp[to] = isOpen
    if isOpen { stepNode(machine, .clusterVersionHeard(traits.finalizedVersion(at: now))) }
    stepNode(machine, isOpen ? .linkOpened(machines[to].id) : .linkClosed(machines[to].id))
  }

  /// Opens the links to and from a started process after a short delay.
  func openLinks(of machine: Machine) {
    if traits.lanes > 1 { queue.add(.linkOpened(at: machine.host, to: machine.host), at: now + .milliseconds(1)) }
    for other in hosts where other.index != machine.host {
      queue.add(.linkOpened(at: machine.index, to: other.index), at: now + .milliseconds(1 + random.below(20)))
      queue.add(.linkOpened(at: other.index, to: machine.index), at: now + .milliseconds(1 + random.below(20)))
    }
  }

  /// Closes the links to a dead process almost immediately, as the kernel would.
  func closeLinks(to machine: Machine) {
    for other in hosts where other.index != machine.host {
      queue.add(.linkClosed(at: other.index, to: machine.index), at: now + .microseconds(100 + random.below(1000)))
    }
  }
}
