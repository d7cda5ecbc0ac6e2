import FSPrimitives
import FSRing
import FileStoreClient
import Foundation
import TestNodes
import Testing

@testable import FSAdmin
@testable import fscluster

/// Tests of membership changes. Joining nodes are separate processes, as in production.
@Suite(.serialized) struct MemberCommandTests {
  private func started() throws -> LocalCluster {
    let cluster = try LocalCluster()
    try cluster.start("n1", "n2", "n3")
    return cluster
  }

  private func end(_ cluster: LocalCluster) {
    _ = try? run(Stop.self, "--force", "--directory", cluster.directory)
    cluster.destroy()
  }

  private func members(_ cluster: LocalCluster, avoiding names: String...) throws -> Members {
    try Members(ClusterDirectory(cluster.directory), avoiding: names)
  }

  private func voters(_ cluster: LocalCluster, avoiding name: String) throws -> [String] {
    try members(cluster, avoiding: name).fetchView().nodes.filter { $0.member == "voter" }.map(\.id)
  }

  /// Returns whether all nodes hold the same rows.
  private func areEqual(_ cluster: LocalCluster, avoiding name: String) throws -> Bool {
    let nodes = try members(cluster, avoiding: name).fetchView().nodes
    let states = nodes.map { $0.replicas.first?.stateHash }
    return !states.contains(nil) && Set(states).count == 1
      && Set(nodes.map { $0.replicas.first?.appliedIndex }).count == 1
  }

  @Test func aNodeJoinsUnderWritesAndTheLeaderLeaves() throws {
    let cluster = try started()
    defer { end(cluster) }
    let here = ["--directory", cluster.directory]
    let writer = try RowWriter(cluster)
    let joined = try run(Join.self, here)
    #expect(joined.error == nil && joined.text.hasPrefix("n4  127.0.0.1:"), "\(joined)")
    let directory = try ClusterDirectory(cluster.directory)
    #expect(directory.file.nodeNames == ["n1", "n2", "n3", "n4"] && directory.joiningNodes == [])
    #expect(try voters(cluster, avoiding: "n4") == ["n1", "n2", "n3", "n4"])
    #expect(try run(Join.self, here + ["--name", "n4"]).error?.message == "n4 is already a member")

    // If leadership moves between the two commands, a follower is removed instead, which only weakens the test.
    let leader = String(try run(Leader.self, here).text.prefix { $0 != " " })
    #expect(["n1", "n2", "n3", "n4"].contains(leader))
    let removed = try run(Remove.self, [leader] + here)
    #expect(removed.error == nil && removed.text.hasPrefix("\(leader) was removed"), "\(removed)")
    let left = ["n1", "n2", "n3", "n4"].filter { $0 != leader }
    #expect(try voters(cluster, avoiding: leader) == left)
    #expect(try ClusterDirectory(cluster.directory).file.nodeNames == left)
    #expect(FileManager.default.fileExists(atPath: directory.inside(leader, "config.yaml")))
    // A node that has not learned of the removal yet would resume it, which changes nothing.
    #expect(
      try waitUntil {
        let again = try run(Remove.self, [leader] + here)
        return again.error?.outcome == .usage && again.error?.message == "node `\(leader)` does not exist"
      })

    let written = writer.stop()
    #expect(written.count > 10)
    #expect(try waitUntil { try areEqual(cluster, avoiding: leader) })
    let file = cluster.directory + "/rows.ndjson"
    #expect(try run(Export.self, ["rows", file] + here).error == nil)
    let found = try String(contentsOfFile: file, encoding: .utf8)
    for row in written { #expect(found.contains("{\"id\":\(row)}"), "row \(row) was acknowledged") }
  }

