import FSAdmin
import FSPrimitives
import FSRing
import FSTransport
import FileStoreClient

/// The nodes of a cluster, and how each one's certificates can be reached from this machine.
///
/// `cluster.yaml` does not list nodes that joined with a token, so every node that responds is asked for the others.
struct CertificateInventory {
  enum Access {
    /// The node responded. `files` is nil unless it runs from this directory.
    case running(NodeCertificateClient, NodeCertificateClient.State, files: NodeCertificateFiles?)
    /// The node is stopped and belongs to this machine, or nodes are not contacted.
    case files(NodeCertificateFiles)
    case unreachable(reason: String)
  }

  struct Node {
    let id: NodeID
    let access: Access
  }

  let directory: ClusterDirectory
  /// Sorted by ID.
  private(set) var nodes: [Node] = []
  /// Whether the list of nodes came from the cluster, and is therefore complete.
  private(set) var isConfirmed = false

  /// Lists the nodes that have files in the directory, without contacting them.
  init(offline directory: ClusterDirectory) {
    self.directory = directory
    for id in directory.file.nodeNames.compactMap({ NodeID(name: $0) }) {
      if let found = files(of: id) { nodes.append(Node(id: id, access: .files(found))) }
    }
  }

  /// Contacts every node.
  init(_ directory: ClusterDirectory, identity: ClientIdentity) throws(CommandError) {
    self.directory = directory
    var queue: [(name: String, endpoint: String)] = []
    for name in directory.file.nodeNames {
      queue.append((name, try directory.endpoint(of: name)))
      guard let changed = directory.changedAddress(of: name) else { continue }
      queue.append((name, "\(directory.isInsecure(name) ? "http" : "https")://\(changed)"))
    }
    var found: [NodeID: Access] = [:]
    var position = 0
    while position < queue.count {
      let (name, text) = queue[position]
      position += 1
      guard let id = NodeID(name: name), let endpoint = Endpoint(text) else { continue }
      if case .running? = found[id] { continue }
      let access = contact(id, at: endpoint, identity)
      guard case .running(let client, _, _) = access else {
        if found[id] == nil { found[id] = access }
        continue
      }
      found[id] = access
      guard let listed = try? client.nodes() else { continue }
      isConfirmed = true
      for node in listed where !queue.contains(where: { $0 == (node.id, node.address) }) {
        queue.append((node.id, node.address))
      }
    }
    nodes = found.map { Node(id: $0.key, access: $0.value) }.sorted { $0.id < $1.id }
  }

  /// Returns the named nodes, or all if none is named. Throws a usage error for an unknown name.
  func nodes(named names: [String]) throws(CommandError) -> [Node] {
    let known = nodes.map(\.id.description)
    if let unknown = names.first(where: { !known.contains($0) }) {
      throw .usage(
        "node `\(unknown)` was not found",
        next: "Known nodes: \(known.isEmpty ? "none" : known.joined(separator: ", ")).")
    }
    return nodes.filter { names.isEmpty || names.contains($0.id.description) }
  }

  private func files(of id: NodeID) -> NodeCertificateFiles? {
    NodeCertificateFiles(folder: directory.inside(id.description))
  }

  private func contact(_ id: NodeID, at endpoint: Endpoint, _ identity: ClientIdentity) -> Access {
    var configuration = ClientConfiguration(
      endpoints: [endpoint], authority: directory.nodeAuthority, identity: identity)
    configuration.expectation = .nodeToRenew(cluster: directory.file.id, id: id)
    // The directory keeps a copy of every node that `init` created, so its files alone do not show where a node runs.
    let port = Self.probe(endpoint)
    do throws(CommandError) {
      let client = try NodeCertificateClient(configuration)
      let state = try client.state()
      let hasRunHere = port != .elsewhere && FileSystem.exists(directory.data(of: id.description) + "/boots")
      let isHere = hasRunHere || directory.process(of: id.description).running() != nil
      return .running(client, state, files: isHere ? files(of: id) : nil)
    } catch {
      if port == .free, let found = files(of: id) { return .files(found) }
      return .unreachable(reason: error.message)
    }
  }

  private enum Port { case free, taken, elsewhere }

  private static func probe(_ endpoint: Endpoint) -> Port {
    guard let address = try? SocketAddress(endpoint.authority) else { return .elsewhere }
    do throws(SystemError) { _ = try Listener(address) } catch { return error.isAddressInUse ? .taken : .elsewhere }
    return .free
  }
}
