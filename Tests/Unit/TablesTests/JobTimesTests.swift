import FSPrimitives
import FSStore
import Testing

@testable import FSSchema
@testable import FSTables

@Suite struct JobTimesTests {
  private let drain = Job(
    .drain, ShardID(0), members: [InitialPlacement.InitialVoter(node: NodeID(1), incarnation: Incarnation(1))],
    reason: "test")

  private func set(_ job: Job, at microseconds: Int64?, in shard: inout Shard) throws {
    let time = microseconds.map { DateTime(microseconds: $0) }
    let result = try shard.apply { (writer) throws(Rejection) in writer.set(job, at: time) }
    guard case .jobSet = result else {
      Issue.record("the job was not set: \(result)")
      return
    }
  }

  private func run(from start: Int64?, to end: Int64?, in shard: inout Shard) throws {
    try set(drain, at: start, in: &shard)
    var job = try #require(shard.machine.catalog.jobs.last)
    job.state = .cancelled
    try set(job, at: end, in: &shard)
  }

  private func restoredCatalog(of shard: Shard) -> Catalog {
    let restored = ShardMachine(shard: shardID)
    shard.disk.run { (store) throws(PrepareFailure) in
      do throws(PageMissing) { try restored.restore(store) } catch { throw .missing(error) }
    }
    return restored.catalog
  }

  @Test func theTimesOfAJobHaveTheirGoldenBytes() throws {
    var (untimed, timed) = (CommandWriter(), CommandWriter())
    untimed.set(drain, at: nil)
    timed.set(drain, at: DateTime(microseconds: 5))
    #expect(timed.bytes == untimed.bytes + [5, 0, 0, 0, 0, 0, 0, 0])
    var shard = Shard()
    try set(drain, at: 5, in: &shard)
    #expect(try shard.get(SystemTables.settings, "job_1").json == #"{"name":"job_1","value":[5,null]}"#)
  }

  @Test func theTimesSurviveARestartAndEitherMayBeMissing() throws {
    var shard = Shard()
    try run(from: nil, to: nil, in: &shard)
    try run(from: nil, to: 7, in: &shard)
    try run(from: 8, to: 9, in: &shard)
    for catalog in [shard.machine.catalog, restoredCatalog(of: shard)] {
      #expect(catalog.times(ofJob: 1) == nil)
      #expect(catalog.times(ofJob: 2) == JobTimes(finishedAt: DateTime(microseconds: 7)))
      #expect(
        catalog.times(ofJob: 3) == JobTimes(startedAt: DateTime(microseconds: 8), finishedAt: DateTime(microseconds: 9))
      )
    }
  }

  @Test func theTimesAreRemovedWithTheirJob() throws {
    var shard = Shard()
    try run(from: nil, to: nil, in: &shard)
    for _ in 0...TableLimits.jobsMax { try run(from: 1, to: 2, in: &shard) }
    for catalog in [shard.machine.catalog, restoredCatalog(of: shard)] {
      #expect(catalog.jobs.first?.id == 3)
      #expect(catalog.times(ofJob: 2) == nil && catalog.times(ofJob: 3) != nil)
    }
  }
}