  @Test func aDeadNodeIsReplaced() throws {
    let cluster = try started()
    defer { end(cluster) }
    let here = ["--directory", cluster.directory]
    cluster.stop("n3")
    let replaced = try run(Replace.self, ["n3", "--json"] + here)
    #expect(replaced.error == nil, "\(replaced)")
    #expect(replaced.text.contains("\"node\":\"n4\"") && replaced.text.contains("\"node\":\"n3\""))
    #expect(try voters(cluster, avoiding: "n3") == ["n1", "n2", "n4"])
    #expect(try waitUntil { try run(Status.self, here).error == nil })
    #expect(try run(Replace.self, ["n3"] + here).error?.message == "n3 is not a member")
    // A node ID is never reused.
    let prepared = try run(Join.self, here + ["--prepare", "--json"])
    #expect(prepared.error == nil && prepared.text.contains("\"node\":\"n5\""), "\(prepared)")
    let sound = try run(Verify.self, "--data", try ClusterDirectory(cluster.directory).data(of: "n5"))
    #expect(sound.error == nil && sound.text.contains("does not know the membership yet"), "\(sound)")
  }

  @Test func aClusterShrinksToOneNodeAndGrowsAgain() throws {
    let cluster = try started()
    defer { end(cluster) }
    let here = ["--directory", cluster.directory]
    let file = try cluster.file("t.ndjson", (0..<50).map { "{\"id\":\($0)}\n" }.joined())
    #expect(try run(Import.self, ["t", file, "--create", "--key", "id"] + here).error == nil)
    let unasked = try run(Remove.self, ["n1"] + here).error
    #expect(unasked?.outcome == .usage && unasked?.next?.contains("--yes") == true)
    #expect(try voters(cluster, avoiding: "n1") == ["n1", "n2", "n3"])
    for gone in ["n1", "n2"] {
      let removed = try run(Remove.self, [gone, "--yes"] + here)
      try #require(removed.error == nil, "\(gone): \(removed)")
    }
    for last in [try run(Remove.self, ["n3", "--yes"] + here), try run(Replace.self, ["n3"] + here)] {
      #expect(last.error?.outcome == .usage && last.error?.message.hasPrefix("n3 is the only member") == true)
    }
    #expect(
      try run(Join.self, here + ["--name", "n1"]).error?.message == "n1 was removed, and node names cannot be reused")
    #expect(try run(Join.self, here).error == nil)
    #expect(try run(Remove.self, ["n3", "--yes"] + here).error == nil)
    #expect(try run(Join.self, here).error == nil)
    #expect(try voters(cluster, avoiding: "n3") == ["n4", "n5"])
    #expect(try run(Export.self, ["t", file + ".out"] + here).error == nil)
    #expect(FileManager.default.contentsEqual(atPath: file, andPath: file + ".out"))
  }

  @Test func aNodeIsDeregisteredOnceItsLastReplicaHasMoved() throws {
    let cluster = try started()
    defer { end(cluster) }
    let file = try cluster.file("t.ndjson", "{\"id\":1}\n")
    #expect(try run(Import.self, "t", file, "--create", "--key", "id", "--directory", cluster.directory).error == nil)
    let members = try members(cluster, avoiding: "n1")
    let error = #expect(throws: CommandError.self) { try members.deregister("n1", within: 0.5) }
    #expect(error?.next?.contains("n1 is still a member") == true)
    #expect(try members.begin(MembershipRequest(remove: "n1")) != nil)
    try members.deregister("n1")
    #expect(try members.recordedNodes() == [RecordedNode(node: 1, state: "removed")])
  }

  @Test func aChangeIsShownAwaitedCancelledAndRestarted() throws {
    let cluster = try started()
    defer { end(cluster) }
    let here = ["--directory", cluster.directory]
    #expect(try run(MembersCommand.self, here).text.contains("No membership change is in progress."))
    let none = try run(MembersCommand.self, here + ["--cancel"])
    #expect(none.error?.outcome == .usage && none.error?.message == "no membership change is in progress", "\(none)")
    // The prepared node is not running, so it cannot catch up.
    #expect(try run(Join.self, here + ["--prepare"]).text.contains("Continue with: fscluster join --name n4"))
    let request = MembershipRequest(add: "n4")
    let members = try members(cluster)
    let index = try #require(try members.begin(request))
    #expect(try members.begin(request) != nil, "the change is in progress")
    let late = #expect(throws: CommandError.self) {
      try ChangeWait(members: members, request: request, seconds: 0.5).end(of: index)
    }
    #expect(
      late?.next?.contains("in the background") == true && late?.message.hasSuffix("n4 is not responding") == true)

    let shown = try run(MembersCommand.self, here).text
    #expect(shown.contains("joining") && shown.contains("new voters: n1, n2, n3, n4"), "\(shown)")
    #expect(try run(Status.self, here).text.contains("A membership change is in progress"))
    #expect(try run(MembersCommand.self, here + ["--json"]).text.contains("\"state\":\"learning\""))
    #expect(try run(Remove.self, ["n4"] + here).error?.message == "n4 is still joining")
    let busy = try run(Remove.self, ["n2", "--yes"] + here)
    #expect(busy.error?.message.hasPrefix("another membership change is in progress") == true, "\(busy)")
    let other = try run(Join.self, here + ["--name", "n5"])
    #expect(other.error?.message.hasPrefix("another membership change is in progress") == true, "\(other)")
    #expect(!FileManager.default.fileExists(atPath: cluster.directory + "/n5"))

    let cancelled = try run(MembersCommand.self, here + ["--cancel"])
    #expect(cancelled.error == nil && cancelled.text.contains("No membership change"), "\(cancelled)")
    #expect(throws: CommandError.self) { try ChangeWait(members: members, request: request, seconds: 5).end(of: index) }
    let joined = try run(Join.self, here)
    #expect(joined.error == nil && joined.text.hasPrefix("n4  "), "\(joined)")
    #expect(try voters(cluster, avoiding: "n4") == ["n1", "n2", "n3", "n4"])
  }

  @Test func aNodeThatLostItsDataJoinsAgain() throws {
    let cluster = try started()
    defer { end(cluster) }
    let here = ["--directory", cluster.directory]
    let file = try cluster.file("t.ndjson", (0..<50).map { "{\"id\":\($0)}\n" }.joined())
    #expect(try run(Import.self, ["t", file, "--create", "--key", "id"] + here).error == nil)
    cluster.stop("n3")
    #expect(try run(Join.self, here + ["--name", "n3"]).error?.outcome == .usage, "n3 still has its data")
    let directory = try ClusterDirectory(cluster.directory)
    let data = directory.data(of: "n3")
    try FileManager.default.moveItem(atPath: data, toPath: data + ".lost")
    let joined = try run(Join.self, here + ["--name", "n3", "--json"])
    #expect(joined.error == nil && joined.text.contains("\"address\":\"127.0.0.1:\(cluster.ports[2])\""), "\(joined)")
    #expect(try voters(cluster, avoiding: "n3") == ["n1", "n2", "n3"])
    #expect(try waitUntil { try areEqual(cluster, avoiding: "n3") })
    #expect(directory.joiningNodes == [])
  }

  @Test func aNodeRestoredFromABackupIsFencedAndRejoins() throws {
    let cluster = try LocalCluster()
    try cluster.start("n1", "n2")
    defer { end(cluster) }
    let here = ["--directory", cluster.directory]
    let directory = try ClusterDirectory(cluster.directory)
    let (data, files) = (directory.data(of: "n3"), FileManager.default)
    try files.copyItem(atPath: data, toPath: data + ".backup")
    #expect(try run(Start.self, ["n3"] + here).error == nil)
    #expect(try run(Stop.self, ["n3"] + here).error == nil)
    try files.removeItem(atPath: data)
    try files.moveItem(atPath: data + ".backup", toPath: data)
    _ = try? NodeStarter(directory: directory).start(["n3"], until: .responding)
    let log = directory.inside("n3", "log")
    #expect(try waitUntil { try String(contentsOfFile: log, encoding: .utf8).contains("has seen a later state of it") })
    #expect(try run(Stop.self, ["n3"] + here).error == nil)
    #expect(try run(Start.self, ["n3"] + here).error != nil, "the rejection is persisted")
    try files.removeItem(atPath: data)
    #expect(try run(Join.self, here + ["--name", "n3"]).error == nil)
    #expect(try voters(cluster, avoiding: "n3") == ["n1", "n2", "n3"])
  }

  /// The node's configuration lists the first three nodes, and the other two have been replaced.
  @Test func aNodeThatLostItsDataFindsNodesThatCameLater() throws {
    let cluster = try started()
    defer { end(cluster) }
    let here = ["--directory", cluster.directory]
    for gone in ["n1", "n2"] { #expect(try run(Replace.self, [gone] + here).error == nil) }
    cluster.stop("n3")
    let directory = try ClusterDirectory(cluster.directory)
    try FileManager.default.removeItem(atPath: directory.data(of: "n3"))
    // Simulate an interrupted command that started the node without updating its configuration.
    let settings = directory.inside("n3", "config.yaml")
    let old = try String(contentsOfFile: settings, encoding: .utf8)
    #expect(try run(Join.self, here + ["--name", "n3", "--prepare"]).error == nil)
    #expect(try String(contentsOfFile: settings, encoding: .utf8).contains("n5"))
    try old.write(toFile: settings, atomically: true, encoding: .utf8)
    _ = try NodeStarter(directory: directory).start(["n3"], until: .responding)
    let joined = try run(Join.self, here + ["--timeout", "60s"])
    #expect(joined.error == nil && joined.text.hasPrefix("n3  "), "\(joined)")
    #expect(try voters(cluster, avoiding: "n3") == ["n3", "n4", "n5"])
    #expect(try waitUntil { try areEqual(cluster, avoiding: "n3") })
  }

  @Test func invalidInputChangesNothing() throws {
    let cluster = try started()
    defer { end(cluster) }
    let here = ["--directory", cluster.directory]
    let before = try FileSystem.list(cluster.directory)
    for arguments in [
      ["--name", "four"], ["--address", "nowhere"], ["--address", "127.0.0.1:\(cluster.ports[1])"], ["--name", "n2"],
      ["--name", "n4", "--address", "127.0.0.1:\(cluster.ports[0])"],
    ] {
      #expect(try run(Join.self, here + arguments).error?.outcome == .usage, "\(arguments)")
    }
    #expect(try run(Remove.self, ["n9"] + here).error?.outcome == .usage)
    #expect(try run(Replace.self, ["n9"] + here).error?.outcome == .usage)
    #expect(try FileSystem.list(cluster.directory) == before)
    #expect(throws: (any Error).self) { try Replace.parse(["n1", "--with", "n1"]) }
    #expect(throws: (any Error).self) { try Join.parse(["--timeout", "soon"]) }
    try FileManager.default.moveItem(
      atPath: cluster.directory + "/ca/nodes.key", toPath: cluster.directory + "/ca/away.key")
    let unsigned = try run(Join.self, here)
    #expect(
      unsigned.error?.message.hasSuffix("cannot read \(cluster.resolvedDirectory)/ca/nodes.key") == true, "\(unsigned)")
    #expect(try members(cluster).recordedNodes() == [])
  }
}

