import FSPrimitives

/// A fault, or the event that ends one.
enum Fault: Equatable {
  /// kill -9 combined with power loss: data that was not durable may be lost.
  case crash(Victim, CrashTrigger, restartAfter: Nanoseconds)
  case crashAll(restartAfter: Nanoseconds)
  /// Pauses the process (SIGSTOP or a stalled VM). Its clock keeps running.
  case pause(Victim, Nanoseconds)
  /// Drops all traffic in one direction.
  case cut(from: Int, to: Int, Nanoseconds)
  /// Partitions a node from all other nodes. Clients still reach it.
  case isolate(Victim, Nanoseconds)
  case heal(from: Int, to: Int)
  /// Pauses the process and isolates it when it resumes, as after a VM migration.
  case stall(Victim, Nanoseconds, isolated: Nanoseconds)
  /// Breaks and immediately reopens a connection. Messages in flight are lost.
  case linkBreaks(Int, Int)
  case slowDisk(Victim, Nanoseconds)
  case diskRecovers(Int)
  /// Prevents new segments and page file growth on these disks. Existing space remains writable.
  case fullDisks([Int], Nanoseconds)
  case diskSpaceFreed(Int)
  /// Corrupts a page on disk.
  case rot(Victim)
  /// The next log write fails with EIO.
  case diskError(Victim)
  case lossy(Nanoseconds)
  case lossEnds
  /// The operator requests a leadership transfer.
  case transfer(to: Int)
  /// SIGTERM: the node drains, seals its log and exits.
  case stop(Victim, restartAfter: Nanoseconds)
  /// The operator adds, removes or replaces a machine.
  case changeMembers
  /// The operator cancels the membership change in progress.
  case cancelChange
  /// The operator splits, merges or moves a shard.
  case shardCommand
  /// Gives an empty disk to a machine that knows it was removed.
  case wipe(Int)
  /// Ends a process that is stopping or has failed, unless it has already exited.
  case processEnds(Int, generation: UInt64)
  /// A partial partition.
  case partition(Victim, PartitionKind, Nanoseconds)
  /// Cuts and restores a node's links several times per second.
  case flap(Victim, Nanoseconds)
  /// Isolates nodes one by one and reconnects them in a different order (FoundationDB's swizzle-clogging).
  case swizzle
  /// Delays every disk operation.
  case delayDisk(Victim, by: Nanoseconds, Nanoseconds)
  /// Lets the process run only in brief intervals.
  case starve(Victim, Nanoseconds)
  /// Copies the disk and later restarts the node on the copy, until fencing rejects it.
  case backUp(Victim, restoreAfter: Nanoseconds)
  case restore(Int)
  /// Starts a re-encryption pass, as a key rotation does.
  case rotateKey(Victim)

  // The remaining faults occur only in scenarios.
  case crashAllAtAcknowledgement
  /// Crashes these machines when the next joint configuration is appended.
  case crashInJoint([Int])
  /// A pause during which the machine's clock also stops. The machine resumes isolated.
  case suspend(Victim, Nanoseconds)
  /// A crash that damages the given part of the disk. Without a victim, it affects all machines, each at a different
  /// location.
  case damage(DamagedPart, Victim?)
  /// Corrupts the next snapshot rows in transit.
  case damageSnapshot
  /// Corrupts the next long row in a follower's memory. It is always the same follower.
  case badMemory
  /// Restarts a voter on an empty disk. The operator then adds it again in place of its old incarnation.
  case loseDisk(Victim)
  case readdWipedNodes
  /// Copies the disk of a running node, and starts the copy beside it after a delay. Without a victim, it clones all nodes.
  case clone(Victim?, startAfter: Nanoseconds)
  /// Starts a job, then crashes or isolates the leader of the system shard.
  case shardCommandAndFailLeader(crashes: Bool)
  case replace([Victim], by: [Int])
  case flood(Victim, requests: Int)
  case createTables(Int)
  /// Makes a follower get a lease, then isolates it briefly and writes.
  case cutOffLeaseHolder
}

enum PartitionKind: CaseIterable {
  /// Drops the node's outgoing or incoming traffic.
  case outgoing, incoming
  /// Cuts the link to one other node. Both still reach the rest.
  case oneLink
  /// Partitions the node and one other node from the rest.
  case withAnother
  /// Closes all of the node's links, and both sides notice.
  case refused
}

enum DamagedPart { case log, logTail, superblock, leaf }

/// Faults that are waiting for a trigger.
struct ArmedFaults {
  var atAcknowledgement: Fault?
  var inJoint: [Int]?
  var inJob: (@Sendable (Victim) -> Fault)?
  var damagesSnapshot = false
  var changesRow = false
}

