import FSAdmin
import FSRing
import FSTransport
import FSYAML
import FoundationEssentials

/// The certificate, key and CA files that a node's `config.yaml` names.
struct NodeCertificateFiles {
  let certificate: String
  let key: String
  private let authorities: String

  /// Returns nil unless `folder` has a `config.yaml` and the certificate that it names.
  init?(folder: String) {
    guard let yaml = try? String(contentsOfFile: folder + "/config.yaml", encoding: .utf8),
      let paths = try? ["certificate", "key", "ca"].map(YAMLMapping(yaml).string)
    else { return nil }
    func resolve(_ path: String) -> String { path.hasPrefix("/") ? path : folder + "/" + path }
    certificate = resolve(paths[0] ?? "node.pem")
    key = resolve(paths[1] ?? "node.key")
    authorities = resolve(paths[2] ?? "../ca")
    guard FileSystem.exists(certificate) else { return nil }
  }

  func read() throws(CommandError) -> Certificate {
    try changingCertificates { try Certificate(.file(certificate)) }
  }

  /// Replaces the certificate and its key. The node uses the staged key if it finds the new certificate first.
  func write(_ credentials: Credentials) throws {
    guard certificate != key else {
      return try replaceCertificateFile(key, with: credentials.certificate + credentials.key)
    }
    let staged = key + ".next"
    // The staged key of an interrupted renewal may be the current one.
    if try (try? KeyPair(.file(staged)))?.publicKey == read().publicKey { try FileSystem.rename(staged, to: key) }
    try replaceCertificateFile(staged, with: credentials.key, mode: 0o600, like: key)
    try replaceCertificateFile(certificate, with: credentials.certificate)
    try FileSystem.rename(staged, to: key)
  }

  /// Writes a CA file, unless it already has these contents, as it does if the node uses the cluster's `ca` folder.
  func write(authority bytes: [UInt8], _ kind: AuthorityFiles.Kind) throws {
    let path = "\(authorities)/\(kind.rawValue).pem"
    if (try? FileSystem.read(path)) != bytes { try replaceCertificateFile(path, with: bytes) }
  }
}
