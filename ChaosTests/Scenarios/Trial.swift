import FSPrimitives

/// The common structure of scenarios that inject faults under load. A scenario adds its own measurements between the
/// two steps.
///
///     run:       create table ─► start workers ─► inject faults ─► stop workers
///     conclude:  draw chart ─► read back and verify ─► list reasons for failed writes
struct Trial<Outcome> {
  /// The result of the fault injection.
  let outcome: Outcome
  /// The workers' observations.
  let log: Log
  private let name: String
  private let load: WorkerGroup.Load
  private let cluster: LocalCluster
  private let report: Report
  private let view: ClusterView

  /// Runs the faults under load. `name` is the prefix of the measurement names. The workers are stopped even if
  /// `disrupt` throws.
  static func run(
    _ name: String, _ cluster: LocalCluster, _ report: Report, load: WorkerGroup.Load,
    disrupt: (WorkerGroup, ClusterView) throws(ChaosError) -> Outcome
  ) throws(ChaosError) -> Trial {
    let view = try ClusterView(cluster)
    try ChaosTable.create(cluster.client())
    let workers = WorkerGroup.start(load, cluster, scenario: keyPrefix(name))
    do throws(ChaosError) {
      guard workers.awaitProgress(500, limit: .seconds(20)) else {
        throw ChaosError(message: "no load before the first fault")
      }
      let outcome = try disrupt(workers, view)
      return Trial(
        outcome: outcome, log: workers.finish(), name: name, load: load, cluster: cluster, report: report, view: view)
    } catch {
      report.printFailures(workers.finish())
      throw error
    }
  }

  /// Verifies the data and completes the report. Draws a chart only if there are marks.
  func conclude(marks: [Mark] = []) throws(ChaosError) {
    if !marks.isEmpty { report.draw(name, log, marks) }
    let verification = try Verification(cluster, scenario: Self.keyPrefix(name), log: log, view: view)
    report.add(verification, scenario: name, hasSharedKeys: load.sharedKeyClients > 0)
    report.printFailures(log)
  }

  /// Returns the key prefix, such as `kill` for `failover/kill`. The scenarios of a run share one table.
  private static func keyPrefix(_ name: String) -> String { String(name.split(separator: "/").last ?? "") }
}
