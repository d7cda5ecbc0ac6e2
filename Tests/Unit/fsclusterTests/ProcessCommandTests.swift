import Foundation
import TestNodes
import Testing

@testable import fscluster

/// Tests that run nodes as separate processes. `filestored` is built next to the tests.
@Suite(.serialized) struct ProcessCommandTests {
  @Test func nodesAreStartedStoppedAndRestarted() throws {
    let cluster = try LocalCluster()
    let here = ["--directory", cluster.directory]
    defer {
      _ = try? run(Stop.self, ["--force"] + here)
      cluster.destroy()
    }
    let started = try run(Start.self, here)
    #expect(started.error == nil && started.text.split(separator: "\n").count == 3, "\(started)")
    #expect(started.text.contains("n1  127.0.0.1:\(cluster.ports[0])  started  pid "))
    #expect(try waitUntil { try run(Status.self, here).error == nil })
    #expect(try run(Start.self, ["n2"] + here).text.contains("already running"))
    let restarted = try run(Restart.self, ["n2", "--json"] + here)
    #expect(restarted.error == nil && restarted.text.contains("\"was_running\":false"), "\(restarted)")
    #expect(try run(Stop.self, ["n3"] + here).text.contains("n3  stopped  (was pid "))
    #expect(try run(Stop.self, ["n3"] + here).text == "n3  was not running here\n")
    #expect(try waitUntil { try run(Status.self, here).text.contains("is stopped (connection refused)") })
    #expect(try run(Restart.self, ["n1", "n3"] + here).text.hasPrefix("n3 "), "the stopped node is started first")
    #expect(try run(Stop.self, ["--force", "--json"] + here).text.contains("\"node\":\"n1\""))
    #expect(try run(Status.self, here).error?.outcome == .failed)
    #expect(try run(Start.self, ["n9"] + here).error?.outcome == .usage)
  }

  @Test func aStartupFailureIsReportedWithTheLog() throws {
    let cluster = try LocalCluster()
    defer { cluster.destroy() }
    try FileManager.default.removeItem(atPath: cluster.directory + "/n1/data/lane-0/pages")
    let rejected = try run(Start.self, "n1", "--directory", cluster.directory)
    #expect(rejected.error?.message == "n1 exited during startup")
    #expect(rejected.error?.next?.contains("is not a FileStore data directory") == true)
  }
}
