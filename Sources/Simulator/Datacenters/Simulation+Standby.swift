import FSPrimitives

// Two linked clusters. Each is a world with its own machines, network, fault plan and invariants. They share one clock, and
// their events are processed in one order.

extension Simulation {
  /// Runs this world as the first primary, and a second one with other traits as its standby.
  func runWithStandby() {
    var partnerOptions = options
    partnerOptions.seed = options.seed &* 7 &+ 3
    partnerOptions.focus = traits.focus
    let second = Simulation(partnerOptions)
    (partner, second.partner, second.clusterID) = (second, self, "01")
    let (worlds, here) = ([self, second], Site(self))
    (site, second.site) = (here, Site(second))
    var end = Instant.zero + traits.duration
    for world in worlds {
      let plan = world.bootstrap(createsTable: world === self)
      for (time, fault) in plan.faults { world.queue.add(.fault(fault), at: time) }
      end = max(end, plan.faults.last?.time ?? .zero)
    }
    let linkOperator = LinkOperator(here)
    linkOperator.start()
    let transfers = TransferLog()
    for world in worlds where options.sql {
      world.sql = SQLClients(world, log: transfers)
      world.sql?.start()
    }
    runWhile { self.now < end }
    for world in worlds { world.heal() }
    if violation == nil { linkOperator.finish() }
    for world in worlds where violation == nil { world.settle() }
    // The primary's clients must have finished before the standby's tables are compared with its own.
    let (primary, standby) = here.record.phase.isStandby ? (second, self) : (self, second)
    transfers.mayHaveLosses = linkOperator.hasPromoted
    if violation == nil { standby.sql?.waitForClients() }
    if violation == nil { primary.sql?.finish() }
    if violation == nil { standby.sql?.compareWithPrimary() }
    for world in worlds where violation == nil { world.checkAtTheEnd() }
    counters.add(second.counters)
    trace.feed(second.trace.hash)
    for world in worlds { world.sql?.stop() }
    for world in worlds { world.site?.stop() }
  }

  /// Processes the next event of either world. Returns false if there is none.
  func stepLinked(with partner: Simulation) -> Bool {
    let (first, second) = clusterID < partner.clusterID ? (self, partner) : (partner, self)
    let next = first.queue.nextTime ?? .never <= second.queue.nextTime ?? .never ? first : second
    guard let item = next.queue.popFirst() else { return false }
    (first.now, second.now) = (item.time, item.time)
    next.handle(item.event)
    first.trace.takeLines(of: &second.trace, marked: "B")
    return true
  }
}
