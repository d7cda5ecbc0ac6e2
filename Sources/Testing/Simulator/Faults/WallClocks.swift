import FSNode
import FSPrimitives
import FSSchema

/// Gives the nodes wall clocks, and keeps setting that of one node ahead and back, by seconds or by years.
///
/// Invariant: only one node ever has a wrong clock, which is a minority. All clocks are right once the run is healing.
final class WallClocks {
  private unowned let clients: SQLClients
  /// The index of the wrong node's lane 0.
  private let wrongHost: Int
  /// How far its clock is ahead, in microseconds.
  private var error: Int64 = 0

  /// 2026-01-15 12:00:00 UTC, in microseconds since 1970.
  static let start: Int64 = 1_768_478_400_000_000
  private static let errorSeconds: [Int64] = [
    0, 3, -3, 3_600, 3_600, -3_600, 365 * 86_400, 365 * 86_400, -365 * 86_400,
  ]

  private var world: Simulation { clients.world }

  init(_ clients: SQLClients) {
    self.clients = clients
    wrongHost = Int(clients.random.below(UInt64(clients.world.traits.initialVoters)))
  }

  /// In microseconds since 1970.
  var trueTime: Int64 { Self.start + Int64(world.now.nanoseconds / 1_000) }

  func time(on machine: Machine) -> Int64 { trueTime + (machine.host == wrongHost && !world.isHealing ? error : 0) }

  /// As in the server, the sessions of all lanes use the estimate of lane 0.
  func clusterTime(on machine: Machine) -> ClusterTime? {
    let host = world.machines[machine.host]
    return host.node?.clusterTime?.time(at: host.clock(world.now))
  }

  func start() {
    setClock()
    readClocks()
  }

  private func setClock() {
    guard !world.isHealing else { return }
    let seconds = clients.pick(Self.errorSeconds)
    error = 1_000_000 * seconds
    world.trace.log(world.now, "the wall clock of \(world.machines[wrongHost].id) is \(seconds) s ahead")
    clients.after(.milliseconds(200 + clients.random.below(3_000)), setClock)
  }

  private func readClocks() {
    for host in world.hosts where host.node?.isOpen == true && !world.isPaused(host) {
      world.stepNode(host, .wallClockRead(DateTime(microseconds: time(on: host))))
    }
    clients.after(.milliseconds(500), readClocks)
  }
}