/// Writes rows until it is stopped.
private final class RowWriter: Sendable {
  private let state = Locked((rows: [Int](), isStopping: false, hasEnded: false))

  init(_ cluster: LocalCluster) throws {
    let file = try cluster.file("first.ndjson", "{\"id\":0}\n")
    #expect(
      try run(Import.self, "rows", file, "--create", "--key", "id", "--directory", cluster.directory).error == nil)
    let directory = try ClusterDirectory(cluster.directory)
    let configuration = try directory.clientConfiguration(identity: directory.adminIdentity())
    let thread = Thread { [state] in
      guard let client = try? Client(configuration) else { return }
      var row = 1
      while !state.withLock({ $0.isStopping }) {
        let request = ClientRequest(.put, "/v1/tables/rows/rows/\(row)", body: Array("{}".utf8), isSafeToRetry: true)
        let isWritten = (try? client.send(request).isSuccess) == true
        if isWritten { state.withLock { $0.rows.append(row) } }
        row += 1
      }
      state.withLock { $0.hasEnded = true }
    }
    thread.start()
  }

  /// Stops writing, and returns the acknowledged rows.
  func stop() -> [Int] {
    state.withLock { $0.isStopping = true }
    #expect(waitUntil(seconds: 60) { state.withLock { $0.hasEnded } })
    return state.withLock { $0.rows }
  }
}

