import FileStoreClient
import Foundation
import Primitives
import Ring
import TestNodes
import Testing

@testable import fscluster

/// Nodes that come and go. Those that join are processes of their own, as on a real machine.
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
    try members(cluster, avoiding: name).look().nodes.filter { $0.member == "voter" }.map(\.id)
  }

  /// All nodes hold the same rows.
  private func areEqual(_ cluster: LocalCluster, avoiding name: String) throws -> Bool {
    let nodes = try members(cluster, avoiding: name).look().nodes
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
    #expect(try run(Join.self, here + ["--name", "n4"]).error?.message == "n4 belongs to the cluster already")

    // Leadership may move between the two commands: then it is a follower that leaves, and the test is a weaker one.
    let leader = String(try run(Leader.self, here).text.prefix { $0 != " " })
    #expect(["n1", "n2", "n3", "n4"].contains(leader))
    let removed = try run(Remove.self, [leader] + here)
    #expect(removed.error == nil && removed.text.hasPrefix("\(leader) is no member any more"), "\(removed)")
    let left = ["n1", "n2", "n3", "n4"].filter { $0 != leader }
    #expect(try voters(cluster, avoiding: leader) == left)
    #expect(try ClusterDirectory(cluster.directory).file.nodeNames == left)
    #expect(FileManager.default.fileExists(atPath: directory.inside(leader, "config.yaml")))
    // A node that has not heard of it yet would go on with the removal, which changes nothing.
    #expect(
      try waitUntil {
        let again = try run(Remove.self, [leader] + here)
        return again.error?.outcome == .usage && again.error?.message == "there is no node `\(leader)`"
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
    #expect(try run(Replace.self, ["n3"] + here).error?.message == "n3 is no member")
    // Its number is never given to another one.
    let prepared = try run(Join.self, here + ["--prepare", "--json"])
    #expect(prepared.error == nil && prepared.text.contains("\"node\":\"n5\""), "\(prepared)")
    let sound = try run(Verify.self, "--data", try ClusterDirectory(cluster.directory).data(of: "n5"))
    #expect(sound.error == nil && sound.text.contains("it is to join, and knows of no members yet"), "\(sound)")
  }

  @Test func threeNodesBecomeOneAndThatGrowsAgain() throws {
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
    #expect(try run(Join.self, here + ["--name", "n1"]).error?.message == "n1 was removed, and no name comes again")
    #expect(try run(Join.self, here).error == nil)
    #expect(try run(Remove.self, ["n3", "--yes"] + here).error == nil)
    #expect(try run(Join.self, here).error == nil)
    #expect(try voters(cluster, avoiding: "n3") == ["n4", "n5"])
    #expect(try run(Export.self, ["t", file + ".out"] + here).error == nil)
    #expect(FileManager.default.contentsEqual(atPath: file, andPath: file + ".out"))
  }

  @Test func aNodeIsForgottenAsSoonAsItsLastReplicaHasLeft() throws {
    let cluster = try started()
    defer { end(cluster) }
    let file = try cluster.file("t.ndjson", "{\"id\":1}\n")
    #expect(try run(Import.self, "t", file, "--create", "--key", "id", "--directory", cluster.directory).error == nil)
    let members = try members(cluster, avoiding: "n1")
    let refusal = #expect(throws: CommandError.self) { try members.forget("n1", within: 0.5) }
    #expect(refusal?.next?.contains("n1 has a replica") == true)
    #expect(try members.begin(MemberOrder(remove: "n1")) != nil)
    try members.forget("n1")
    #expect(try members.recordedNodes() == [RecordedNode(node: 1, state: "removed")])
  }

  @Test func aChangeIsShownWaitedForGivenUpAndBegunAgain() throws {
    let cluster = try started()
    defer { end(cluster) }
    let here = ["--directory", cluster.directory]
    #expect(try run(MembersCommand.self, here).text.contains("No change of members is under way."))
    let none = try run(MembersCommand.self, here + ["--cancel"])
    #expect(none.error?.outcome == .usage && none.error?.message == "no change of members is under way", "\(none)")
    // It does not run, so it cannot catch up.
    #expect(try run(Join.self, here + ["--prepare"]).text.contains("go on with: fscluster join --name n4"))
    let order = MemberOrder(add: "n4")
    let members = try members(cluster)
    let index = try #require(try members.begin(order))
    #expect(try members.begin(order) != nil, "it is under way")
    let late = #expect(throws: CommandError.self) {
      try ChangeWait(members: members, order: order, seconds: 0.5).end(of: index)
    }
    #expect(late?.next?.contains("goes on by itself") == true && late?.message.hasSuffix("n4 does not answer") == true)

    let shown = try run(MembersCommand.self, here).text
    #expect(shown.contains("joining") && shown.contains("n1, n2, n3, n4 are to vote"), "\(shown)")
    #expect(try run(Status.self, here).text.contains("A change of members is under way"))
    #expect(try run(MembersCommand.self, here + ["--json"]).text.contains("\"state\":\"learning\""))
    #expect(try run(Remove.self, ["n4"] + here).error?.message == "n4 is joining just now")
    let busy = try run(Remove.self, ["n2", "--yes"] + here)
    #expect(busy.error?.message.hasPrefix("another change of members is under way") == true, "\(busy)")
    let other = try run(Join.self, here + ["--name", "n5"])
    #expect(other.error?.message.hasPrefix("another change of members is under way") == true, "\(other)")
    #expect(!FileManager.default.fileExists(atPath: cluster.directory + "/n5"))

    let cancelled = try run(MembersCommand.self, here + ["--cancel"])
    #expect(cancelled.error == nil && cancelled.text.contains("No change"), "\(cancelled)")
    #expect(throws: CommandError.self) { try ChangeWait(members: members, order: order, seconds: 5).end(of: index) }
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
    #expect(try run(Join.self, here + ["--name", "n3"]).error?.outcome == .usage, "it has its data")
    let directory = try ClusterDirectory(cluster.directory)
    let data = directory.data(of: "n3")
    try FileManager.default.moveItem(atPath: data, toPath: data + ".lost")
    let joined = try run(Join.self, here + ["--name", "n3", "--json"])
    #expect(joined.error == nil && joined.text.contains("\"address\":\"127.0.0.1:\(cluster.ports[2])\""), "\(joined)")
    #expect(try voters(cluster, avoiding: "n3") == ["n1", "n2", "n3"])
    #expect(try waitUntil { try areEqual(cluster, avoiding: "n3") })
    #expect(directory.joiningNodes == [])
  }

  @Test func aNodeThatWasRestoredFromABackupIsRefusedAndJoinsAgain() throws {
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
    _ = try? NodeStarter(directory: directory).start(["n3"], until: .answering)
    let log = directory.inside("n3", "log")
    #expect(try waitUntil { try String(contentsOfFile: log, encoding: .utf8).contains("knows a later state of it") })
    #expect(try run(Stop.self, ["n3"] + here).error == nil)
    #expect(try run(Start.self, ["n3"] + here).error != nil, "it remembers")
    try files.removeItem(atPath: data)
    #expect(try run(Join.self, here + ["--name", "n3"]).error == nil)
    #expect(try voters(cluster, avoiding: "n3") == ["n1", "n2", "n3"])
  }

  /// Its settings are of the time of the first three nodes, none of which is there any more but itself.
  @Test func aNodeThatLostItsDataFindsNodesThatCameLater() throws {
    let cluster = try started()
    defer { end(cluster) }
    let here = ["--directory", cluster.directory]
    for gone in ["n1", "n2"] { #expect(try run(Replace.self, [gone] + here).error == nil) }
    cluster.stop("n3")
    let directory = try ClusterDirectory(cluster.directory)
    try FileManager.default.removeItem(atPath: directory.data(of: "n3"))
    // Where a command ended that had not brought the settings up to date, and its node was started.
    let settings = directory.inside("n3", "config.yaml")
    let old = try String(contentsOfFile: settings, encoding: .utf8)
    #expect(try run(Join.self, here + ["--name", "n3", "--prepare"]).error == nil)
    #expect(try String(contentsOfFile: settings, encoding: .utf8).contains("n5"))
    try old.write(toFile: settings, atomically: true, encoding: .utf8)
    _ = try NodeStarter(directory: directory).start(["n3"], until: .answering)
    let joined = try run(Join.self, here + ["--timeout", "60s"])
    #expect(joined.error == nil && joined.text.hasPrefix("n3  "), "\(joined)")
    #expect(try voters(cluster, avoiding: "n3") == ["n3", "n4", "n5"])
    #expect(try waitUntil { try areEqual(cluster, avoiding: "n3") })
  }

  @Test func wrongInputChangesNothing() throws {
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
    #expect(unsigned.error?.message.hasSuffix("ca/nodes.key cannot be read") == true, "\(unsigned)")
    #expect(try members(cluster).recordedNodes() == [])
  }
}

