import FSAPI
import FSJournal
import FSNode
import FSPrimitives
import FSRaft
import FSStore
import FSTables

/// Three in-memory nodes that hold the items. Time advances with each turn.
///
/// Disk operations complete only when `complete` is called, and payloads arrive only when a path delivers them. A path
/// thus controls what is counted.
final class Trio {
  static let clusterID = "5a1d7c0e9b3f42688d04c6f1a2e37b90"

  var now = Instant(nanoseconds: 1_000_000_000)
  private(set) var machines: [Machine] = []
  private var requests: UInt64 = 0
  let tables: Int

  /// - Parameter tables: The number of tables. All but the first have one row.
  /// - Parameter retention: How long replaced versions are retained.
  init(tables: Int = 1, retention: Nanoseconds = .zero) {
    self.tables = tables
    let identities = (1...UInt32(3)).map { Trio.identity($0) }
    let initialVoters = Configuration(voters: identities.map { Member(node: $0.node, incarnation: $0.incarnation) })
    for identity in identities { machines.append(Machine(identity, initialVoters, now, retention: retention)) }
    settle()
    for machine in machines {
      for other in machines where other !== machine { machine.turn([.linkOpened(other.id)], nextTime()) }
    }
    elect()
    // A batch that retains versions reserves more pages, and would have to wait for a checkpoint.
    fill(batchRows: retention == .zero ? 500 : 250)
  }

  private static func identity(_ node: UInt32) -> StoreIdentity {
    StoreIdentity(
      cluster: Array(1...16), node: NodeID(node), lane: LaneID(0), incarnation: Incarnation(UInt64(node) * 17),
      directory: UInt64(node) * 1000)
  }

  /// Advances the clock and returns the time of the next turn.
  func nextTime() -> Instant {
    now = now + .microseconds(25)
    return now
  }

  var leader: Machine {
    guard let leader = machines.first(where: { $0.node.isLeader }) else { fatalError("there is no leader") }
    return leader
  }

  /// The number of rows that every table has.
  var rowsEach: Int { tables == 1 ? Items.count : 1 }

  var followers: [Machine] { machines.filter { !$0.node.isLeader } }

  /// Returns the event for a client request.
  func request(_ operation: Operation) -> NodeEvent {
    requests += 1
    return .requested(Request(id: RequestID(requests), deadline: now + .seconds(10), operation: operation))
  }

  /// Completes disk operations and delivers payloads until no effects remain.
  func settle() {
    while machines.contains(where: { $0.hasEffects }) {
      for machine in machines { deliver(machine) }
    }
  }

  /// Completes the pending effects once or, if there are none, runs the turn of the node whose timer is due first.
  func advance() {
    if machines.contains(where: { $0.hasEffects }) {
      for machine in machines { deliver(machine) }
    } else if let first = machines.min(by: { $0.sleepsUntil < $1.sleepsUntil }) {
      now = max(now, first.sleepsUntil)
      first.turn([], nextTime())
    }
  }

  /// Raises the cluster version to that of a new cluster.
  func finalize() {
    for machine in machines { machine.turn([.clusterVersionHeard(VersionRange.release.newest)], nextTime()) }
    let deadline = now + .seconds(10)
    while machines.contains(where: { $0.node.catalog.clusterVersion < VersionRange.release.newest }) {
      expect(now < deadline, "all nodes have the cluster version in ten seconds")
      advance()
    }
    settle()
  }

  private func deliver(_ machine: Machine) {
    machine.complete(at: nextTime())
    for (to, payload) in machine.takeSends() {
      for target in machines where target.id == to {
        target.turn([.received(from: machine.id, payload: payload)], nextTime())
      }
    }
  }

  private func elect() {
    for _ in 0..<1000 {
      now = now + .milliseconds(10)
      for machine in machines { machine.turn([], now) }
      settle()
      if let leader = machines.first(where: { $0.node.isLeader }), leader.node.raft.canServeRead(at: now) { return }
    }
    fatalError("no leader was elected in ten seconds")
  }

  private func fill(batchRows: Int) {
    write(.createTable(body: Items.createTable(Items.table(0))), 201)
    for number in 1..<tables {
      write(.createTable(body: Items.createTable(Items.table(number))), 201)
      write(.put(RowPath(table: Items.table(number), key: Items.key(0)), body: Items.body(0), .none), 201)
    }
    // Write past the small initial log segment, so that no path includes a segment switch.
    repeat {
      for from in stride(from: 0, to: Items.count, by: batchRows) {
        write(.batch(body: Items.batch(from: from, count: batchRows)), 200)
      }
    } while machines.contains { $0.node.journalStatistics.bytesWritten < 2 << 20 }
  }

  private func write(_ operation: Operation, _ status: UInt16) {
    let leader = leader
    leader.turn([request(operation)], nextTime())
    settle()
    leader.expectReplies(1, status)
  }
}
