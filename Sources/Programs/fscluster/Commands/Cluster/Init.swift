import ArgumentParser
import FSAdmin
import FSEncoding
import FSPrimitives
import FSRaft
import FSSealing
import FSTransport
import FoundationEssentials
import Glibc

/// `fscluster init`: creates a local cluster: CAs, certificates, and each node's configuration and data directory.
struct Init: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Create the files of a new cluster.",
    discussion: """
      Without --node, the cluster has three nodes on 127.0.0.1, ports 7101 to 7103. One node is enough for \
      development, three tolerate one node failure, and five tolerate two. The directory must not exist.

      Example: fscluster init --name shop --node 10.0.0.1:7101 --node 10.0.0.2:7101 --node 10.0.0.3:7101
      """)

  @Argument(
    help: ArgumentHelp("Directory of the new cluster (default: FS_DIRECTORY, or ./filestore).", valueName: "dir"),
    completion: .directory)
  var place: String?
  @Option(help: ArgumentHelp("Alternative to the <dir> argument.", valueName: "dir"))
  var directory: String?
  @Option(help: ArgumentHelp("Name of the cluster.", valueName: "name")) var name = "filestore"
  @Option(
    name: .customLong("node"),
    help: ArgumentHelp("HOST:PORT of a node. Repeat for n1, n2, …", valueName: "address"))
  var addresses: [String] = []
  @Option(
    name: .customLong("host"),
    help: ArgumentHelp(
      "An extra name for every node's certificate, such as a load balancer's. Repeat for more.", valueName: "name"))
  var hosts: [String] = []
  @Flag(help: "Disable TLS. Only for tests on loopback addresses.") var insecure = false
  @Flag(help: "Print the result as JSON.") var json = false

  private struct Created: Codable {
    var directory: String
    var name: String
    var id: String
    var nodes: [String: String]
  }

  func validate() throws {
    if place != nil, directory != nil { throw ValidationError("Specify the directory only once.") }
    try HostOptions.check(hosts)
  }

  func run() throws(CommandError) {
    let directory = place ?? directory ?? ClusterEnvironment().directory ?? ClusterDirectory.standard
    let plan = try ClusterPlan(
      name: name, addresses: addresses.isEmpty ? ClusterPlan.defaultAddresses : addresses, insecure: insecure)
    let maker = ClusterMaker(plan: plan, path: URL(fileURLWithPath: directory).path, hosts: hosts)
    try maker.make()
    if let warning = plan.warning { Console.note("fscluster: warning: \(warning)") }
    if json {
      let nodes = plan.file.nodes
      Console.out(Console.json(Created(directory: maker.path, name: name, id: plan.file.id, nodes: nodes)))
    } else {
      let names = plan.file.nodeNames
      let noun = names.count == 1 ? "node" : "nodes"
      Console.out("Created cluster \(name) in \(directory) with \(noun) \(names.joined(separator: ", ")).")
      Console.out(
        plan.isOnOneHost
          ? "Start it with: fscluster start --directory \(directory)"
          : "Copy each node's directory, ca/nodes.pem, ca/clients.pem and ca/secret-keys to its machine, and start filestored there."
      )
    }
  }
}

/// The validated description of a cluster to create.
struct ClusterPlan {
  static let defaultAddresses = ["127.0.0.1:7101", "127.0.0.1:7102", "127.0.0.1:7103"]

  let file: ClusterFile
  let addresses: [NodeAddress]
  let insecure: Bool

  init(name: String, addresses texts: [String], insecure: Bool) throws(CommandError) {
    try ClusterFile.checkName(name)
    guard (1...Configuration.membersMax).contains(texts.count) else {
      throw .usage("a cluster has 1 to \(Configuration.membersMax) nodes, not \(texts.count)")
    }
    var addresses: [NodeAddress] = []
    for text in texts {
      let address = try NodeAddress(text)
      let isDuplicate = addresses.contains { $0.description.lowercased() == address.description.lowercased() }
      guard !isDuplicate else { throw .usage("duplicate node address \(address)") }
      guard !address.isWildcard else {
        throw .usage(
          "nodes and clients cannot connect to \(address)",
          next: "Pass a reachable address, and then set `listen: \(address)` in the node's config.yaml.")
      }
      guard !insecure || address.isLoopback else {
        throw .usage("--insecure requires loopback addresses, not \(address)", next: "Omit --insecure.")
      }
      addresses.append(address)
    }
    self.addresses = addresses
    self.insecure = insecure
    var nodes: [String: String] = [:]
    for (index, address) in addresses.enumerated() { nodes["n\(index + 1)"] = address.description }
    let id = Hex.encode(Entropy.bytes(16))
    file = ClusterFile(name: name, id: id, nodes: nodes)
  }

