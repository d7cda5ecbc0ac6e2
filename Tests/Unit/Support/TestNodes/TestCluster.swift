import FSEncoding
import FSNode
import FSPrimitives
import FSRaft
import FSRing
import FSServer
import FSStore
import FSTransport
import FileStoreClient
import Foundation

import struct FSTables.VersionRange

/// A cluster of one or three nodes on free ports of 127.0.0.1, in a temporary directory that `destroy` removes.
package final class TestCluster {
  package let directory: String
  package let name: String
  package let id: String
  package let ports: [UInt16]
  package let isInsecure: Bool
  package let nodeAuthority: CertificateAuthority
  package let clientAuthority: CertificateAuthority
  package private(set) var nodes: [RunningNode?]
  private let members: [Member]
  /// The current data directory of each node.
  private var data: [String]

  package init(nodes count: Int, name: String = "test", isInsecure: Bool = false) throws {
    directory = try temporaryDirectory()
    self.name = name
    self.isInsecure = isInsecure
    ports = try freePorts(count)
    nodes = Array(repeating: nil, count: count)
    data = Array(repeating: "data", count: count)
    let bytes = Entropy.bytes(16)
    id = Hex.encode(bytes)
    nodeAuthority = try CertificateAuthority(name: "nodes")
    clientAuthority = try CertificateAuthority(name: "clients")
    try FileSystem.makeDirectory(directory + "/ca")
    try nodeAuthority.credentials.write(
      certificateFile: directory + "/ca/nodes.pem", keyFile: directory + "/ca/nodes.key")
    try clientAuthority.credentials.write(
      certificateFile: directory + "/ca/clients.pem", keyFile: directory + "/ca/clients.key")
    members = (1...UInt32(count)).map { Member(node: NodeID($0), incarnation: Incarnation(Entropy.number() | 1)) }
    for member in members { try format(member, cluster: bytes, initialVoters: members) }
  }

  /// Returns the incarnation of a node's data directory.
  package func incarnation(_ node: Int) -> Incarnation { members[node - 1].incarnation }

  private func format(_ member: Member, cluster: [UInt8], initialVoters: [Member]) throws {
    let path = directory + "/\(member.node)"
    for part in ["", "/data", "/data/lane-0", "/data/lane-0/log"] { try FileSystem.makeDirectory(path + part) }
    let identity = StoreIdentity(
      cluster: cluster, node: member.node, lane: LaneID(0), incarnation: member.incarnation, directory: Entropy.number()
    )
    let pages = formatLane(identity: identity, initialVoters: Configuration(voters: initialVoters))
    try FileSystem.replace(path + "/data/lane-0/pages", with: pages)
    try FileSystem.replace(path + "/data/peers", with: PeerMemory.initialFile(at: VersionRange.release.newest))
    try nodeAuthority.issueNode(cluster: id, id: member.node).write(
      certificateFile: path + "/node.pem", keyFile: path + "/node.key")
  }

  /// Stops all nodes and removes the directory.
  package func destroy() {
    for node in nodes { node?.signal() }
    for node in nodes where node?.end == nil { node?.stop() }
    try? FileManager.default.removeItem(atPath: directory)
  }

  // MARK: - Nodes

  package func path(_ node: Int, _ file: String = "") -> String { directory + "/n\(node)/" + file }

  /// Returns a node's settings. `changes` take precedence, as flags do.
  package func configuration(
    _ node: Int, _ changes: [(Setting, String)] = []
  ) throws(ConfigurationError) -> ServerConfiguration {
    let peers = ports.enumerated().map { "n\($0 + 1)=127.0.0.1:\($1)" }.joined(separator: ",")
    var raw = RawSettings()
    let values: [(Setting, String)] = [
      (.cluster, name), (.node, "n\(node)"), (.address, "127.0.0.1:\(ports[node - 1])"),
      (.data, path(node, data[node - 1])), (.ca, directory + "/ca"), (.certificate, path(node, "node.pem")),
      (.key, path(node, "node.key")), (.peers, peers),
      (.insecure, isInsecure ? "on" : "off"), (.cores, "1"),
      // Tests wait for the space and the shards of dropped tables.
      (.historyRetention, "10s"), (.retiredTables, "0"),
    ]
    for (setting, text) in values + changes { raw.readFlag(setting, text) }
    return try ServerConfiguration(raw)
  }

  /// Starts the named nodes asynchronously, or all nodes if none is named.
  package func start(
    _ named: Int..., changes: [(Setting, String)] = [], limits: EdgeLimits = EdgeLimits(),
    prepare: @escaping @Sendable (Server) -> Void = { _ in }
  ) throws {
    for node in named.isEmpty ? Array(1...ports.count) : named {
      nodes[node - 1] = try RunningNode(
        configuration(node, changes), log: path(node, "log"), limits: limits, prepare: prepare)
    }
  }

  /// Restarts a stopped node on a copy of its data, because the old server is never freed and still holds the lock.
  package func restart(_ node: Int, changes: [(Setting, String)] = []) throws {
    let copy = data[node - 1] + "+"
    try FileManager.default.copyItem(atPath: path(node, data[node - 1]), toPath: path(node, copy))
    data[node - 1] = copy
    try start(node, changes: changes)
  }

  package func node(_ number: Int) -> RunningNode {
    guard let node = nodes[number - 1] else { preconditionFailure("n\(number) was started") }
    return node
  }

  // MARK: - Clients

  package func token(user: String = "admin", seconds: Int = 3600, cluster: String? = nil) throws -> String {
    let expires = UInt64(Int(Date().timeIntervalSince1970) + seconds)
    return try TokenAuthority(key: .text(clientAuthority.credentials.key)).issue(
      TokenClaims(user: user, cluster: cluster ?? id, expires: expires))
  }

  package var endpoints: [Endpoint] {
    ports.map { Endpoint(isSecure: !isInsecure, host: "127.0.0.1", port: $0) }
  }

  package func client(_ identity: ClientIdentity? = nil) throws -> TestClient {
    let identity = try identity ?? .token(token())
    return TestClient(
      try Client(
        ClientConfiguration(endpoints: endpoints, authority: directory + "/ca/nodes.pem", identity: identity)))
  }
}

