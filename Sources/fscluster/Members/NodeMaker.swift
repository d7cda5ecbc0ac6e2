import Foundation
import Primitives
import Ring
import Transport

/// Makes the directory of a node that joins, or what is missing of it. All of it or nothing: a new directory grows under another
/// name and is renamed at the end, and so are data in one that is there.
struct NodeMaker {
  let directory: ClusterDirectory
  let plan: JoinPlan

  private var path: String { directory.inside(plan.name) }

  /// The incarnation of its data.
  func make() throws(CommandError) -> Incarnation {
    if plan.state == .begun { return try Self.incarnation(in: path) }
    let incarnation = DataFormat.freshIncarnation()
    if plan.state == .wiped {
      try fill(path, data: directory.data(of: plan.name), incarnation)
    } else {
      let growing = path + ".making"
      try? FileManager.default.removeItem(atPath: growing)
      try disk { () throws(SystemError) in try FileSystem.makeDirectory(growing) }
      try fill(growing, data: growing + "/data", incarnation)
      try disk { () throws(SystemError) in try FileSystem.rename(growing, to: path) }
    }
    try disk { () throws(SystemError) in
      try FileSystem.synchronizeDirectory(path)
      try FileSystem.synchronizeDirectory(directory.path)
    }
    return incarnation
  }

  /// Of the node that has begun to join in this directory.
  static func incarnation(in path: String) throws(CommandError) -> Incarnation {
    let mark = path + "/joining"
    let text = try? String(contentsOfFile: mark, encoding: .utf8)
    guard let text, let incarnation = Incarnation(digits: text.trimmingCharacters(in: .whitespacesAndNewlines)) else {
      throw .failed("\(mark) holds no incarnation", next: "Move \(path) away and repeat the command.")
    }
    return incarnation
  }

  /// The mark is there before the data are: with it they are known to be nobody's loss.
  private func fill(_ path: String, data: String, _ incarnation: Incarnation) throws(CommandError) {
    try certify(path)
    if FileSystem.exists(path + "/config.yaml") {
      try namePeers(path + "/config.yaml")
    } else {
      let settings = NodeConfiguration(
        cluster: directory.file.name, node: plan.name, nodes: plan.peers, insecure: directory.isInsecure)
      try write(path + "/config.yaml", settings.yaml, mode: 0o644)
    }
    try write(path + "/joining", incarnation.digits + "\n", mode: 0o644)
    let growing = data + ".making"
    try? FileManager.default.removeItem(atPath: growing)
    try DataFormat.formatJoining(plan.node, incarnation, of: directory.file, to: growing)
    // In the place of an empty directory, if there is one.
    try disk { () throws(SystemError) in try FileSystem.rename(growing, to: data) }
  }

  /// Brings the peers that a node's settings name up to date: it knows no others before it is a member. True: they were others.
  @discardableResult
  func namePeers(_ file: String) throws(CommandError) -> Bool {
    let yaml = try? String(contentsOfFile: file, encoding: .utf8)
    guard let yaml, let changed = NodeConfiguration.replacingPeers(yaml, by: plan.peers) else {
      let peers = plan.peers.map { "\($0.name)=\($0.address)" }.joined(separator: ",")
      throw .usage("the peers in \(file) cannot be brought up to date", next: "Write there: peers: \(peers)")
    }
    guard changed != yaml else { return false }
    try write(file, changed, mode: 0o644)
    return true
  }

  private func certify(_ path: String) throws(CommandError) {
    let (certificate, key) = (path + "/node.pem", path + "/node.key")
    guard !FileSystem.exists(certificate) || !FileSystem.exists(key) else { return }
    for one in [certificate, key] { unlink(one) }
    do throws(TLSRefusal) {
      let authority = try CertificateAuthority(
        certificate: .file(directory.nodeAuthority), key: .file(directory.inside("ca/nodes.key")))
      try authority.issueNode(cluster: directory.file.id, id: plan.node, hosts: [plan.address.host]).write(
        certificateFile: certificate, keyFile: key)
    } catch { throw .failed("the certificate of \(plan.name) cannot be made: \(error)") }
  }

  private func write(_ path: String, _ text: String, mode: UInt32) throws(CommandError) {
    try disk { () throws(SystemError) in try FileSystem.replace(path, with: Array(text.utf8), mode: mode) }
  }

  private func disk(_ body: () throws(SystemError) -> Void) throws(CommandError) {
    do throws(SystemError) { try body() } catch {
      throw .failed("the directory of \(plan.name) cannot be made: \(error)", next: "Repeat the command when it can.")
    }
  }
}