@Suite struct MembershipRequestTests {
  private func node(_ id: String, _ member: String?, applied: UInt64 = 9, state: String = "up") -> NodeList.Node {
    let replica = NodeList.Replica(
      shard: 1, role: "follower", term: 1, leader: nil, commitIndex: applied, appliedIndex: applied)
    return NodeList.Node(
      id: id, address: "https://h:\(id.dropFirst())", state: state, member: member,
      replicas: state == "up" ? [replica] : [])
  }

  @Test func aChangeIsMatchedByItsTargetVoters() {
    var view = MembershipView(nodes: [node("n1", "voter"), node("n3", "leaving"), node("n4", "joining", applied: 0)])
    let replace = MembershipRequest(add: "n4", remove: "n3")
    #expect(!replace.isInProgress(view) && !replace.isReached(view))
    view.change = .init(state: "learning", voters: ["n1", "n4"])
    #expect(replace.isInProgress(view) && MembershipRequest(remove: "n3").isInProgress(view))
    #expect(!MembershipRequest(add: "n5").isInProgress(view) && !MembershipRequest(remove: "n1").isInProgress(view))
    view = MembershipView(nodes: [node("n1", "voter"), node("n4", "voter")])
    #expect(replace.isReached(view) && replace.wasReached(view))
  }

