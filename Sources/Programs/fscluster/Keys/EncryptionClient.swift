import FSAdmin
import FileStoreClient
import Glibc

/// Calls `/v1/encryption` on one node.
struct EncryptionClient {
  /// The nodes that a command concerns.
  struct Nodes {
    var responding: [(client: EncryptionClient, status: EncryptionStatus)] = []
    var silent: [(node: String, reason: String)] = []
  }

  private static let path = "/v1/encryption"
  /// How long `wait` tolerates a node that does not respond, for example because it is restarting.
  private static let silenceSecondsMax = 120.0
  private static let reportSeconds = 10.0
  private let cluster: Cluster

  init(_ configuration: ClientConfiguration, at endpoint: Endpoint) throws(CommandError) {
    var single = configuration
    single.endpoints = [endpoint]
    cluster = try Cluster(single)
  }

  /// Contacts the named nodes, or all nodes of the cluster if `names` is empty. The configured endpoints are tried
  /// before the addresses in the node directory, which may be unreachable from this machine.
  static func find(_ names: [String], _ configuration: ClientConfiguration) throws(CommandError) -> Nodes {
    var reached: [(client: EncryptionClient, status: EncryptionStatus)] = []
    var reason = ""
    for endpoint in configuration.endpoints {
      let client = try EncryptionClient(configuration, at: endpoint)
      do throws(CommandError) { reached.append((client, try client.status())) } catch { reason = error.message }
    }
    guard let first = reached.first?.client else {
      throw .failed("no node responded: \(reason)", next: "`fscluster keys list` reads the keys of stopped nodes.")
    }
    let isComplete = !names.isEmpty && names.allSatisfy { name in reached.contains { $0.status.node == name } }
    let listed = isComplete ? [] : try first.cluster.decode(NodeList.self, "/v1/nodes").nodes
    var nodes = Nodes()
    for name in names.isEmpty ? listed.map(\.id) : names {
      if let node = reached.first(where: { $0.status.node == name }) {
        nodes.responding.append(node)
        continue
      }
      guard let node = listed.first(where: { $0.id == name }) else {
        throw .usage("the cluster has no node \(name)", next: "`fscluster status` lists the nodes.")
      }
      do throws(CommandError) { nodes.responding.append(try contact(node, configuration)) } catch {
        nodes.silent.append((name, error.message))
      }
    }
    return nodes
  }

  private static func contact(
    _ node: NodeList.Node, _ configuration: ClientConfiguration
  ) throws(CommandError) -> (EncryptionClient, EncryptionStatus) {
    guard let address = Endpoint(node.address) else { throw .failed("`\(node.address)` is not a valid address") }
    // The scheme comes from the configuration, so that no response can make the client send its token in plain text.
    let isSecure = configuration.endpoints.contains(where: \.isSecure)
    let endpoint = Endpoint(isSecure: isSecure, host: address.host, port: address.port)
    let client = try EncryptionClient(configuration, at: endpoint)
    let status = try client.status()
    guard status.node == node.id else { throw .failed("\(status.node) responds at \(endpoint)") }
    return (client, status)
  }

  func status() throws(CommandError) -> EncryptionStatus { try send(ClientRequest(.get, Self.path)) }

  func rotate(_ node: String) throws(CommandError) -> EncryptionStatus {
    do throws(CommandError) { return try send(ClientRequest(.post, Self.path + "/rotate")) } catch {
      throw .failed(
        "could not rotate the keys of \(node): \(error.message)",
        next: "Keep the old master key. `fscluster keys status` shows which nodes have a new data key.")
    }
  }

  /// Returns the node's status once it has nothing left to re-encrypt. Reports the progress on standard error.
  func wait(from start: EncryptionStatus) throws(CommandError) -> EncryptionStatus {
    var latest = start
    var (heardAt, reportedAt) = (Monotonic.now(), Monotonic.now())
    while latest.stage != nil {
      usleep(200_000)
      do throws(CommandError) { (latest, heardAt) = (try status(), Monotonic.now()) } catch {
        guard Monotonic.now() - heardAt > Self.silenceSecondsMax else { continue }
        throw .failed(
          "\(start.node) stopped responding: \(error.message)",
          next: "It resumes re-encryption when it runs again. See `fscluster keys status`.")
      }
      guard Monotonic.now() - reportedAt >= Self.reportSeconds else { continue }
      reportedAt = Monotonic.now()
      Console.note("\(latest.node): \(latest.state)")
    }
    return latest
  }

  /// Makes one attempt, so that a stopped node costs no time and a rotation is not repeated.
  private func send(_ request: ClientRequest) throws(CommandError) -> EncryptionStatus {
    var request = request
    (request.retries, request.timeoutMilliseconds) = (false, 10_000)
    let response = try cluster.response(to: request)
    if let problem = response.problem { throw .failed(problem.detail) }
    return try Cluster.decode(EncryptionStatus.self, response.body, of: Self.path)
  }
}
