import FSAdmin
import FSEncoding
import FSRing
import FSTransport
import FileStoreClient

/// One version of the mounted Secret.
struct PodSecret {
  private static let tokenSeconds: UInt64 = 3600

  let directory: ClusterDirectory
  let nodeAuthorities: [UInt8]
  let clientAuthorities: [UInt8]
  /// Nil if the Secret has no `secret-keys`.
  let secretKeys: [UInt8]?
  /// Identifies the CAs and their keys. Deploy/kubernetes/apply-secret computes the same value.
  let revision: String

  /// The kubelet updates a Secret by replacing the link `..data`. The link is resolved once, so that all files belong
  /// to the same version.
  init() throws(CommandError) {
    let directory = try ClusterDirectory(Pod.secretPath + "/..data")
    func read(_ name: String) throws(CommandError) -> [UInt8] {
      do throws(SystemError) { return try FileSystem.read(directory.inside(name)) } catch {
        throw .failed("cannot read the Secret: \(error)")
      }
    }
    self.directory = directory
    nodeAuthorities = try read("ca/nodes.pem")
    clientAuthorities = try read("ca/clients.pem")
    secretKeys = FileSystem.exists(directory.inside("ca/secret-keys")) ? try read("ca/secret-keys") : nil
    let keys = try read("ca/nodes.key") + read("ca/clients.key")
    let digest = (nodeAuthorities + clientAuthorities + keys).withUnsafeBytes { Entropy.digest($0) }
    revision = Hex.encode(Array(digest.prefix(8)))
  }

  /// Returns whether a node of this cluster is running at `address`, with or without a quorum.
  func isResponding(_ address: String) -> Bool { (try? connect(to: address).cluster.probe("/healthz")) != nil }

  /// Returns an authenticated client for the node at `address`.
  func connect(to address: String) throws(CommandError) -> Members {
    guard let endpoint = Endpoint(address) else { throw .failed("`\(address)` is not a valid node address") }
    let token = try directory.issueToken(user: "admin", seconds: Self.tokenSeconds).0
    return try Members(
      ClientConfiguration(endpoints: [endpoint], authority: directory.nodeAuthority, identity: .token(token)))
  }
}
