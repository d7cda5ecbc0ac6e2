import FSRaft

/// Gives every node an equal share of each family of colocation groups (Docs/Decisions/0209).
///
/// A *family* consists of the groups that divide one database in the same way, such as its hash partitions. They exist to use more
/// nodes, and tend to get the same load at the same time. So they are counted apart from all other shards, exactly, and before they are busy.
///
/// A group moves from one node to another if the first has two more of the family, or one more of the family and two more shards in all.
/// Each move therefore lowers the sum of the squared counts of the family, or keeps it and lowers that of all shards.
///
/// The counts yield to the measured load. No leader moves to a node that would then exceed `LoadBand.receivesUpTo`, and
/// `Scheduler.balance` takes busy groups only from a node beyond the higher `LoadBand.shedsAbove`, so neither undoes the other.
struct GroupBalancer {
  private typealias Share = Scheduler.Share

  /// A node's replicas or leaders.
  private struct Standing {
    let share: Share
    let inFamily: Int
    let inAll: Int

    func exceeds(_ other: Standing) -> Bool {
      inFamily > other.inFamily + 1 || inFamily > other.inFamily && inAll > other.inAll + 1
    }
  }

  /// A leadership transfer in a chain. `receiver` indexes the standings, and `previous` the transfers of the search.
  private struct Transfer {
    let shard: Int
    let receiver: Int
    let previous: Int?
  }

  private let family: String
  /// The positions of the family's groups in `Scheduler.shards`.
  private var groups: [Int] = []

  /// Returns a balancer for each family, in the order of their first groups.
  static func all(of shards: [ShardView]) -> [GroupBalancer] {
    var balancers: [GroupBalancer] = []
    // Never iterated.
    var positions: [String: Int] = [:]
    for i in shards.indices {
      guard let family = shards[i].family else { continue }
      let position = positions[family] ?? balancers.count
      if position == balancers.count {
        positions[family] = position
        balancers.append(GroupBalancer(family: family))
      }
      balancers[position].groups.append(i)
    }
    return balancers
  }

  private init(family: String) { self.family = family }

  func spreadReplicas(in scheduler: inout Scheduler) {
    while scheduler.budget > 0, moveReplica(in: &scheduler) {}
  }

  func spreadLeaders(in scheduler: inout Scheduler) {
    while scheduler.budget > 0, moveLeader(in: &scheduler) {}
  }

  /// Returns the nodes that are up, from the most to the fewest.
  private func standings(in scheduler: Scheduler, _ measure: (Scheduler.Count) -> Int) -> [Standing] {
    scheduler.shares.filter { $0.node.state == .up }
      .map { Standing(share: $0, inFamily: measure($0.count(of: family)), inAll: measure($0.all)) }
      .sorted { ($0.inFamily, $0.inAll) > ($1.inFamily, $1.inAll) }
  }

  // MARK: Replicas

  /// Prefers a follower, and then the size that also evens out the bytes.
  private func moveReplica(in scheduler: inout Scheduler) -> Bool {
    let nodes = standings(in: scheduler, \.replicas)
    for from in nodes {
      for to in nodes.reversed() where from.exceeds(to) && scheduler.acceptsMoves(to.share.member) {
        let bytes = (from.share.bytes - to.share.bytes) / (from.inFamily - to.inFamily)
        func rank(_ shard: ShardView) -> (Int, Int) {
          (shard.leader == from.share.member.node ? 1 : 0, abs(Int(shard.bytes) - bytes))
        }
        let movable = groups.filter { scheduler.mayMove($0, from: from.share, to: to.share) }
        guard let i = movable.min(by: { rank(scheduler.shards[$0]) < rank(scheduler.shards[$1]) }) else { continue }
        scheduler.decide(i, .move(voters: scheduler.voters(i, from.share, to.share)), reason("replicas", from, to))
        return true
      }
    }
    return false
  }

  /// `subject` is "replicas" or "leaders". The counts of all shards are mentioned only if they have decided.
  private func reason(_ subject: String, _ from: Standing, _ to: Standing) -> String {
    let (source, target) = (from.share.member, to.share.member)
    guard from.inFamily > to.inFamily + 1 else {
      return "the \(subject) of all shards are uneven: \(source) has \(from.inAll) and \(target) has \(to.inAll)"
    }
    return "the \(subject) of \(groups.count) groups of one database are uneven: "
      + "\(source) has \(from.inFamily) and \(target) has \(to.inFamily)"
  }

  // MARK: Leaders

  private func moveLeader(in scheduler: inout Scheduler) -> Bool {
    let nodes = standings(in: scheduler, \.leaders)
    for source in nodes.indices where nodes.contains(where: nodes[source].exceeds) {
      let transfers = chain(from: source, among: nodes, in: scheduler)
      guard let goal = transfers.first?.receiver else { continue }
      // If the budget ends first, the next pass finds a shorter chain.
      for transfer in transfers.prefix(scheduler.budget) {
        scheduler.decide(
          transfer.shard, .lead(nodes[transfer.receiver].share.member), reason("leaders", nodes[source], nodes[goal]))
      }
      return true
    }
    return false
  }

  /// Returns the fewest transfers, last first, that take a leader from `source` and give one to a node with too few. It is empty if there are none.
  ///
  /// With more nodes than replicas, the two may share no group. Each node in between then receives one leader and passes on another.
  /// This is the breadth-first search for an augmenting path in a bipartite matching.
  private func chain(from source: Int, among nodes: [Standing], in scheduler: Scheduler) -> [Transfer] {
    let band = scheduler.loadBand
    var transfers: [Transfer] = []
    var isVisited = nodes.indices.map { $0 == source }
    var incoming: Int?
    repeat {
      let giver = nodes[incoming.map { transfers[$0].receiver } ?? source].share
      let received = incoming.map { Int(scheduler.shards[transfers[$0].shard].load) } ?? 0
      // A transfer that lowers the higher of two loads is always allowed.
      let loadMax = incoming == nil ? max(band.receivesUpTo, giver.load) : band.receivesUpTo
      func fits(_ added: Int, _ share: Share) -> Bool { added <= 0 || share.load + added <= loadMax }
      for receiver in nodes.indices.reversed() where !isVisited[receiver] {
        let to = nodes[receiver]
        let isGoal = incoming == nil ? nodes[source].exceeds(to) : nodes[source].inFamily > to.inFamily + 1
        let candidate = groups.first { i in
          let load = Int(scheduler.shards[i].load)
          return scheduler.mayLead(i, from: giver, to: to.share) && scheduler.hasLastingLoad(i)
            && fits(received - load, giver) && (!isGoal || fits(load, to.share))
        }
        guard let candidate else { continue }
        isVisited[receiver] = true
        let transfer = Transfer(shard: candidate, receiver: receiver, previous: incoming)
        if isGoal { return Array(sequence(first: transfer) { $0.previous.map { transfers[$0] } }) }
        transfers.append(transfer)
      }
      incoming = incoming.map { $0 + 1 } ?? 0
    } while incoming != transfers.count
    return []
  }
}

/// The loads, in requests per second, between which a node neither receives nor sheds the leaders of groups.
struct LoadBand {
  let receivesUpTo: Int
  let shedsAbove: Int

  init(mean: Int, busyLoad: Int) {
    let margin = max(mean * 15 / 100, busyLoad / 2)
    receivesUpTo = mean + margin
    shedsAbove = mean + 2 * margin
  }
}