/// Puts rows until it is told to stop.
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
        let request = ClientRequest(.put, "/v1/tables/rows/rows/\(row)", body: Array("{}".utf8), mayRepeat: true)
        let isWritten = (try? client.send(request).isSuccess) == true
        if isWritten { state.withLock { $0.rows.append(row) } }
        row += 1
      }
      state.withLock { $0.hasEnded = true }
    }
    thread.start()
  }

  /// The rows that were acknowledged.
  func stop() -> [Int] {
    state.withLock { $0.isStopping = true }
    #expect(waitUntil(seconds: 60) { state.withLock { $0.hasEnded } })
    return state.withLock { $0.rows }
  }
}

@Suite struct MemberOrderTests {
  private func node(_ id: String, _ member: String?, applied: UInt64 = 9, state: String = "up") -> NodeList.Node {
    let replica = NodeList.Replica(
      shard: 1, role: "follower", term: 1, leader: nil, commitIndex: applied, appliedIndex: applied)
    return NodeList.Node(
      id: id, address: "https://h:\(id.dropFirst())", state: state, member: member,
      replicas: state == "up" ? [replica] : [])
  }

  @Test func aChangeIsKnownByWhereItLeads() {
    var sight = MemberSight(nodes: [node("n1", "voter"), node("n3", "leaving"), node("n4", "joining", applied: 0)])
    let replace = MemberOrder(add: "n4", remove: "n3")
    #expect(!replace.isUnderWay(sight) && !replace.isReached(sight))
    sight.change = .init(state: "learning", voters: ["n1", "n4"])
    #expect(replace.isUnderWay(sight) && MemberOrder(remove: "n3").isUnderWay(sight))
    #expect(!MemberOrder(add: "n5").isUnderWay(sight) && !MemberOrder(remove: "n1").isUnderWay(sight))
    sight = MemberSight(nodes: [node("n1", "voter"), node("n4", "voter")])
    #expect(replace.isReached(sight) && replace.wasReached(sight))
  }

