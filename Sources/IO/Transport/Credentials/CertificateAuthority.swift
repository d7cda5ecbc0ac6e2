import FSCOpenSSL
import FSEncoding
import FSPrimitives
import Glibc

/// A certificate and its private key, both in PEM.
package struct Credentials: Sendable, Equatable {
  package let certificate: [UInt8]
  package let key: [UInt8]

  package init(certificate: [UInt8], key: [UInt8]) {
    self.certificate = certificate
    self.key = key
  }

  /// Writes both files, which must not exist. The key is readable only by its owner (0600), the certificate by everyone
  /// (0644).
  package func write(certificateFile: String, keyFile: String) throws(TLSError) {
    try writeNewFile(keyFile, key, mode: 0o600)
    try writeNewFile(certificateFile, certificate, mode: 0o644)
  }
}

/// A key pair whose private key stays local. Only the public key is sent to the CA.
package struct KeyPair: Sendable {
  /// The private key in PEM.
  package let privateKey: [UInt8]
  /// The public key as base64url of its SubjectPublicKeyInfo (DER).
  package let publicKey: String

  /// Generates a P-256 key pair.
  package init() throws(TLSError) { try self.init(taking: generateKey()) }
  package init(_ source: PEMSource) throws(TLSError) { try self.init(taking: readKey(source)) }

  private init(taking key: OpaquePointer) throws(TLSError) {
    defer { EVP_PKEY_free(key) }
    privateKey = try pem(key: key)
    publicKey = try encodePublicKey(key)
  }

  /// Returns whether the text is a P-256 public key.
  package static func isPublicKey(_ text: String) -> Bool {
    guard let key = try? readPublicKey(text) else { return false }
    defer { EVP_PKEY_free(key) }
    return EVP_PKEY_is_a(key, "EC") == 1 && EVP_PKEY_get_bits(key) == 256
  }
}

