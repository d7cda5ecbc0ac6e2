import Primitives

/// The frame of a scenario that does harm under load. Between its two steps the scenario adds figures of its own.
///
///     run:       table ─► crew writes ─► harm ─► crew stops
///     conclude:  drawing ─► everything is read back and judged ─► why writes were not acknowledged
struct Trial<Outcome> {
  /// What the harm has to tell.
  let outcome: Outcome
  /// What the crew saw.
  let log: Log
  private let name: String
  private let load: Crew.Load
  private let cluster: LocalCluster
  private let report: Report
  private let view: ClusterView

  /// `name` begins the names of figures. The crew is stopped also when `harm` throws.
  static func run(
    _ name: String, _ cluster: LocalCluster, _ report: Report, load: Crew.Load,
    harm: (Crew, ClusterView) throws(ChaosError) -> Outcome
  ) throws(ChaosError) -> Trial {
    let view = try ClusterView(cluster)
    try ChaosTable.create(cluster.client())
    let crew = Crew.start(load, cluster, scenario: keyPrefix(name))
    do throws(ChaosError) {
      guard crew.awaitProgress(500, limit: .seconds(20)) else { throw ChaosError(message: "no load before the harm") }
      let outcome = try harm(crew, view)
      return Trial(
        outcome: outcome, log: crew.finish(), name: name, load: load, cluster: cluster, report: report, view: view)
    } catch {
      report.tellTroubles(crew.finish())
      throw error
    }
  }

  /// Without marks nothing is drawn.
  func conclude(marks: [Mark] = []) throws(ChaosError) {
    if !marks.isEmpty { report.draw(name, log, marks) }
    let examination = try Examination(cluster, scenario: Self.keyPrefix(name), log: log, view: view)
    report.add(examination, scenario: name, hasSharers: load.sharers > 0)
    report.tellTroubles(log)
  }

  /// `kill` of `failover/kill`: scenarios of one run share the table.
  private static func keyPrefix(_ name: String) -> String { String(name.split(separator: "/").last ?? "") }
}