  /// It votes by the data that it had.
  @Test func aNodeThatLostItsDataIsNoMemberYet() {
    var sight = MemberSight(nodes: [node("n1", "voter"), node("n2", "leaving"), node("n3", "voter", applied: 0)])
    let again = MemberOrder(add: "n3")
    #expect(!again.wasReached(sight))
    sight.change = .init(state: "learning", voters: ["n1", "n3"])
    #expect(!again.isUnderWay(sight) && again.mayBeUnderWay(sight), "that one is somebody else's")
  }

  @Test func whatANodeSawMayBeOld() {
    #expect(MemberSight(nodes: [], index: 7).isAsNew(as: 7) && !MemberSight(nodes: [], index: 6).isAsNew(as: 7))
    #expect(
      MemberSight(nodes: [node("n1", "voter", applied: 9), node("n2", nil, applied: 4)]).entriesBehind("n2") == 5)
  }

  @Test func newNodesGetNumbersThatNobodyHad() throws {
    let path = NSTemporaryDirectory() + "fscluster-test-" + UUID().uuidString
    defer { try? FileManager.default.removeItem(atPath: path) }
    let ports = try freePorts(3)
    let addresses = ports.map { "127.0.0.1:\($0)" }
    try ClusterMaker(plan: ClusterPlan(name: "demo", addresses: addresses, insecure: false), path: path).make()
    let nodes = [node("n1", "voter"), node("n2", "voter"), node("n6", "voter")]
    func plan(_ recorded: [UInt32], name: String? = nil) throws -> JoinPlan {
      let planner = JoinPlanner(
        directory: try ClusterDirectory(path), sight: MemberSight(nodes: nodes),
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
    _ = try old.describing("n5", at: "127.0.0.1:5")
    #expect(try old.describing("n3", at: nil).file.nodeNames == ["n1", "n2", "n5"], "what another command wrote stays")
  }
}
