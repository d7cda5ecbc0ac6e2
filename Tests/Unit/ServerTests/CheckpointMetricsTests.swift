import FileStoreClient
import TestNodes
import Testing

@testable import FSServer

/// Tests the checkpoint metrics.
@Suite(.serialized) struct CheckpointMetricsTests {
  @Test func metricsReportWhenACheckpointStartedAndFinished() throws {
    let cluster = try TestCluster(nodes: 1)
    defer { cluster.destroy() }
    // With a small cache, a few large rows dirty enough pages to trigger a checkpoint.
    try cluster.start(1, changes: [(.memory, "192MiB")])
    let client = try cluster.client()
    try #require(client.waitUntilReady(1), "\(cluster.node(1).lines)")
    #expect(try client.metric("filestore_checkpoint_begun_uptime_seconds") == 0)
    let table =
      #"{"name":"t","columns":[{"name":"k","type":"text"},{"name":"v","type":"text"}],"primary_key":["k"]}"#
    try #require(try client.send(.post, "/v1/tables", table).status == 201)
    let row = #"{"v":""# + String(repeating: "x", count: 900_000) + #""}"#
    var rows = 0
    while rows < 40, try client.metric("filestore_checkpoint_begun_uptime_seconds") == 0 {
      try #require(try client.send(.put, "/v1/tables/t/rows/\(rows)", row).status == 201)
      rows += 1
    }
    try #require(waitUntil { try client.metric("filestore_checkpoints_total") == 1 })
    func value(_ name: String) throws -> Double { try #require(try client.metric("filestore_" + name)) }
    let (begun, finished) = (
      try value("checkpoint_begun_uptime_seconds"), try value("checkpoint_finished_uptime_seconds")
    )
    let now = try value("uptime_seconds")
    #expect(begun > 0 && finished > begun && finished <= now)
    #expect(try value(#"checkpoint_seconds_count{lane="0"}"#) == 1)
    #expect(abs(try value(#"checkpoint_seconds_sum{lane="0"}"#) - (finished - begun)) < 1e-6)
    #expect(try value(#"checkpoint_begin_seconds_count{lane="0"}"#) == 1)
    #expect(try value(#"checkpoint_begin_seconds_sum{lane="0"}"#) > 0)
    #expect(try value("pages_written_total") > 1000)
  }
}
