import FSFindings
import Foundation
import Testing

/// Tests/api/operations/test_warnings.py provokes the findings on real nodes. These tests cover the thresholds, and the reports that are
/// hard to provoke.
@Suite struct WorkloadRulesTests {
  /// Returns the causes for a report of release 1.0 in which these members are added or replaced.
  private func causes(_ changes: [String: String]) throws -> [String] {
    let standard = [
      "node": #""n1""#, "disk": #"{"data_bytes":0}"#, "transactions": "[]", "lock_waits": "[]", "snapshots": "[]",
      "retained_bytes": "0",
    ]
    let members = standard.merging(changes) { $1 }.map { "\"\($0.key)\":\($0.value)" }
    let body = Array("{\(members.joined(separator: ","))}".utf8)
    let report = try #require(WorkloadReport(body: body))
    return WorkloadRules([report], snapshotAgeSeconds: 600).findings.map(\.cause)
  }

  @Test(arguments: [(1999, false), (2000, true)])
  func aDeadlockEndsTheSearchForTheHeadOfAChain(waitMs: Int, isReported: Bool) throws {
    let waits = """
      [{"transaction":"a","blocked_by":["b"],"wait_ms":\(waitMs)},{"transaction":"b","blocked_by":["a"],"wait_ms":\(waitMs)}]
      """
    let found = try causes(["lock_waits": waits])
    #expect(found.isEmpty != isReported)
  }

  @Test func aRenewedWaitCountsFromTheStartOfItsRequest() throws {
    let found = try causes([
      "transactions": #"[{"id":"b","pid":7,"user":"u","state":"running","age_ms":31000,"request_ms":30100}]"#,
      "lock_waits": #"[{"transaction":"b","table":"sql.t.1.n.stock","blocked_by":["a"],"wait_ms":100}]"#,
    ])
    #expect(found == ["Transaction a has blocked session 7 for 30 s on a row of table stock."])
  }

  @Test(arguments: [(25, 0), (24, 1)])
  func aDiskIsNearlyFullAboveFourFifths(available: Int, count: Int) throws {
    let found = try causes(["disk": #"{"data_bytes":100,"available_bytes":\#(available)}"#])
    #expect(found.count == count)
  }

  @Test(arguments: [(89, 0), (90, 1)])
  func aLimitIsReportedOnceForAllLanesEvenIfItIsUnknown(used: Int, count: Int) throws {
    let lane = #"{"limit":"widgets","used":\#(used),"max":100}"#
    let found = try causes(["usage": "[\(lane),\(lane)]"])
    #expect(found.count == count)
  }

  @Test(arguments: [(69, 0), (70, 1), (95, 1)])
  func aLargeDatabaseIsReportedOnceFromSeventyPercent(gibibytes: Int, count: Int) throws {
    let usage =
      #"{"limit":"database-shard","used":\#(gibibytes << 30),"max":\#(100 << 30),"shard":7,"database":"shop"}"#
    let found = try causes(["usage": "[\(usage)]"])
    #expect(found.count == count && found.allSatisfy { $0.hasPrefix("Database shop has \(gibibytes) GiB in shard 7.") })
  }

  @Test func aDelayInApplyingNamesItsWorkAndLeadersComeFirst() throws {
    let delays = """
      [{"shard":9,"role":"follower","table":"events","work":"new","resource":"disk-space","delay_ms":60000,"entries":9,"duration_ms":60000},
       {"shard":7,"role":"leader","colocation":"shop","table":"orders","work":"resolve","resource":"page-reads","delay_ms":700,"entries":6,
        "duration_ms":240000}]
      """
    #expect(
      try causes(["apply_delays": delays]) == [
        "n1 is 700 ms behind in applying the log of shard 7 of database shop, and has been behind for 4 min. It is resolving a large "
          + "committed transaction in table orders, and waits for page reads. n1 leads the shard, so its reads and writes wait.",
        "n1 is 60 s behind in applying the log of shard 9 of table events, and has been behind for 60 s. It is applying other "
          + "commands, and waits for disk space. n1 is a follower, which cannot serve reads or take over promptly.",
      ])
  }

  @Test func aReplicationSlotIsNamedAsInSQL() throws {
    let backlogs = """
      [{"subscription":"fs_slot_1","owner":"replication slot s","bytes":99,"bytes_max":100,"dropped_tables":0,"dropped_ms":0}]
      """
    let found = try causes(["backlogs": backlogs])
    #expect(found.first?.hasPrefix("The replication slot s retains") == true)
  }

  @Test(arguments: [("search", 1, 1), ("backup-1", 99, 0), ("backup-1", 100, 1)])
  func onlyABackupMayRetainSomeDroppedTables(name: String, tables: Int, count: Int) throws {
    let backlogs = """
      [{"subscription":"\(name)","owner":"u","bytes":79,"bytes_max":100,"dropped_tables":\(tables),"dropped_ms":600000}]
      """
    let found = try causes(["backlogs": backlogs])
    #expect(found.count == count)
  }
}
