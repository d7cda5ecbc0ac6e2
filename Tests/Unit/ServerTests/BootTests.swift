import FSPrimitives
import FSRing
import FSServerSQL
import FSTransport
import Foundation
import TestNodes
import Testing

@testable import FSServer

/// Tests the reasons why a node fails to start, and that a failed start changes nothing.
@Suite(.serialized) struct BootTests {
  private let cluster: TestCluster

  init() throws { cluster = try TestCluster(nodes: 1) }

  private func startupError(_ changes: [(Setting, String)] = []) throws -> String {
    defer { cluster.destroy() }
    let before = try contents()
    try cluster.start(1, changes: changes)
    guard case .failure(let error)? = cluster.node(1).waitForEnd() else {
      Issue.record("the node should fail to start")
      return ""
    }
    #expect(try contents() == before, "nothing was changed")
    return error.description
  }

  /// Returns the contents of every file in the node's data directory.
  private func contents() throws -> [String: Data] {
    var found: [String: Data] = [:]
    let data = cluster.path(1, "data")
    for name in try FileManager.default.subpathsOfDirectory(atPath: data) {
      found[name] = FileManager.default.contents(atPath: data + "/" + name)
    }
    return found
  }

  private func writeNode(_ certificate: Credentials) throws {
    for file in ["node.pem", "node.key"] { try FileSystem.remove(cluster.path(1, file)) }
    try certificate.write(certificateFile: cluster.path(1, "node.pem"), keyFile: cluster.path(1, "node.key"))
  }

  @Test func theCertificateOfAnotherNodeIsRejected() throws {
    try writeNode(cluster.nodeAuthority.issueNode(cluster: cluster.id, id: NodeID(2)))
    #expect(try startupError().hasSuffix("node.pem: the certificate is for n2, but this node is n1"))
  }

  @Test func aClientsCertificateIsRejected() throws {
    try writeNode(cluster.nodeAuthority.issueClient(user: "alice"))
    #expect(try startupError().contains("not a node certificate"))
  }

  @Test func anExpiredCertificateIsRejected() throws {
    let past = CertificateAuthority.Validity(from: -7200, until: -3600)
    try writeNode(cluster.nodeAuthority.issueNode(cluster: cluster.id, id: NodeID(1), validity: past))
    #expect(try startupError().contains("expired"))
  }

  @Test func theCertificateOfAnotherClusterIsRejected() throws {
    try writeNode(cluster.nodeAuthority.issueNode(cluster: String(repeating: "a", count: 32), id: NodeID(1)))
    #expect(try startupError().contains("belongs to cluster \(cluster.id)"))
  }

  @Test func aMissingKeyFileIsReported() throws {
    try FileSystem.remove(cluster.path(1, "node.key"))
    #expect(try startupError().contains("node.key"))
  }

  /// The peer may have been removed long ago, or its name may appear later.
  @Test func anUnresolvablePeerDoesNotPreventStartup() throws {
    defer { cluster.destroy() }
    let peers = [(Setting.peers, "n1=127.0.0.1:1,n2=no.such.host.invalid:1")]
    try Boot.check(cluster.configuration(1, peers))
    let listen = [(Setting.listen, "no.such.host.invalid:1")]
    #expect(try Boot.checkError(cluster.configuration(1, listen)).contains("cannot listen on no.such.host.invalid"))
    try cluster.start(1, changes: peers)
    #expect(try cluster.client().waitUntilReady(1))
    #expect(waitUntil { cluster.node(1).lines.contains("cannot resolve a peer's address") })
    #expect(cluster.node(1).lines.contains("no.such.host.invalid"))
  }

  @Test func aDirectoryThatIsMissingEmptyOrForeignIsRejected() throws {
    let other = cluster.path(1, "other")
    for word in ["does not exist", "is empty", "not a FileStore data directory"] {
      #expect(try Boot.checkError(cluster.configuration(1, [(.data, other)])).contains(word))
      if word.contains("does not exist") { try FileSystem.makeDirectory(other) }
      if word.contains("empty") { try FileSystem.replace(other + "/notes.txt", with: [1]) }
    }
    #expect(try FileSystem.list(other) == ["notes.txt"])
    cluster.destroy()
  }

