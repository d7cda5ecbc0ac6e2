import FSAdmin
import FSPrimitives
import FSRing
import FSTransport
import FoundationEssentials
import Glibc

/// Creates the directory of a joining node, or its missing parts. A new node directory or data directory appears
/// atomically: it is built under a temporary name and then renamed.
struct NodeMaker {
  let directory: ClusterDirectory
  let plan: JoinPlan
  /// The settings for a new `config.yaml`. An existing one keeps its own.
  var inherited: [String: String] = [:]

  private var path: String { directory.inside(plan.name) }

  /// Creates the directory, and returns the incarnation of its data.
  func make() throws(CommandError) -> Incarnation {
    if plan.state == .begun { return try Self.incarnation(in: path) }
    let incarnation = DataFormat.freshIncarnation()
    if plan.state == .wiped {
      try fill(path, data: directory.data(of: plan.name), incarnation)
    } else {
      let stagingPath = path + ".making"
      try? FileManager.default.removeItem(atPath: stagingPath)
      try disk { () throws(SystemError) in try FileSystem.makeDirectory(stagingPath) }
      try fill(stagingPath, data: stagingPath + "/data", incarnation)
      try disk { () throws(SystemError) in try FileSystem.rename(stagingPath, to: path) }
    }
    try disk { () throws(SystemError) in
      try FileSystem.synchronizeDirectory(path)
      try FileSystem.synchronizeDirectory(directory.path)
    }
    return incarnation
  }

  /// The entry of a data directory in which its contents are prepared.
  static let dataStagingName = "making"

  /// Returns the incarnation in the `joining` marker of the directory at `path`.
  static func incarnation(in path: String) throws(CommandError) -> Incarnation {
    let mark = path + "/joining"
    let text = try? String(contentsOfFile: mark, encoding: .utf8)
    guard let text, let incarnation = Incarnation(digits: text.trimmed) else {
      throw .failed("\(mark) does not contain a valid incarnation", next: "Move \(path) away and retry.")
    }
    return incarnation
  }

  /// Writes the `joining` marker before the data, because the marker shows that the data is disposable.
  private func fill(_ path: String, data: String, _ incarnation: Incarnation) throws(CommandError) {
    try certify(path)
    if FileSystem.exists(path + "/config.yaml") {
      try updatePeers(path + "/config.yaml")
    } else {
      let settings = NodeConfiguration(
        cluster: directory.file.name, node: plan.name, nodes: plan.peers, insecure: directory.isInsecure,
        listen: plan.listen.description, inherited: inherited)
      try write(path + "/config.yaml", settings.yaml, mode: 0o644)
    }
    try write(path + "/joining", incarnation.digits + "\n", mode: 0o644)
    // `data` may be a mount point, which a rename cannot replace.
    let stagingPath = data + "/" + Self.dataStagingName
    try? FileManager.default.removeItem(atPath: stagingPath)
    if !FileSystem.exists(data) { try disk { () throws(SystemError) in try FileSystem.makeDirectory(data) } }
    try DataFormat.formatJoining(plan.node, incarnation, of: directory.file, to: stagingPath)
    try disk { () throws(SystemError) in
      for name in ["/lane-0", "/LOCK"] { try FileSystem.rename(stagingPath + name, to: data + name) }
      try FileSystem.removeDirectory(stagingPath)
      try FileSystem.synchronizeDirectory(data)
    }
  }

  /// Updates the peers in a node's configuration file, which are the only nodes it knows until it is a member. Returns
  /// whether they changed.
  @discardableResult
  func updatePeers(_ file: String) throws(CommandError) -> Bool {
    let yaml = try? String(contentsOfFile: file, encoding: .utf8)
    guard let yaml, let changed = NodeConfiguration.replacingPeers(yaml, by: plan.peers) else {
      let peers = plan.peers.map { "\($0.name)=\($0.address)" }.joined(separator: ",")
      throw .usage("cannot update the peers in \(file)", next: "Set them by hand: peers: \(peers)")
    }
    guard changed != yaml else { return false }
    try write(file, changed, mode: 0o644)
    return true
  }

  private func certify(_ path: String) throws(CommandError) {
    let (certificate, key) = (path + "/node.pem", path + "/node.key")
    guard !FileSystem.exists(certificate) || !FileSystem.exists(key) else { return }
    for one in [certificate, key] { unlink(one) }
    do throws(TLSError) {
      let authority = try CertificateAuthority(
        certificate: .file(directory.nodeAuthority), key: .file(directory.inside("ca/nodes.key")))
      try authority.issueNode(cluster: directory.file.id, id: plan.node, hosts: [plan.address.host]).write(
        certificateFile: certificate, keyFile: key)
    } catch { throw .failed("cannot create the certificate of \(plan.name): \(error)") }
  }

  private func write(_ path: String, _ text: String, mode: UInt32) throws(CommandError) {
    try disk { () throws(SystemError) in try FileSystem.replace(path, with: Array(text.utf8), mode: mode) }
  }

  private func disk(_ body: () throws(SystemError) -> Void) throws(CommandError) {
    do throws(SystemError) { try body() } catch {
      throw .failed("cannot create the directory of \(plan.name): \(error)", next: "Fix the cause and retry.")
    }
  }
}
