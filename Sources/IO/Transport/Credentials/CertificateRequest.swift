import FSCOpenSSL
import FSPrimitives

/// A certificate signing request (PKCS #10) for a node.
package struct CertificateRequest: Equatable, Sendable {
  package let cluster: String
  package let node: NodeID
  package let hosts: [String]
  /// In the form of `KeyPair.publicKey`.
  package let publicKey: String

  /// Reads a request in PEM. Throws if its signature is wrong or it names no node.
  package init(_ source: PEMSource) throws(TLSError) {
    let bytes = try source.read()
    defer { ERR_clear_error() }
    guard let request = withMemory(bytes, { PEM_read_bio_X509_REQ($0, nil, nil, nil) }) ?? nil else {
      throw TLSError(source.name, "no PEM certificate request found")
    }
    defer { X509_REQ_free(request) }
    guard let key = X509_REQ_get0_pubkey(request), X509_REQ_verify(request, key) == 1 else {
      throw TLSError(source.name, "the signature of the request is not valid")
    }
    let extensions = X509_REQ_get_extensions(request)
    defer { fs_free_extensions(extensions) }
    let names = AlternativeNames(taking: X509V3_get_d2i(extensions, NID_subject_alt_name, nil, nil))
    guard let named = names.node else {
      throw TLSError(source.name, "not a request for a node certificate (it has no filestore:// name)")
    }
    cluster = named.cluster
    node = named.id
    hosts = names.hosts
    publicKey = try encodePublicKey(key)
  }

  /// Returns a request in PEM, with the names and key usages that a node certificate needs.
  package static func make(key: PEMSource, cluster: String, id: NodeID, hosts: [String]) throws(TLSError) -> [UInt8] {
    let values = [
      (NID_key_usage, "critical,digitalSignature"), (NID_ext_key_usage, "serverAuth,clientAuth"),
      (NID_subject_alt_name, try AlternativeNames.text(cluster: cluster, id: id, hosts: hosts)),
    ]
    let secret = try readKey(key)
    let request = X509_REQ_new()
    let extensions = OPENSSL_sk_new_null()
    defer {
      fs_free_extensions(extensions)
      X509_REQ_free(request)
      EVP_PKEY_free(secret)
    }
    for (extensionID, value) in values {
      guard let made = X509V3_EXT_conf_nid(nil, nil, extensionID, value) else {
        throw TLSError(value, takeOpenSSLError().text)
      }
      OPENSSL_sk_push(extensions, UnsafeRawPointer(made))
    }
    let subject = Array("\(id).\(cluster)".utf8)
    guard let request,
      X509_NAME_add_entry_by_NID(
        X509_REQ_get_subject_name(request), NID_commonName, MBSTRING_UTF8, subject, Int32(subject.count), -1, 0) == 1,
      X509_REQ_set_pubkey(request, secret) == 1, X509_REQ_add_extensions(request, extensions) == 1,
      X509_REQ_sign(request, secret, signatureDigest(for: secret)) > 0
    else { throw TLSError("certificate request", takeOpenSSLError().text) }
    return try collect("certificate request") { PEM_write_bio_X509_REQ($0, request) }
  }
}
