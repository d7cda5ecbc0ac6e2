import FSYAML
import Foundation
import Testing

@testable import FSAdmin
@testable import fscluster

@Suite struct ClusterPlanTests {
  private let three = ["127.0.0.1:7101", "127.0.0.1:7102", "[::1]:7103"]

  @Test func threeNodesGetNamesInOrder() throws {
    let plan = try ClusterPlan(name: "demo", addresses: three, insecure: false)
    #expect(plan.file.nodeNames == ["n1", "n2", "n3"])
    #expect(plan.file.nodes["n3"] == "[::1]:7103")
    #expect(plan.file.idBytes.count == 16)
  }

  @Test(arguments: [
    [], ["a:1", "a:1", "b:1"], ["a:1", "b:1", "c"], ["a:1", "b:1", "::1:1"],
  ])
  func invalidAddressListsAreUsageErrors(addresses: [String]) {
    #expect { try ClusterPlan(name: "demo", addresses: addresses, insecure: false) } throws: { error in
      (error as? CommandError)?.outcome == .usage
    }
  }

  @Test(arguments: ["", "Demo", "a b", "a_b", "-a", "ü", String(repeating: "a", count: 64)])
  func invalidClusterNamesAreRejected(name: String) {
    #expect(throws: CommandError.self) { try ClusterPlan(name: name, addresses: three, insecure: false) }
  }

  @Test func plainTextIsForLoopbackOnly() {
    let addresses = ["10.0.0.1:1", "10.0.0.2:1", "10.0.0.3:1"]
    #expect(throws: CommandError.self) { try ClusterPlan(name: "demo", addresses: addresses, insecure: true) }
  }
}

@Suite struct ClusterFilesTests {
  @Test func aClusterFileRoundTrips() throws {
    let file = try ClusterPlan(name: "demo", addresses: ["h:1", "[::1]:2", "127.0.0.1:3"], insecure: false).file
    #expect(try ClusterFile.parse(file.yaml) == file)
  }

  @Test(arguments: ["", "name: x", "name: x\nid: 12\nnodes: {}", "[", "name: x\nid: [1]\nnodes: {n1: a}"])
  func malformedClusterFilesAreRejected(yaml: String) {
    #expect(throws: CommandError.self) { try ClusterFile.parse(yaml) }
  }

  @Test func aGivenSettingReplacesTheLineOfAnInheritedOne() throws {
    let inherited = ["dead-after": "90s", "zone": "a"]
    var yaml = NodeConfiguration(
      cluster: "d", node: "n2", nodes: [("n2", "h:1")], insecure: false, inherited: inherited
    )
    .yaml
    let given = ["zone": "-b", "encryption-key-file": "/my keys/it's #1: here"]
    for (name, value) in given { yaml = NodeConfiguration.setting(name, to: value, in: yaml) }
    let settings = try YAMLMapping(yaml)
    for (name, value) in given { #expect(try settings.string(name) == value) }
    #expect(try settings.string("dead-after") == "90s")
    #expect(NodeConfiguration.setting("zone", to: "-b", in: yaml) == yaml)
  }

  @Test func aNodesSettingsAreYAML() throws {
    let nodes = [(name: "n1", address: "127.0.0.1:7101"), (name: "n2", address: "[::1]:7102")]
    let yaml = NodeConfiguration(cluster: "demo", node: "n2", nodes: nodes, insecure: false).yaml
    let settings = try YAMLMapping(yaml)
    for key in ["cluster", "data", "ca", "certificate", "key", "memory"] { #expect(try settings.string(key) != nil) }
    #expect(try settings.string("node") == "n2")
    #expect(try settings.string("address") == "[::1]:7102")
    #expect(try settings.strings("peers") == ["n1": "127.0.0.1:7101", "n2": "[::1]:7102"])
    #expect(!NodeConfiguration.isInsecure(yaml))
  }

  @Test(arguments: [
    "peers:\n  n1: \"h:1\"\n  n2: h:2\ncores: 1\n", "peers: n1=h:1,n2=h:2\ncores: 1\n",
    "peers: {n1: h:1,\n  n2: h:2}\ncores: 1\n",
    "peers:\n\n  # both\n  n1: h:1\n  n2: h:2\ncores: 1\n",
  ])
  func peersAreReplacedInPlace(peers: String) {
    let nodes = [(name: "n2", address: "h:2"), (name: "n4", address: "[::1]:4")]
    let changed = NodeConfiguration.replacingPeers("# mine\nnode: n2\n\(peers)\n# end\n", by: nodes)
    let expected = "# mine\nnode: n2\npeers:\n  n2: \"h:2\"\n  n4: \"[::1]:4\"\ncores: 1\n\n# end\n"
    #expect(changed == expected)
    #expect(NodeConfiguration.replacingPeers(expected, by: nodes) == expected)
    #expect(NodeConfiguration.replacingPeers("node: n2\n", by: nodes) == nil)
  }

  @Test func insecureIsWrittenToTheSettings() {
    let nodes = [(name: "n1", address: "127.0.0.1:7101")]
    let yaml = NodeConfiguration(cluster: "demo", node: "n1", nodes: nodes, insecure: true).yaml
    #expect(NodeConfiguration.isInsecure(yaml))
  }

  @Test func aNewDirectoryIsCompleteAndItsKeysArePrivate() throws {
    let path = NSTemporaryDirectory() + "fscluster-test-" + UUID().uuidString
    defer { try? FileManager.default.removeItem(atPath: path) }
    let plan = try ClusterPlan(name: "demo", addresses: ["127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3"], insecure: false)
    try ClusterMaker(plan: plan, path: path).make()
    let directory = try ClusterDirectory(path)
    #expect(directory.file == plan.file)
    for secret in [
      "ca/nodes.key", "ca/clients.key", "ca/secret-keys", "client/admin.key", "n1/node.key", "n3/node.key",
    ] {
      let mode = try FileManager.default.attributesOfItem(atPath: directory.inside(secret))[.posixPermissions]
      #expect(mode as? Int == 0o600, "\(secret)")
    }
    for file in ["n1/node.pem", "n2/config.yaml", "n3/data/LOCK", "n3/data/lane-0/pages", "ca/nodes.pem"] {
      #expect(FileManager.default.fileExists(atPath: directory.inside(file)), "\(file)")
    }
    #expect(throws: CommandError.self) { try ClusterMaker(plan: plan, path: path).make() }
  }

  @Test func unknownNodesAreRejected() throws {
    let path = NSTemporaryDirectory() + "fscluster-test-" + UUID().uuidString
    defer { try? FileManager.default.removeItem(atPath: path) }
    let plan = try ClusterPlan(name: "demo", addresses: ["127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3"], insecure: false)
    try ClusterMaker(plan: plan, path: path).make()
    let directory = try ClusterDirectory(path)
    #expect(try directory.nodes(["n3", "n1"]) == ["n1", "n3"])
    #expect(try directory.nodes([]) == ["n1", "n2", "n3"])
    #expect(throws: CommandError.self) { try directory.nodes(["n4"]) }
  }
}
