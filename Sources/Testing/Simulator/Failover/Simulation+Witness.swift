import FSPrimitives

extension Simulation {
  /// Runs this world as the first primary, with a standby and a witness that are worlds of their own.
  ///
  /// In two thirds of the seeds, each cluster has its random fault plan besides the operator's episodes.
  func runWithWitness() {
    var witnessOptions = options
    // Three nodes without changes of membership, and no more than a witness needs.
    witnessOptions.seed = options.seed &* 5 &+ 1
    witnessOptions.lanes = 1
    witnessOptions.placement = false
    let third = Simulation(witnessOptions)
    third.clusterID = "02"
    let witness = Site(third)
    third.site = witness
    let (second, here) = addStandby()
    let worlds = [self, second, third]
    let isCalm = options.seed % 3 == 1
    for world in worlds {
      world.linkedWorlds = worlds
      world.site?.witness = witness
      world.site?.isLossy = !isCalm
      if isCalm { world.targetedCrashesLeft = 0 }
      let plan = world.bootstrap(createsTable: world !== second)
      for (time, fault) in plan.faults where !isCalm { world.queue.add(.fault(fault), at: time + .seconds(5)) }
    }
    let failoverOperator = FailoverOperator(here, witness: witness, isCalm: isCalm)
    failoverOperator.start()
    runWhile { self.now < Instant.zero + self.traits.duration + .seconds(5) }
    for world in worlds { world.heal() }
    if violation == nil { failoverOperator.finish() }
    for world in worlds where violation == nil { world.settle() }
    for world in worlds where violation == nil { world.checkAtTheEnd() }
    endLinkedRun()
  }
}
