import FSEncoding
import FSPrimitives

/// New contents for the certificate files of one node, in PEM. A file whose value is nil stays unchanged.
///
/// An update is signed with the node CA's key. The signature covers the cluster, the node and a nonce that the node
/// replaces at every reload, so it is valid once (Docs/API.md, section 8).
package struct CertificateUpdate: Equatable, Sendable {
  /// The node and the state to which an update applies.
  package struct Recipient: Sendable {
    let cluster: String
    let node: NodeID
    let nonce: String

    package init(cluster: String, node: NodeID, nonce: String) {
      self.cluster = cluster
      self.node = node
      self.nonce = nonce
    }
  }

  package var certificate: [UInt8]?
  package var nodeAuthority: [UInt8]?
  package var clientAuthority: [UInt8]?

  package init(certificate: [UInt8]? = nil, nodeAuthority: [UInt8]? = nil, clientAuthority: [UInt8]? = nil) {
    self.certificate = certificate
    self.nodeAuthority = nodeAuthority
    self.clientAuthority = clientAuthority
  }

  /// Returns the signature in base64url.
  package func signature(for recipient: Recipient, by authority: CertificateAuthority) throws(TLSError) -> String {
    String(decoding: Base64.url.encode(try authority.sign(message(for: recipient))), as: UTF8.self)
  }

  /// Returns whether the key of a certificate in `authority` made the signature.
  package func hasSignature(_ signature: String, for recipient: Recipient, by authority: PEMSource) -> Bool {
    guard let keys = try? AuthorityKeys(authority),
      let decoded = Array(signature.utf8).withUnsafeBytes({ Base64.url.decode($0) })
    else { return false }
    return message(for: recipient).withUnsafeBytes { keys.haveSigned($0, decoded) }
  }

  /// The first line distinguishes the message from tokens and certificates, which the same key may sign.
  private func message(for recipient: Recipient) -> [UInt8] {
    var lines = ["filestore certificate update 1", recipient.cluster, recipient.node.description, recipient.nonce]
    for file in [certificate, nodeAuthority, clientAuthority] {
      lines.append(file.map { bytes in Hex.encode(bytes.withUnsafeBytes { Entropy.digest($0) }) } ?? "-")
    }
    return Array(lines.joined(separator: "\n").utf8)
  }
}