/// A client that sends each request to one node and never retries.
package final class TestClient {
  package let client: Client

  init(_ client: Client) { self.client = client }

  package func send(
    _ method: ClientRequest.Method, _ path: String, _ body: String = "", headers: [Header] = [], node: Int = 1,
    milliseconds: UInt32 = 30_000
  ) throws(ClientError) -> ClientResponse {
    var request = ClientRequest(method, path, body: Array(body.utf8), isSafeToRetry: false)
    request.headers = headers
    request.endpoint = node - 1
    request.retries = false
    request.timeoutMilliseconds = milliseconds + 1000
    request.attemptMilliseconds = milliseconds
    return try client.send(request)
  }

  /// Waits until the nodes report that they are ready.
  package func waitUntilReady(_ nodes: Int..., seconds: Double = 60) -> Bool {
    nodes.allSatisfy { node in
      waitUntil(seconds: seconds) {
        do throws(ClientError) { return try send(.get, "/readyz", node: node, milliseconds: 1000).status == 200 } catch
        {
          return false
        }
      }
    }
  }

  /// Returns the value of a metric. `name` includes the labels, if there are any.
  package func metric(_ name: String, node: Int = 1) throws(ClientError) -> Double? {
    let lines = try send(.get, "/metrics", node: node).text.split(separator: "\n")
    return lines.first { $0.hasPrefix(name + " ") }.flatMap { Double($0.dropFirst(name.count + 1)) }
  }
}

extension ClientResponse {
  package var text: String { String(decoding: body, as: UTF8.self) }
}

package func temporaryDirectory() throws -> String {
  let path = NSTemporaryDirectory() + "filestore-test-" + UUID().uuidString
  try FileSystem.makeDirectory(path)
  return path
}

/// Returns unused ports on 127.0.0.1. They are below the kernel's ephemeral range, and this process returns each port
/// only once, so nothing takes a port before its node binds it.
package func freePorts(_ count: Int) throws -> [UInt16] { try (0..<count).map { _ in try FreePorts.next() } }

private enum FreePorts {
  private static let handedOut = Locked<Set<UInt16>>([])

  static func next() throws -> UInt16 {
    while true {
      let port = UInt16.random(in: 12_000..<32_000)
      if handedOut.withLock({ $0.insert(port).inserted }), try isFree(port) { return port }
    }
  }

  private static func isFree(_ port: UInt16) throws -> Bool {
    let address = try SocketAddress("127.0.0.1:\(port)")
    do throws(SystemError) { _ = Holder(try Listener(address)) } catch {
      guard error.isAddressInUse else { throw error }
      return false
    }
    return true
  }
}

private final class Holder {
  private let listener: Listener
  init(_ listener: consuming Listener) { self.listener = listener }
}
