import FSAPI
import FSPrimitives
import FSSQLTypes

/// The client that reads and writes a small table, in turn through the leader and through a follower, and times each statement.
///
/// Its statements conflict with nothing that the large work does, except that a schema change locks the catalog's version. The time in
/// which such a change waits for the leases on that version does not count as the client's wait, and is reported separately.
final class BystanderClient {
  enum Probe: String, CaseIterable {
    case leaderRead = "read through the leader"
    case leaderWrite = "write through the leader"
    case followerRead = "read through a follower"
    case followerWrite = "write through a follower"

    var isWrite: Bool { self == .leaderWrite || self == .followerWrite }
    var usesLeader: Bool { self == .leaderRead || self == .leaderWrite }
  }

  /// The slowest statement of one probe.
  struct Wait {
    var time = Nanoseconds.zero
    /// When it began and what happened meanwhile, as lines of text.
    var explanation: [String] = []
  }

  /// The result of a period.
  struct Measurement {
    /// In the order of `Probe.allCases`.
    var longest = Probe.allCases.map { _ in Wait() }
    /// The longest time that one statement has waited for catalog leases.
    var leaseWait = Nanoseconds.zero
    var statements = 0
  }

  static let schema = """
    create table counters (id integer primary key, n integer not null);
    insert into counters select id, 0 from generate_series(0, \(rowCount - 1)) id
    """
  private static let rowCount = 8

  private unowned let world: Simulation
  private let leader: SQLConnection
  private let follower: SQLConnection
  private let monitor: BacklogMonitor
  private var measurement = Measurement()
  /// The value of each row.
  private var values = [Int](repeating: 0, count: rowCount)
  private var rounds = 0
  /// The periods in which a schema change has waited for catalog leases.
  private var leaseWaits: [Range<Instant>] = []
  /// The slowest request of the current statement.
  private var slowestRequest: (time: Nanoseconds, calls: [SessionCall]) = (.zero, [])

  /// The connections must belong to the coroutine that calls `runRound`.
  init(leader: SQLConnection, follower: SQLConnection, monitor: BacklogMonitor, in world: Simulation) {
    self.world = world
    self.leader = leader
    self.follower = follower
    self.monitor = monitor
    for connection in [leader, follower] {
      connection.onRequestEnded = { [weak self] request, period in
        let time = period.upperBound - period.lowerBound
        if let self, time > slowestRequest.time { slowestRequest = (time, request.calls) }
      }
    }
  }

  /// Notes a request that another session has completed.
  func noteOtherRequest(_ request: SessionRequest, during period: Range<Instant>) {
    // The calls before it are checks of the catalog that take no time.
    if case .revokeLeases? = request.calls.last { leaseWaits.append(period) }
  }

  /// Returns the measurement since the previous call.
  func takeMeasurement() -> Measurement { exchange(&measurement, with: Measurement()) }

  /// Runs each probe once, on one row.
  func runRound() throws(SQLError) {
    rounds += 1
    let row = rounds % Self.rowCount
    for (position, probe) in Probe.allCases.enumerated() {
      let start = world.now
      let pagesBefore = world.machines.map(\.pagesRead)
      monitor.forgetDelays(at: start)
      slowestRequest = (.zero, [])
      try run(probe, on: row)
      let leaseWait = timeOfLeaseWaits(since: start)
      let time = world.now - (start + leaseWait)
      measurement.statements += 1
      measurement.leaseWait = max(measurement.leaseWait, leaseWait)
      guard time > measurement.longest[position].time else { continue }
      measurement.longest[position] = Wait(time: time, explanation: explain(probe, from: start, pagesBefore))
    }
  }

  private func run(_ probe: Probe, on row: Int) throws(SQLError) {
    if probe.isWrite { values[row] += 1 }
    let text =
      probe.isWrite
      ? "update counters set n = n + 1 where id = \(row) returning n" : "select n from counters where id = \(row)"
    let found = try (probe.usesLeader ? leader : follower).number(text)
    if found != values[row] {
      world.fail("the bystander reads its own writes", "a \(probe.rawValue) returns \(found), not \(values[row])")
    }
  }

  /// Only one schema change runs at a time, so the periods do not overlap.
  private func timeOfLeaseWaits(since start: Instant) -> Nanoseconds {
    leaseWaits.removeAll { $0.upperBound <= start }
    return leaseWaits.reduce(.zero) { $0 + ($1.upperBound - max(start, $1.lowerBound)) }
  }

  private func explain(_ probe: Probe, from start: Instant, _ pagesBefore: [Int]) -> [String] {
    let node = (probe.usesLeader ? leader : follower).machine.id
    let calls = slowestRequest.calls.map { String("\($0)".prefix { $0 != "(" }) }.joined(separator: ", ")
    let pages = zip(world.machines, pagesBefore).map { "\($0.pagesRead - $1) on \($0.id)" }.joined(separator: ", ")
    return [
      "it ran on \(node) from \(start) to \(world.now)",
      "its slowest request took \(slowestRequest.time.millisecondsText) ms: \(calls)",
      "page reads meanwhile: \(pages)",
    ] + monitor.describeDelays()
  }
}
