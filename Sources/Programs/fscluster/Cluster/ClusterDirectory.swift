import FSAdmin
import FSPrimitives
import FSRing
import FoundationEssentials
import Glibc

/// The directory of a cluster that has nodes on this machine.
///
///     DIR/cluster.yaml                          name, ID and addresses
///     DIR/ca/nodes.pem nodes.key                node CA; clients verify servers with nodes.pem
///     DIR/ca/clients.pem clients.key            client CA; its key also signs tokens
///     DIR/ca/secret-keys                        encrypts the passwords of subscriptions; every node needs it
///     DIR/client/admin.pem admin.key            client certificate of the user admin
///     DIR/n1/config.yaml node.pem node.key      a node's configuration and identity
///     DIR/n1/data/ log pid                      its data directory, log file and pid file
///     DIR/n1/unit                               the name of the systemd unit that runs the node, if one does
///     DIR/n4/joining                            marks a node that is not a voter yet; holds its data's incarnation
struct ClusterDirectory {
  static let standard = "./filestore"

  /// The absolute path with symbolic links resolved, because it is compared with the arguments of running processes.
  let path: String
  let file: ClusterFile

  init(_ path: String) throws(CommandError) {
    let url = URL(fileURLWithPath: path).resolvingSymlinksInPath()
    self.path = url.path
    let description = url.appendingPathComponent("cluster.yaml")
    guard let text = try? String(contentsOf: description, encoding: .utf8) else {
      try Files.checkPermission(toRead: path + "/cluster.yaml")
      throw .usage(
        "no cluster found in \(path)",
        next: "Create one with `fscluster init`, or specify its directory with --directory or FS_DIRECTORY.")
    }
    file = try ClusterFile.parse(text)
  }

  func inside(_ name: String) -> String { path + "/" + name }
  func inside(_ node: String, _ name: String) -> String { path + "/" + node + "/" + name }

  var nodeAuthority: String { inside("ca/nodes.pem") }
  var clientAuthority: String { inside("ca/clients.pem") }
  var clientAuthorityKey: String { inside("ca/clients.key") }
  var adminCertificate: String { inside("client/admin.pem") }
  var adminKey: String { inside("client/admin.key") }

  func joiningMarker(of node: String) -> String { inside(node, "joining") }

  /// The nodes in this directory that are marked as joining. The cluster may already have made them voters.
  var joiningNodes: [String] {
    let names = (try? FileSystem.list(path)) ?? []
    return names.filter { NodeID(name: $0) != nil && FileSystem.exists(joiningMarker(of: $0)) }
      .sorted { ($0.count, $0) < ($1.count, $1) }
  }

  /// Sets the address of `node` in `cluster.yaml`, or removes the node if `address` is nil, and returns the updated
  /// directory. The file is reread under a lock, because other commands may also change it.
  func settingNode(_ node: String, at address: String?) throws(CommandError) -> ClusterDirectory {
    let lock = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    defer { if lock >= 0 { File.unlockAndClose(lock) } }
    guard lock >= 0, flock(lock, LOCK_EX) == 0 else { throw Self.writeError(SystemError("flock", path)) }
    var changed = try ClusterDirectory(path).file
    changed.nodes[node] = address
    do throws(SystemError) {
      try FileSystem.replace(inside("cluster.yaml"), with: Array(changed.yaml.utf8), mode: 0o644)
    } catch { throw Self.writeError(error) }
    return try ClusterDirectory(path)
  }

  private static func writeError(_ error: SystemError) -> CommandError {
    .failed("cannot write cluster.yaml: \(error)", next: "Fix the cause and retry.")
  }

  func process(of node: String) -> NodeProcess {
    NodeProcess(
      configuration: inside(node, "config.yaml"), pidFile: inside(node, "pid"), log: inside(node, "log"))
  }

  /// Returns the systemd unit that runs the node, or nil if there is none. The unit writes its name when it starts.
  func unit(of node: String) -> String? {
    (try? String(contentsOfFile: inside(node, "unit"), encoding: .utf8))?.split(separator: "\n").first.map(String.init)
  }

  /// Throws if systemd runs the node. `verb` is the command of `systemctl` to use instead.
  func checkIsUnmanaged(_ node: String, toDo verb: String) throws(CommandError) {
    guard let unit = unit(of: node) else { return }
    throw .usage(
      "\(node) is managed by systemd",
      next: "Run `systemctl \(verb) \(unit)`. If you have disabled that unit, delete \(inside(node, "unit")).")
  }

  func address(of node: String) throws(CommandError) -> NodeAddress {
    guard let text = file.nodes[node] else { throw unknown(node) }
    return try NodeAddress(text)
  }

  /// Returns the addresses in the node's `config.yaml`, if this directory has that file.
  func configuredAddresses(of node: String) -> (listen: NodeAddress?, advertise: NodeAddress?) {
    guard let text = try? String(contentsOfFile: inside(node, "config.yaml"), encoding: .utf8) else {
      return (nil, nil)
    }
    return NodeConfiguration.addresses(text)
  }

  func listenAddress(of node: String) throws(CommandError) -> NodeAddress {
    if let listen = configuredAddresses(of: node).listen { return listen }
    return try address(of: node)
  }

  /// Returns the address that the node's `config.yaml` advertises, if `cluster.yaml` has another one.
  func changedAddress(of node: String) -> NodeAddress? {
    configuredAddresses(of: node).advertise.flatMap { $0.description == file.nodes[node] ? nil : $0 }
  }

  /// Returns the named nodes in the cluster's order, or all nodes if `named` is empty.
  func nodes(_ named: [String]) throws(CommandError) -> [String] {
    for name in named where file.nodes[name] == nil { throw unknown(name) }
    return file.nodeNames.filter { named.isEmpty || named.contains($0) }
  }

  private func unknown(_ node: String) -> CommandError {
    .usage("node `\(node)` does not exist in \(path)", next: "Known nodes: \(file.nodeNames.joined(separator: ", ")).")
  }

  /// Returns the node's configured data directory, or the one that `init` creates if none is configured.
  func data(of node: String) -> String {
    guard let text = try? String(contentsOfFile: inside(node, "config.yaml"), encoding: .utf8),
      let data = NodePaths(yaml: text).data
    else { return inside(node, "data") }
    return data.hasPrefix("/") ? data : inside(node, data)
  }

  func isInsecure(_ node: String) -> Bool {
    guard let text = try? String(contentsOfFile: inside(node, "config.yaml"), encoding: .utf8) else { return false }
    return NodeConfiguration.isInsecure(text)
  }

  /// Returns a URL such as `https://127.0.0.1:7101`. The scheme is `http` for a node with `insecure: true`.
  func endpoint(of node: String) throws(CommandError) -> String {
    "\(isInsecure(node) ? "http" : "https")://\(try address(of: node))"
  }
}