/// The target of a fault. The leader is often the worst target, and it is not known in advance.
enum Victim: Equatable {
  case node(Int)
  case leader
  /// A node that leads neither the catalog nor the table.
  case follower
}

/// The trigger of a crash.
enum CrashTrigger: Equatable {
  case atOnce
  /// Shortly after this many more log writes are submitted, usually while the last one is in flight.
  case logWrites(UInt64)
  /// Shortly after this many more checkpoint effects.
  case checkpointEffects(UInt64)
}

extension Fault {
  /// The counter names of the faults, in a fixed order.
  static let names = [
    "crash", "crash of all", "pause", "one-way cut", "isolation", "stall", "link break", "slow disk", "disk error",
    "loss", "transfer", "graceful stop", "partial cut", "flapping", "swizzle", "delayed disk", "starvation", "old copy",
    "full disk", rotName, "change of members", "change cancelled", "disk wiped", "key rotation",
  ]
  /// The number of trailing `names` that are drawn separately.
  static let drawnSeparately = 6
  static let rotName = "rot"

  /// Whether this event ends another fault. Such events also run during the final healing.
  var isEnd: Bool {
    switch self {
    case .heal, .diskRecovers, .diskSpaceFreed, .lossEnds, .processEnds: true
    default: false
    }
  }

  /// The counter name, or nil for faults that random plans do not draw.
  var name: String? {
    switch self {
    case .crash: "crash"
    case .crashAll: "crash of all"
    case .pause: "pause"
    case .cut: "one-way cut"
    case .isolate: "isolation"
    case .stall: "stall"
    case .linkBreaks: "link break"
    case .slowDisk: "slow disk"
    case .diskError: "disk error"
    case .lossy: "loss"
    case .transfer: "transfer"
    case .stop: "graceful stop"
    case .fullDisks: "full disk"
    case .rot: Fault.rotName
    case .changeMembers: "change of members"
    case .cancelChange: "change cancelled"
    case .wipe: "disk wiped"
    case .partition: "partial cut"
    case .flap: "flapping"
    case .swizzle: "swizzle"
    case .delayDisk: "delayed disk"
    case .starve: "starvation"
    case .backUp: "old copy"
    case .rotateKey: "key rotation"
    default: nil
    }
  }
}

/// A random schedule of faults. It uses swarm testing (Groce et al., 2012): each seed omits some kinds and repeats
/// others, because mixing all kinds all the time hides bugs that a few kinds would reveal.
struct FaultPlan {
  var faults: [(time: Instant, fault: Fault)]

  init(
    random: inout SeededRandom, nodes: Int, duration: Nanoseconds, changesMembers: Bool, runsShardCommands: Bool = false
  ) {
    var faults: [(time: Instant, fault: Fault)] = []
    let kinds = FaultPlan.drawKinds(&random)
    let count = 6 + Int(random.below(14))
    for _ in 0..<count {
      let kind = kinds[Int(random.below(UInt64(kinds.count)))]
      faults.append((FaultPlan.drawTime(&random, duration), FaultPlan.draw(kind, &random, nodes)))
    }
    // Every node crashes at least once in every run.
    for node in 0..<nodes {
      faults.append((FaultPlan.drawTime(&random, duration), FaultPlan.crash(.node(node), &random)))
    }
    faults += FaultPlan.fullDisks(after: random, nodes, duration)
    faults += FaultPlan.rot(after: random, nodes, duration)
    faults += FaultPlan.keyRotations(after: random, nodes, duration)
    if changesMembers { faults += FaultPlan.members(after: random, nodes, duration) }
    if runsShardCommands { faults += (0..<50).map { _ in (FaultPlan.drawTime(&random, duration), .shardCommand) } }
    self.faults = faults.sorted { $0.time < $1.time }
  }

  /// Keeps only the first faults, so that they are as far apart as before. A full disk would last for most of the run.
  mutating func shorten(to duration: Nanoseconds) {
    faults.removeAll { planned in
      if case .fullDisks = planned.fault { true } else { planned.time >= Instant.zero + duration }
    }
  }

  /// In half of the seeds, fills one, two or all disks for a few seconds. Uses a copy of the generator, so that the
  /// rest of the plan is unaffected.
  private static func fullDisks(
    after random: SeededRandom, _ nodes: Int, _ duration: Nanoseconds
  ) -> [(time: Instant, fault: Fault)] {
    var random = random
    guard random.chance(1, outOf: 2) else { return [] }
    return (0..<2).map { _ in
      let first = Int(random.below(UInt64(nodes)))
      let full = (0...Int(random.below(UInt64(nodes)))).map { (first + $0) % nodes }
      let length = Nanoseconds.milliseconds(1000 + random.below(duration.rawValue / 4_000_000))
      return (drawTime(&random, duration), .fullDisks(full, length))
    }
  }

