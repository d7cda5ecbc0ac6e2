import FSPrimitives

// Two linked clusters. Each is a world with its own machines, network, fault plan and invariants. They share one clock, and
// their events are processed in one order.

extension Simulation {
  /// Creates a second world with other traits. Returns it, and this world's site.
  func addStandby() -> (second: Simulation, here: Site) {
    var partnerOptions = options
    partnerOptions.seed = options.seed &* 7 &+ 3
    partnerOptions.focus = traits.focus
    partnerOptions.groups = traits.groupsTables
    let second = Simulation(partnerOptions)
    (partner, second.partner, second.clusterID) = (second, self, "01")
    let here = Site(self)
    (site, second.site) = (here, Site(second))
    return (second, here)
  }

  /// Runs this world as the first primary, and a second one as its standby.
  func runWithStandby() {
    let (second, here) = addStandby()
    let worlds = [self, second]
    for world in worlds { world.linkedWorlds = worlds }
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
    // The primary has now also finished its rewrites.
    if violation == nil, options.sql { linkOperator.waitForBacklog() }
    if violation == nil { standby.sql?.compareWithPrimary() }
    for world in worlds where violation == nil { world.checkAtTheEnd() }
    endLinkedRun()
  }

  /// Collects the results of the other worlds, and breaks the reference cycles.
  func endLinkedRun() {
    let worlds = linkedWorlds
    for other in worlds.dropFirst() {
      counters.add(other.counters)
      trace.feed(other.trace.hash)
    }
    for world in worlds { world.sql?.stop() }
    for world in worlds { world.site?.stop() }
    for world in worlds { world.linkedWorlds = [] }
  }

  /// Processes the next event of any world. Returns false if there is none.
  func stepLinked() -> Bool {
    let first = linkedWorlds[0]
    var next = first
    for world in linkedWorlds where world.queue.nextTime ?? .never < next.queue.nextTime ?? .never { next = world }
    guard let item = next.queue.popFirst() else { return false }
    for world in linkedWorlds { world.now = item.time }
    next.handle(item.event)
    guard options.recordsTrace else { return true }
    for (world, mark) in zip(linkedWorlds.dropFirst(), ["B", "W"]) {
      first.trace.takeLines(of: &world.trace, marked: mark)
    }
    return true
  }
}