  /// The node is still listed as a voter under its old incarnation.
  @Test func aNodeThatLostItsDataIsNotYetAMember() {
    var view = MembershipView(nodes: [node("n1", "voter"), node("n2", "leaving"), node("n3", "voter", applied: 0)])
    let again = MembershipRequest(add: "n3")
    #expect(!again.wasReached(view))
    view.change = .init(state: "learning", voters: ["n1", "n3"])
    #expect(!again.isInProgress(view) && again.mayBeInProgress(view), "the change belongs to another request")
  }

  @Test func aViewReportsItsStaleness() {
    #expect(
      MembershipView(nodes: [], index: 7).includesEntry(as: 7)
        && !MembershipView(nodes: [], index: 6).includesEntry(as: 7))
    #expect(
      MembershipView(nodes: [node("n1", "voter", applied: 9), node("n2", nil, applied: 4)]).entriesBehind("n2") == 5)
  }

  @Test func newNodesGetUnusedIDs() throws {
    let path = NSTemporaryDirectory() + "fscluster-test-" + UUID().uuidString
    defer { try? FileManager.default.removeItem(atPath: path) }
    let ports = try freePorts(3)
    let addresses = ports.map { "127.0.0.1:\($0)" }
    try ClusterMaker(plan: ClusterPlan(name: "demo", addresses: addresses, insecure: false), path: path).make()
    let nodes = [node("n1", "voter"), node("n2", "voter"), node("n6", "voter")]
    func plan(_ recorded: [UInt32], name: String? = nil) throws -> JoinPlan {
      let planner = JoinPlanner(
        directory: try ClusterDirectory(path), view: MembershipView(nodes: nodes),
        recorded: recorded.map { RecordedNode(node: $0, state: "removed") })
      return try planner.plan(name: name, address: nil)
    }
    #expect(try plan([]).name == "n7")
    #expect(try plan([12, 4]).name == "n13")
    #expect(throws: CommandError.self) { try plan([12], name: "n12") }
    #expect(try plan([]).address.port > ports.max() ?? 0)
    try FileSystem.makeDirectory(path + "/n20")
    #expect(try plan([12]).name == "n21")
    #expect(try plan([]).peers.map(\.name) == ["n1", "n2", "n6", "n21"])
    #expect(throws: CommandError.self) { try plan([], name: "n6") }
    let wiped = try plan([], name: "n20")
    #expect(wiped.state == .wiped)
    let first = try NodeMaker(directory: ClusterDirectory(path), plan: wiped).make()
    let begun = try plan([])
    #expect(begun.name == "n20" && begun.state == .begun)
    #expect(try NodeMaker(directory: ClusterDirectory(path), plan: begun).make() == first)
    for file in ["node.pem", "node.key", "config.yaml", "joining", "data/LOCK", "data/lane-0/pages"] {
      #expect(FileManager.default.fileExists(atPath: path + "/n20/" + file), "\(file)")
    }
    try FileManager.default.removeItem(atPath: path + "/n20/data")
    #expect(try NodeMaker(directory: ClusterDirectory(path), plan: plan([])).make() != first, "other data")
    let old = try ClusterDirectory(path)
    _ = try old.settingNode("n5", at: "127.0.0.1:5")
    #expect(
      try old.settingNode("n3", at: nil).file.nodeNames == ["n1", "n2", "n5"], "another command's edit is preserved")
  }
}