  /// Draws corruption faults, also from a copy of the generator.
  private static func rot(
    after random: SeededRandom, _ nodes: Int, _ duration: Nanoseconds
  ) -> [(time: Instant, fault: Fault)] {
    var random = random
    return (0..<24).map { _ in
      let node = Int(random.below(UInt64(nodes)))
      return (drawTime(&random, duration), .rot(random.chance(1, outOf: 2) ? .leader : .node(node)))
    }
  }

  /// Draws key rotations in a third of the seeds, also from a copy of the generator. In the other seeds, checkpoints
  /// stay as rare as the traits say.
  private static func keyRotations(
    after random: SeededRandom, _ nodes: Int, _ duration: Nanoseconds
  ) -> [(time: Instant, fault: Fault)] {
    var random = random
    _ = random.next()
    guard random.chance(1, outOf: 3) else { return [] }
    return (0..<8).map { _ in
      let node = Int(random.below(UInt64(nodes)))
      return (drawTime(&random, duration), .rotateKey(random.chance(1, outOf: 2) ? .leader : .node(node)))
    }
  }

  private static func members(
    after random: SeededRandom, _ nodes: Int, _ duration: Nanoseconds
  ) -> [(time: Instant, fault: Fault)] {
    var random = random
    return (0..<24).map { number in
      let fault: Fault =
        switch number % 6 {
        case 4: .cancelChange
        case 5: .wipe(Int(random.below(UInt64(nodes))))
        default: .changeMembers
        }
      return (drawTime(&random, duration), fault)
    }
  }

  private static func drawKinds(_ random: inout SeededRandom) -> [String] {
    let chosen = Fault.names.dropLast(Fault.drawnSeparately).filter { _ in random.chance(1, outOf: 2) }
    return chosen.isEmpty ? ["crash"] : chosen
  }

  private static func drawTime(_ random: inout SeededRandom, _ duration: Nanoseconds) -> Instant {
    Instant(nanoseconds: duration.rawValue / 20 + random.below(duration.rawValue * 17 / 20))
  }

  private static func outage(_ random: inout SeededRandom) -> Nanoseconds {
    // Mostly short, sometimes long: 20 ms to 5 s.
    .milliseconds(20 + random.below(1 << (5 + random.below(8))))
  }

  /// Returns roughly the time that followers need to elect a new leader and the old one needs to step down.
  private static func change(_ random: inout SeededRandom) -> Nanoseconds { .milliseconds(400 + random.below(1600)) }

  private static func crash(_ victim: Victim, _ random: inout SeededRandom) -> Fault {
    let trigger: CrashTrigger =
      switch random.below(4) {
      case 0: .atOnce
      case 1: .checkpointEffects(1 + random.below(20))
      default: .logWrites(1 + random.below(3))
      }
    return .crash(victim, trigger, restartAfter: outage(&random))
  }

  private static func draw(_ kind: String, _ random: inout SeededRandom, _ nodes: Int) -> Fault {
    let node = Int(random.below(UInt64(nodes)))
    let other = (node + 1 + Int(random.below(UInt64(nodes - 1)))) % nodes
    let victim = random.chance(1, outOf: 2) ? Victim.leader : .node(node)
    let length = outage(&random)
    switch kind {
    case "crash": return crash(victim, &random)
    case "crash of all": return .crashAll(restartAfter: length)
    case "pause": return .pause(victim, length)
    case "one-way cut": return .cut(from: node, to: other, length)
    case "isolation": return .isolate(victim, random.chance(1, outOf: 2) ? length : change(&random))
    case "stall": return .stall(victim, .milliseconds(50 + random.below(600)), isolated: change(&random))
    case "link break": return .linkBreaks(node, other)
    case "slow disk": return .slowDisk(victim, length)
    case "disk error": return .diskError(victim)
    case "transfer": return .transfer(to: node)
    case "graceful stop": return .stop(victim, restartAfter: length)
    case "partial cut":
      return .partition(
        victim, PartitionKind.allCases[Int(random.below(UInt64(PartitionKind.allCases.count)))], change(&random))
    case "flapping": return .flap(victim, change(&random))
    case "swizzle": return .swizzle
    case "delayed disk": return .delayDisk(victim, by: .milliseconds(10 << random.below(10)), change(&random))
    case "starvation": return .starve(victim, change(&random))
    case "old copy": return .backUp(victim, restoreAfter: .seconds(2) + length)
    default: return .lossy(length)
    }
  }
}