  @Test func theDataOfAnotherNodeIsRejected() throws {
    let three = try TestCluster(nodes: 3)
    defer { three.destroy() }
    let text = try Boot.checkError(three.configuration(1, [(.data, three.path(2, "data"))]))
    #expect(text.contains("belongs to node n2"))
    cluster.destroy()
  }

  @Test func aDirectoryInUseIsRejected() throws {
    try cluster.start()
    #expect(try cluster.client().waitUntilReady(1))
    let second = try RunningNode(cluster.configuration(1), log: cluster.path(1, "second"))
    guard case .failure(let error)? = second.waitForEnd() else {
      Issue.record("the node should fail to start")
      return
    }
    #expect(error.description.hasSuffix("in use by another filestored"))
    cluster.destroy()
  }

  @Test func aPortInUseIsReportedWithItsProcess() throws {
    defer { cluster.destroy() }
    let listener = try Listener(SocketAddress("127.0.0.1:\(cluster.ports[0])"))
    try cluster.start()
    guard case .failure(let error)? = cluster.node(1).waitForEnd() else {
      Issue.record("the node should fail to start")
      return
    }
    #expect(error.description.hasPrefix("127.0.0.1:\(listener.address.port) is in use by "))
    #expect(error.description.contains("process \(getpid())"))
  }

  @Test func aCorruptLogIsRejectedWithItsLocation() throws {
    try cluster.start()
    let client = try cluster.client()
    try #require(client.waitUntilReady(1))
    let table = #"{"name":"t","columns":[{"name":"k","type":"text"}],"primary_key":["k"]}"#
    #expect(try client.send(.post, "/v1/tables", table).status == 201)
    #expect(cluster.node(1).stop() == .success(0))
    let segment = cluster.path(1, "data/lane-0/log/00000001.log")
    let file = try File(segment, .write)
    // Corrupt the third block, which has the first entries. The blocks after it prove that it was durable.
    [UInt8](repeating: 0x55, count: 64).withUnsafeBytes { bytes in
      do throws(SystemError) { try file.write(bytes, at: 8192 + 100) } catch { Issue.record("\(error)") }
    }
    let log = try FileSystem.read(segment, limit: 1 << 30)
    let boots = try FileSystem.read(cluster.path(1, "data/boots"))
    try cluster.restart(1)
    guard case .failure(let error)? = cluster.node(1).waitForEnd() else {
      Issue.record("the node should fail to start")
      return
    }
    #expect(error.description.contains("the log is corrupt: 00000001.log at offset 8192"), "\(error)")
    #expect(try FileSystem.read(cluster.path(1, "data+/lane-0/log/00000001.log"), limit: 1 << 30) == log)
    #expect(try FileSystem.read(cluster.path(1, "data+/boots")) == boots, "a failed start is not recorded")
    cluster.destroy()
  }

  @Test(arguments: [[], [1, 2, 3], Array("FSboots1 of another kind, long enough to be read".utf8)])
  func aCorruptBootHistoryIsRejected(bytes: [UInt8]) throws {
    try FileSystem.replace(cluster.path(1, "data/LOCK"), with: [])
    try FileSystem.replace(cluster.path(1, "data/boots"), with: bytes)
    #expect(try startupError().contains("the boot history is corrupt"))
  }

  @Test func aCheckChangesNothing() throws {
    defer { cluster.destroy() }
    let before = try contents()
    try Boot.check(cluster.configuration(1))
    #expect(try contents() == before)
    let yaml = cluster.path(1, "config.yaml")
    try FileSystem.replace(yaml, with: Array(try cluster.configuration(1).text.utf8))
    #expect(runNode(config: yaml, flags: [], checkOnly: true, sql: SharedSessionState.self) == 0)
    #expect(runNode(config: yaml, flags: [(.data, "/nowhere")], checkOnly: true, sql: SharedSessionState.self) == 1)
    #expect(runNode(config: yaml, flags: [(.cores, "0")], checkOnly: true, sql: SharedSessionState.self) == 2)
    #expect(
      runNode(config: cluster.path(1, "none.yaml"), flags: [], checkOnly: true, sql: SharedSessionState.self) == 2)
    #expect(try contents() == before)
  }
}

extension Boot {
  /// Returns the reason why a node with these settings would fail to start, or an empty string.
  static func checkError(_ configuration: ServerConfiguration) -> String {
    do throws(StartupError) {
      try check(configuration)
      return ""
    } catch { return error.description }
  }
}