  var isOnOneHost: Bool { addresses.allSatisfy { $0.sharesHost(with: addresses[0]) } }

  /// Why the number of nodes is a poor choice; nil if it is odd.
  var warning: String? {
    let count = addresses.count
    guard count.isMultiple(of: 2) else { return nil }
    return count == 2
      ? "a cluster of 2 nodes is unavailable while either node is down. Use 3 nodes to tolerate a failure."
      : "a cluster of \(count) nodes tolerates no more failures than one of \(count - 1). Prefer an odd number."
  }
}

/// Creates a cluster's directory atomically: it is built under a temporary name and then renamed.
struct ClusterMaker {
  let plan: ClusterPlan
  let path: String
  /// Extra names for every node's certificate.
  var hosts: [String] = []
  private var stagingPath: String { path + ".making" }

  func make() throws(CommandError) {
    guard access(path, F_OK) != 0 else {
      throw .usage("\(path) already exists", next: "Choose another directory, or remove it if its data is not needed.")
    }
    try? FileManager.default.removeItem(atPath: stagingPath)
    do throws(CommandError) {
      try directory("")
      try makeIdentities()
      for node in plan.file.nodeNames { try makeNode(node) }
      try DataFormat(plan: plan).format { stagingPath + "/\($0)/data" }
      try write("cluster.yaml", plan.file.yaml, mode: 0o644)
    } catch {
      try? FileManager.default.removeItem(atPath: stagingPath)
      throw error
    }
    guard rename(stagingPath, path) == 0 else {
      throw .failed("cannot create \(path): \(String(cString: strerror(errno)))")
    }
    sync()
  }

  /// Creates the two CAs, the certificates that they sign, and the key for stored secrets.
  private func makeIdentities() throws(CommandError) {
    try directory("/ca")
    try directory("/client")
    do throws(TLSError) {
      let nodes = try CertificateAuthority(name: "FileStore \(plan.file.name) nodes")
      let clients = try CertificateAuthority(name: "FileStore \(plan.file.name) clients")
      try nodes.credentials.write(
        certificateFile: stagingPath + "/ca/nodes.pem", keyFile: stagingPath + "/ca/nodes.key")
      try clients.credentials.write(
        certificateFile: stagingPath + "/ca/clients.pem", keyFile: stagingPath + "/ca/clients.key")
      try clients.issueClient(user: "admin", validity: .days(3650)).write(
        certificateFile: stagingPath + "/client/admin.pem", keyFile: stagingPath + "/client/admin.key")
      for (index, address) in plan.addresses.enumerated() {
        let node = NodeID(UInt32(index + 1))
        guard mkdir(stagingPath + "/\(node)", 0o700) == 0 else { throw TLSError("\(node)", "mkdir failed") }
        try nodes.issueNode(cluster: plan.file.id, id: node, hosts: [address.host] + hosts).write(
          certificateFile: stagingPath + "/\(node)/node.pem", keyFile: stagingPath + "/\(node)/node.key")
      }
    } catch { throw .failed("cannot create the certificates: \(error)") }
    try write("ca/secret-keys", Hex.encode(randomBytes(SecretKey.count)) + "\n", mode: 0o600)
  }

  private func makeNode(_ node: String) throws(CommandError) {
    let nodes = plan.file.nodeNames.map { ($0, plan.file.nodes[$0] ?? "") }
    let configuration = NodeConfiguration(
      cluster: plan.file.name, node: node, nodes: nodes, insecure: plan.insecure)
    try write("\(node)/config.yaml", configuration.yaml, mode: 0o644)
  }

  private func directory(_ name: String) throws(CommandError) {
    guard mkdir(stagingPath + name, 0o700) == 0 else {
      throw .usage("cannot create \(stagingPath + name): \(String(cString: strerror(errno)))")
    }
  }

  private func write(_ name: String, _ text: String, mode: Int) throws(CommandError) {
    guard
      FileManager.default.createFile(
        atPath: stagingPath + "/" + name, contents: Data(text.utf8), attributes: [.posixPermissions: mode])
    else { throw .failed("cannot write \(stagingPath)/\(name)") }
  }
}
