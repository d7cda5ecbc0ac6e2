import FSAdmin
import FSRing
import FSTransport
import Glibc

/// The files that the containers of a pod share in memory. They are rewritten whenever the pod starts.
///
///     config.yaml   the node's configuration
///     node.pem      its certificate and private key, in one file so that they are replaced together
///     ca/           the certificates of the CAs, without their keys, and `secret-keys`
///     admin/        a cluster directory for running `fscluster` in the agent's container
///     joined        exists while the node is a voter that has caught up; the agent's readiness probe checks it
struct PodFiles {
  let pod: Pod
  let node: PodNode

  private let path = Pod.runtimePath

  func writeConfiguration(_ cluster: ClusterFile, data: String) throws(CommandError) {
    var text = """
      cluster: "\(cluster.name)"
      node: \(node.name)
      listen: "\(pod.listenAddress)"
      advertise: "\(pod.address)"
      data: \(data)
      ca: ca
      certificate: node.pem
      key: node.pem
      peers:

      """
    for (name, address) in node.peers.sorted(by: { $0.key < $1.key }) { text += "  \(name): \"\(address)\"\n" }
    if let zone = pod.zone { text += "zone: \"\(zone)\"\n" }
    try writePodFile(path + "/config.yaml", Array(text.utf8))
  }

  /// Copies the CA certificates, and then issues a new certificate and key. Returns the earliest expiry in its
  /// chain, in seconds since 1970, as the node's metric reports it.
  func writeCredentials(from secret: PodSecret) throws(CommandError) -> UInt64 {
    let credentials: Credentials
    let chain: [Certificate]
    do throws(TLSError) {
      let authority = try CertificateAuthority(
        certificate: .text(secret.nodeAuthorities), key: .file(secret.directory.inside("ca/nodes.key")))
      credentials = try authority.issueNode(
        cluster: node.cluster, id: node.id, hosts: pod.certificateHosts,
        validity: CertificateAuthority.Validity(
          from: -min(3600, pod.certificateSeconds / 4), until: pod.certificateSeconds))
      chain = try Certificate.all(in: .text(credentials.certificate))
    } catch { throw .failed("cannot create the certificate of \(node.name): \(error)", next: "Check the Secret.") }
    try makePodDirectory(path + "/ca")
    try writePodFile(path + "/ca/nodes.pem", secret.nodeAuthorities)
    try writePodFile(path + "/ca/clients.pem", secret.clientAuthorities)
    if let keys = secret.secretKeys { try writePodFile(path + "/ca/secret-keys", keys) }
    try writePodFile(path + "/node.pem", credentials.certificate + credentials.key)
    return chain.map(\.expires).reduce(.max, min)
  }

  /// The links lead into the Secret, so they are of no use in the main container.
  func writeAdminDirectory(_ cluster: ClusterFile) throws(CommandError) {
    let admin = path + "/admin"
    var file = cluster
    file.nodes = [node.name: pod.address]
    try makePodDirectory(admin)
    try writePodFile(admin + "/cluster.yaml", Array(file.yaml.utf8))
    for name in ["ca", "client"] where symlink("\(Pod.secretPath)/\(name)", "\(admin)/\(name)") != 0 {
      guard errno == EEXIST else { throw .failed("\(SystemError("symlink", "\(admin)/\(name)"))") }
    }
  }

  var isJoined: Bool { FileSystem.exists(path + "/joined") }

  func markJoined() throws(CommandError) { try writePodFile(path + "/joined", []) }

  func clearJoined() { unlink(path + "/joined") }
}
