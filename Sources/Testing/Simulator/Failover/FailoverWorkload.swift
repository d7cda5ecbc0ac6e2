import FSAPI
import FSNode
import FSPrimitives
import FSTables

/// Clients that write and read at both sites all the time, whatever their roles, and record a `FailoverHistory`.
///
/// While only the standby or only the witness is lost, they also check that the primary accepts every write.
final class FailoverWorkload {
  enum Outage { case standby, witness }

  private unowned let first: Site
  private(set) var history = FailoverHistory()
  /// The only fault of the present, or nil if there may be others.
  var outage: Outage?
  /// The terms that the operator has tried to begin by a promotion.
  var manualTerms: [UInt64] = []
  var isRunning = true

  static let maxDataLoss = Nanoseconds.seconds(4)
  /// The primary's measurement of the lag is up to two seconds above the true one.
  private static let safeLag = Nanoseconds.seconds(2)

  init(_ first: Site) { self.first = first }

  private var world: Simulation { first.world }

  func start() {
    for site in [first, first.other] { send(to: site) }
  }

  func check() {
    // Clocks run up to 1 % slow.
    let bound = Nanoseconds((Self.maxDataLoss + FailoverRecord.leaseTime).rawValue / 99 * 100)
    if let violation = history.violation(lossBound: bound) { world.fail(violation.rule, violation.detail) }
  }

  /// Does not wait for the reply, so that a paused node does not hide the others.
  private func send(to site: Site) {
    guard isRunning else { return }
    noteRole(of: site)
    let sentAt = world.now
    let path = Workload.path(Int(site.random.below(10)))
    let isWrite = site.random.chance(3, outOf: 4)
    let row = Workload.row(site.random.below(1000), padding: 0)
    site.call(isWrite ? .put(path, body: row, .none) : .get(path, columns: nil), at: site.anyNode()) { [self] reply in
      guard let reply else { return }
      let isPrimary = site.record.phase == .primary
      if let problem = reply.problem { return isPrimary ? checkRejection(problem, by: site) : () }
      guard isWrite || isPrimary else { return }
      if isWrite { world.counters.acknowledgedWrites += 1 }
      history.successes.append(
        FailoverHistory.Success(
          term: site.primaryTerm, sentAt: sentAt, repliedAfter: site.lastReplyAt, receivedAt: world.now,
          version: isWrite ? reply.etag : nil))
    }
    if outage == .witness, site.record.phase == .primary, lag(behind: site) > Self.safeLag { outage = nil }
    site.after(.milliseconds(20 + site.random.below(100))) { self.send(to: site) }
  }

  private func checkRejection(_ problem: Problem, by site: Site) {
    guard let outage, problem.code == .standby else { return }
    world.fail("losing only the \(outage) stops no write", "at \(world.now): \(site.summary)")
  }

  /// The age of the oldest acknowledged write that the standby lacks.
  private func lag(behind primary: Site) -> Nanoseconds {
    let applied = primary.other.world.machines.compactMap { $0.node?.linkActivity.position?.timestamp }.max() ?? .zero
    let oldest = history.successes.first { $0.term == primary.primaryTerm && $0.version ?? .zero > applied }
    return world.now - (oldest?.receivedAt ?? world.now)
  }

  private func noteRole(of site: Site) {
    let record = site.record
    guard record.phase == .primary, record.term > history.changes.last?.term ?? 0 else { return }
    let isPlanned = record.handover?.isPlanned == true
    let isAutomatic = !isPlanned && !manualTerms.contains(record.term)
    history.changes.append(.init(term: record.term, handover: record.handover, isAutomatic: isAutomatic))
    world.counters.count(isPlanned ? .switchedOver : isAutomatic ? .failedOver : .promotedThroughWitness)
    if let outage { world.fail("losing only the \(outage) changes no role", "term \(record.term) at \(world.now)") }
  }
}