/// A certificate authority (CA) that issues node and client certificates. A new CA is self-signed and has a P-256 key.
/// A loaded one may be an intermediate CA, and may have an RSA or EdDSA key.
///
/// A cluster has one CA for nodes and one for clients, so that neither kind of certificate can pass as the other. The
/// client CA's key also signs tokens (`TokenAuthority`).
package final class CertificateAuthority {
  /// A certificate's validity period, in seconds from now. By default it starts in the past, to tolerate clock skew.
  package struct Validity: Sendable, Equatable {
    package var from: Int
    package var until: Int
    package init(from: Int = -3600, until: Int) {
      self.from = from
      self.until = until
    }
    package static func days(_ count: Int) -> Validity { Validity(until: count * 86400) }
  }

  private let certificate: OpaquePointer
  private let key: OpaquePointer
  package let credentials: Credentials
  /// The contents of the CA's own certificate.
  package let details: Certificate

  /// Creates a CA, valid for ten years by default.
  package init(name: String, validity: Validity = .days(3650)) throws(TLSError) {
    let key = try generateKey()
    var maker = try CertificateMaker(subject: name, key: key, validity: validity)
    try maker.setIssuer(maker.certificate)
    try maker.add(NID_basic_constraints, "critical,CA:TRUE,pathlen:0")
    try maker.add(NID_key_usage, "critical,keyCertSign,cRLSign,digitalSignature")
    try maker.add(NID_subject_key_identifier, "hash")
    certificate = try maker.sign(by: key)
    self.key = key
    details = try Certificate(x509: certificate)
    credentials = Credentials(certificate: details.pem, key: try pem(key: key))
  }

  /// Loads a CA from its key and a source that contains its certificate, possibly among others. If several certificates
  /// match the key, the one that expires last is used.
  package init(certificate: PEMSource, key: PEMSource) throws(TLSError) {
    let all = try Certificate.all(in: certificate)
    let pair = try KeyPair(key)
    guard let own = all.filter({ $0.publicKey == pair.publicKey }).max(by: { $0.expires < $1.expires }) else {
      throw TLSError(key.name, "the key does not belong to any certificate in \(certificate.name)")
    }
    details = own
    credentials = Credentials(certificate: own.pem, key: pair.privateKey)
    self.certificate = try readCertificates(.text(own.pem))[0]
    self.key = try readKey(.text(pair.privateKey))
  }

  deinit {
    X509_free(certificate)
    EVP_PKEY_free(key)
  }

  /// Returns whether this CA signed the certificate.
  package func hasIssued(_ other: Certificate) -> Bool {
    guard let found = try? readCertificates(.text(other.pem)) else { return false }
    defer {
      for one in found { X509_free(one) }
      ERR_clear_error()
    }
    return X509_verify(found[0], key) == 1
  }

  func sign(_ message: [UInt8]) throws(TLSError) -> [UInt8] { try makeSignature(of: message, with: key) }

  /// Issues a node certificate with the URI `filestore://CLUSTER/node/ID` and the names 127.0.0.1, ::1, localhost and
  /// `hosts` (host names, wildcard names or IP addresses). An intermediate CA appends its own certificate.
  package func issueNode(
    cluster: String, id: NodeID, hosts: [String] = [], validity: Validity = .days(3650)
  ) throws(TLSError) -> Credentials {
    let pair = try KeyPair()
    let certificate = try certifyNode(pair.publicKey, cluster: cluster, id: id, hosts: hosts, validity: validity)
    return Credentials(certificate: certificate, key: pair.privateKey)
  }

  /// Like `issueNode`, but certifies an existing `KeyPair.publicKey` and returns only the certificate, in PEM.
  package func certifyNode(
    _ publicKey: String, cluster: String, id: NodeID, hosts: [String], validity: Validity = .days(3650)
  ) throws(TLSError) -> [UInt8] {
    let names = try AlternativeNames.text(cluster: cluster, id: id, hosts: hosts)
    return try certify(publicKey, of: "\(id).\(cluster)", validity, usage: "serverAuth,clientAuth", names: names)
  }

  /// Issues a client certificate with the user as its common name.
  package func issueClient(user: String, validity: Validity = .days(365)) throws(TLSError) -> Credentials {
    guard !user.isEmpty, user.utf8.count <= 64 else { throw TLSError(user, "a user name must be 1 to 64 bytes long") }
    let pair = try KeyPair()
    let certificate = try certify(pair.publicKey, of: user, validity, usage: "clientAuth", names: nil)
    return Credentials(certificate: certificate, key: pair.privateKey)
  }

  private func certify(
    _ publicKey: String, of subject: String, _ validity: Validity, usage: String, names: String?
  ) throws(TLSError) -> [UInt8] {
    let leafKey = try readPublicKey(publicKey)
    defer { EVP_PKEY_free(leafKey) }
    var maker = try CertificateMaker(subject: subject, key: leafKey, validity: validity)
    try maker.setIssuer(certificate)
    try maker.add(NID_basic_constraints, "critical,CA:FALSE")
    try maker.add(NID_key_usage, "critical,digitalSignature")
    try maker.add(NID_ext_key_usage, usage)
    try maker.add(NID_subject_key_identifier, "hash")
    try maker.add(NID_authority_key_identifier, "keyid")
    if let names { try maker.add(NID_subject_alt_name, names) }
    let leaf = try maker.sign(by: key)
    defer { X509_free(leaf) }
    return try pem(certificate: leaf) + (details.isSelfSigned ? [] : details.pem)
  }
}

/// Builds one certificate.
private struct CertificateMaker {
  let certificate: OpaquePointer
  private var issuer: OpaquePointer

  init(subject: String, key: OpaquePointer, validity: CertificateAuthority.Validity) throws(TLSError) {
    guard let made = X509_new() else { throw TLSError("OpenSSL", "out of memory") }
    certificate = made
    issuer = made
    X509_set_version(made, 2)  // version 3
    X509_gmtime_adj(X509_getm_notBefore(made), validity.from)
    // Pass days and seconds separately, because 32 bits of seconds overflow after 68 years.
    var now = time(nil)
    X509_time_adj_ex(X509_getm_notAfter(made), Int32(validity.until / 86400), validity.until % 86400, &now)
    X509_set_pubkey(made, key)
    try setSerial()
    let name = X509_get_subject_name(made)
    guard
      X509_NAME_add_entry_by_NID(
        name, NID_commonName, MBSTRING_UTF8, Array(subject.utf8), Int32(subject.utf8.count), -1, 0) == 1
    else { throw abandon("the name \(subject)") }
  }

  /// Sets a random, positive 127-bit serial number.
  private func setSerial() throws(TLSError) {
    var bytes = Entropy.bytes(16)
    bytes[0] = bytes[0] & 0x7F | 0x40
    guard let number = BN_bin2bn(bytes, 16, nil) else { throw abandon("serial") }
    defer { BN_free(number) }
    guard BN_to_ASN1_INTEGER(number, X509_get_serialNumber(certificate)) != nil else { throw abandon("serial") }
  }

  mutating func setIssuer(_ issuer: OpaquePointer) throws(TLSError) {
    self.issuer = issuer
    guard X509_set_issuer_name(certificate, X509_get_subject_name(issuer)) == 1 else { throw abandon("issuer") }
  }

