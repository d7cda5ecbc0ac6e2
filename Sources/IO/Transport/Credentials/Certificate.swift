import FSCOpenSSL
import FSEncoding
import FSPrimitives
import Glibc

/// The contents of one X.509 certificate. Reading a certificate does not verify it.
package struct Certificate: Equatable, Sendable {
  /// How close a certificate is to its expiry.
  package enum State: String, Sendable { case valid, expiring, expired }

  package let pem: [UInt8]
  /// The common names of the subject and of the issuer. Empty if there is none.
  package let name: String
  package let issuer: String
  package let identity: PeerIdentity
  /// The serial number in lower-case hexadecimal.
  package let serial: String
  /// The validity period, in seconds since 1970.
  package let begins: UInt64
  package let expires: UInt64
  /// The host names and IP addresses among the subject alternative names.
  package let hosts: [String]
  /// In the form of `KeyPair.publicKey`.
  package let publicKey: String
  package let isSelfSigned: Bool

  /// Reads the first certificate of a source.
  package init(_ source: PEMSource) throws(TLSError) { self = try Self.all(in: source)[0] }

  /// Reads the certificates of a source, in order. There is at least one.
  package static func all(in source: PEMSource) throws(TLSError) -> [Certificate] {
    let found = try readCertificates(source)
    defer { for one in found { X509_free(one) } }
    var all: [Certificate] = []
    for one in found { all.append(try Certificate(x509: one)) }
    return all
  }

  /// Returns only the certificates of a source, in PEM. Use it to send a file, which may also contain private keys.
  package static func publicPEM(of source: PEMSource) throws(TLSError) -> [UInt8] {
    try all(in: source).flatMap(\.pem)
  }

  init(x509: OpaquePointer) throws(TLSError) {
    guard let key = X509_get0_pubkey(x509) else { throw TLSError("certificate", takeOpenSSLError().text) }
    pem = try collect("certificate") { PEM_write_bio_X509($0, x509) }
    publicKey = try encodePublicKey(key)
    name = readCommonName(X509_get_subject_name(x509)) ?? ""
    issuer = readCommonName(X509_get_issuer_name(x509)) ?? ""
    identity = readIdentity(x509)
    serial = readSerial(x509)
    begins = readTime(X509_get0_notBefore(x509))
    expires = readTime(X509_get0_notAfter(x509))
    hosts = AlternativeNames(of: x509).hosts
    isSelfSigned = X509_self_signed(x509, 0) == 1
    ERR_clear_error()
  }

  /// Returns the state at `now`, in seconds since 1970. A certificate is expiring during its last 30 days, or during
  /// the last third of its lifetime if that is shorter.
  package func state(at now: UInt64) -> State {
    guard now < expires else { return .expired }
    return expires - now < min(30 * 86400, (expires - min(begins, expires)) / 3) ? .expiring : .valid
  }

  /// Returns a phrase such as `expires in 12 days` or `has expired`. `now` is in seconds since 1970.
  package func describeExpiry(at now: UInt64) -> String {
    guard now < expires else { return "has expired" }
    let units: [(seconds: UInt64, name: String)] = [(86400, "days"), (3600, "hours"), (60, "minutes")]
    guard let unit = units.first(where: { expires - now >= 2 * $0.seconds }) else {
      return "expires in less than 2 minutes"
    }
    return "expires in \((expires - now) / unit.seconds) \(unit.name)"
  }

  /// Verifies a node's certificate chain as its peers will: it must lead to a certificate in `authority`, be valid now,
  /// and allow both server and client authentication.
  package static func verifyNode(_ source: PEMSource, authority: PEMSource) throws(TLSError) {
    let store = try TrustStore(authority)
    let chain = try readCertificates(source)
    let intermediates = OPENSSL_sk_new_null()
    defer {
      OPENSSL_sk_free(intermediates)
      for one in chain { X509_free(one) }
      ERR_clear_error()
    }
    for one in chain.dropFirst() { OPENSSL_sk_push(intermediates, UnsafeRawPointer(one)) }
    let purposes: [StaticString] = ["ssl_server", "ssl_client"]
    for purpose in purposes {
      let code = store.verify(chain[0], chain: intermediates, purpose: purpose).code
      guard code != X509_V_OK else { continue }
      let hint =
        switch code {
        case X509_V_ERR_INVALID_PURPOSE: "a node certificate needs the extended key usages serverAuth and clientAuth"
        case X509_V_ERR_CERT_NOT_YET_VALID: "check this machine's clock"
        case X509_V_ERR_CERT_HAS_EXPIRED: "replace the expired certificate of the chain"
        default: "the CA file must contain the issuer, or the intermediate CAs must follow the certificate"
        }
      let words = String(cString: X509_verify_cert_error_string(Int(code)))
      throw TLSError(source.name, "verification against \(authority.name) failed: \(words); \(hint)")
    }
  }
}

/// The subject alternative names of a certificate or a certificate request.
struct AlternativeNames {
  /// The first URI of the form `filestore://CLUSTER/node/ID`.
  private(set) var node: (cluster: String, id: NodeID)?
  private(set) var hosts: [String] = []

  init(of certificate: OpaquePointer) {
    self.init(taking: X509_get_ext_d2i(certificate, NID_subject_alt_name, nil, nil))
  }

  /// Reads and frees a decoded extension.
  init(taking decoded: UnsafeMutableRawPointer?) {
    guard let decoded else { return }
    let names = OpaquePointer(decoded)
    defer { GENERAL_NAMES_free(names) }
    for i in 0..<OPENSSL_sk_num(names) {
      guard let entry = OPENSSL_sk_value(names, i)?.assumingMemoryBound(to: GENERAL_NAME.self),
        [GEN_URI, GEN_DNS, GEN_IPADD].contains(entry.pointee.type), let value = entry.pointee.d.ia5
      else { continue }
      let bytes = Array(UnsafeBufferPointer(start: ASN1_STRING_get0_data(value), count: Int(ASN1_STRING_length(value))))
      let type = entry.pointee.type
      guard let text = type == GEN_IPADD ? Self.address(bytes) : String(validating: bytes, as: UTF8.self) else {
        continue
      }
      if type != GEN_URI { hosts.append(text) } else if node == nil { node = parseNodeURI(text) }
    }
  }

  private static func address(_ bytes: [UInt8]) -> String? {
    var text = [CChar](repeating: 0, count: 64)
    guard bytes.count == 4 || bytes.count == 16,
      inet_ntop(bytes.count == 4 ? AF_INET : AF_INET6, bytes, &text, 64) != nil
    else { return nil }
    return String(decoding: text.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
  }

  /// Returns a node's names in OpenSSL's configuration syntax: its URI, the loopback names and `hosts`.
  static func text(cluster: String, id: NodeID, hosts: [String]) throws(TLSError) -> String {
    guard isPlainName(cluster) else {
      throw TLSError(cluster, "a cluster name may contain only letters, digits, `.`, `-` and `_`")
    }
    var names = ["URI:filestore://\(cluster)/node/\(id)"]
    for host in ["127.0.0.1", "::1", "localhost"] + hosts {
      guard isHostOrWildcard(host) else { throw TLSError(host, "not a valid host name or IP address") }
      let name = (isIPAddress(host) ? "IP:" : "DNS:") + host.lowercased()
      if !names.contains(name) { names.append(name) }
    }
    return names.joined(separator: ",")
  }
}