  func add(_ extensionID: Int32, _ value: String) throws(TLSError) {
    var context = v3_ext_ctx()
    X509V3_set_ctx(&context, issuer, certificate, nil, nil, 0)
    guard let made = X509V3_EXT_conf_nid(nil, &context, extensionID, value) else { throw abandon(value) }
    defer { X509_EXTENSION_free(made) }
    guard X509_add_ext(certificate, made, -1) == 1 else { throw abandon(value) }
  }

  func sign(by key: OpaquePointer) throws(TLSError) -> OpaquePointer {
    guard X509_sign(certificate, key, signatureDigest(for: key)) > 0 else { throw abandon("signature") }
    return certificate
  }

  /// Frees the unfinished certificate and returns OpenSSL's error.
  private func abandon(_ subject: String) -> TLSError {
    X509_free(certificate)
    return TLSError(subject, takeOpenSSLError().text)
  }
}

private func generateKey() throws(TLSError) -> OpaquePointer {
  guard let key = fs_generate_p256() else { throw TLSError("P-256", takeOpenSSLError().text) }
  return key
}

/// Returns the public half of a key in the form of `KeyPair.publicKey`.
func encodePublicKey(_ key: OpaquePointer) throws(TLSError) -> String {
  String(decoding: Base64.url.encode(try collect("key") { i2d_PUBKEY_bio($0, key) }), as: UTF8.self)
}

/// Decodes a public key. The caller must free it with `EVP_PKEY_free`.
private func readPublicKey(_ text: String) throws(TLSError) -> OpaquePointer {
  let bytes = Array(text.utf8).withUnsafeBytes { Base64.url.decode($0) } ?? []
  let key = withMemory(bytes) { d2i_PUBKEY_bio($0, nil) } ?? nil
  ERR_clear_error()
  guard let key, EVP_PKEY_get_security_bits(key) >= 112 else {
    EVP_PKEY_free(key)
    throw TLSError("the public key", "not a valid key, or weaker than RSA with 2048 bits")
  }
  return key
}

/// Returns whether the text is safe in a comma-separated list of names.
func isPlainName(_ text: String) -> Bool {
  !text.isEmpty && text.utf8.count <= 200
    && text.utf8.allSatisfy {
      $0 >= 48 && $0 <= 57 || $0 | 32 >= 97 && $0 | 32 <= 122 || $0 == 45 || $0 == 46 || $0 == 95
    }
}

/// Returns whether the text is a host name or IP address that a certificate can contain.
package func isHost(_ text: String) -> Bool { isIPAddress(text) || isPlainName(text) }

/// Like `isHost`, but also accepts a wildcard name such as `*.db.example.com`.
package func isHostOrWildcard(_ text: String) -> Bool {
  isHost(text) || text.hasPrefix("*.") && isPlainName(String(text.dropFirst(2)))
}

func isIPAddress(_ text: String) -> Bool {
  guard let address = a2i_IPADDRESS(text) else {
    ERR_clear_error()
    return false
  }
  ASN1_OCTET_STRING_free(address)
  return true
}

private func pem(certificate: OpaquePointer) throws(TLSError) -> [UInt8] {
  try collect("certificate") { PEM_write_bio_X509($0, certificate) }
}

private func pem(key: OpaquePointer) throws(TLSError) -> [UInt8] {
  try collect("key") { PEM_write_bio_PKCS8PrivateKey($0, key, nil, nil, 0, nil, nil) }
}

/// Returns the bytes that `write` puts into a BIO.
func collect(_ what: String, _ write: (OpaquePointer) -> Int32) throws(TLSError) -> [UInt8] {
  guard let bio = BIO_new(BIO_s_mem()) else { throw TLSError(what, "out of memory") }
  defer { BIO_free(bio) }
  guard write(bio) == 1 else { throw TLSError(what, takeOpenSSLError().text) }
  var start: UnsafeMutablePointer<CChar>?
  let count = fs_bio_memory(bio, &start)
  return start.map { Array(UnsafeRawBufferPointer(start: $0, count: count)) } ?? []
}

private func writeNewFile(_ path: String, _ bytes: [UInt8], mode: mode_t) throws(TLSError) {
  guard let file = fopen(path, "wxe") else { throw TLSError(path, String(cString: strerror(errno))) }
  defer { fclose(file) }
  guard fchmod(fileno(file), mode) == 0, fwrite(bytes, 1, bytes.count, file) == bytes.count, fflush(file) == 0,
    fsync(fileno(file)) == 0
  else { throw TLSError(path, String(cString: strerror(errno))) }
}
