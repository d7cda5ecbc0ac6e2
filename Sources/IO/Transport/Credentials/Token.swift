import FSCOpenSSL
import FSEncoding

/// The claims of a bearer token.
package struct TokenClaims: Equatable, Sendable {
  package var user: String
  /// The cluster's id.
  package var cluster: String
  /// The expiry time in seconds since 1970. The token is valid strictly before it.
  package var expires: UInt64
  /// The identifier used to revoke the token.
  package var serial: String
  /// Set only in a join token, which authorizes one node to join and nothing else: the node CA's certificates in PEM,
  /// with which the holder authenticates the cluster.
  package var joinAuthority: String?
  /// The only host from which that node may join.
  package var joinHost: String?
  /// Whether the token authorizes a standby cluster to link, instead of a node to join.
  package var isForLinking = false

  /// Creates claims. A nil `serial` is replaced with 64 random bits in hexadecimal.
  package init(user: String, cluster: String, expires: UInt64, serial: String? = nil) {
    self.user = user
    self.cluster = cluster
    self.expires = expires
    self.serial = serial ?? Hex.encode(Entropy.bytes(8))
  }
}

/// The reason why a token was rejected. The response is always 401; the description is for the log.
package enum TokenFailure: Error, Equatable, Sendable, CustomStringConvertible {
  case malformed(String)
  case badSignature
  case expired
  case otherCluster(String)

  package var description: String {
    switch self {
    case .malformed(let what): "the token is malformed: \(what)"
    case .badSignature: "the token was not signed by this cluster's client CA"
    case .expired: "the token has expired"
    case .otherCluster(let name): "the token is for another cluster (\(name))"
    }
  }
}

/// Issues tokens of the form `fst1.PAYLOAD.SIGNATURE`, and compact ones of the form `fst3.PAYLOAD.SIGNATURE`.
///
/// The payload is the base64url encoding of `{"sub":"USER","aud":"CLUSTER","exp":SECONDS,"jti":"SERIAL"}`. The short
/// claim names of RFC 7519 keep the token small, since it accompanies every request. A join token also has
/// `"join":"PEM"`. The signature is the base64url encoding of a signature over `fst1.PAYLOAD`, made with the client
/// CA's key: ECDSA (DER) or RSA PKCS #1 v1.5 with SHA-256, or EdDSA.
///
/// A compact token has the binary payload of `CompactClaims`. Its signature is over `fst3.PAYLOAD.CLUSTER`, which binds
/// it to a cluster without naming it.
package final class TokenAuthority {
  private let key: OpaquePointer

  package init(key: PEMSource) throws(TLSError) { self.key = try readKey(key) }
  deinit { EVP_PKEY_free(key) }

  package func issue(_ claims: TokenClaims) throws(TLSError) -> String {
    let text = Array("fst1.".utf8) + Base64.url.encode(TokenText.write(claims))
    return try token(text, signing: text)
  }

  /// Issues a compact token if that form can hold the claims, and otherwise one with JSON claims.
  package func issueShortest(_ claims: TokenClaims) throws(TLSError) -> String {
    guard let payload = CompactClaims.write(claims) else { return try issue(claims) }
    let text = Array("fst3.".utf8) + Base64.url.encode(payload)
    return try token(text, signing: CompactClaims.signedMessage(text, cluster: claims.cluster))
  }

  private func token(_ text: [UInt8], signing message: [UInt8]) throws(TLSError) -> String {
    let signature = try makeSignature(of: message, with: key)
    return String(decoding: text + [46] + Base64.url.encode(signature), as: UTF8.self)
  }
}

/// Verifies tokens against the client CA's certificate. Verification takes about 0.1 ms, so cache the claims under the
/// token's `Entropy.digest` and recheck only expiry and revocation.
package final class TokenVerifier {
  package static let tokenBytesMax = 8192
  private let keys: AuthorityKeys
  package let cluster: String

  /// Trusts every certificate in `authority`. There are two during CA rotation.
  package init(authority: PEMSource, cluster: String) throws(TLSError) {
    keys = try AuthorityKeys(authority)
    self.cluster = cluster
  }

  /// Verifies a token and returns its claims. `now` is in seconds since 1970.
  package func verify(_ token: UnsafeRawBufferPointer, now: UInt64) throws(TokenFailure) -> TokenClaims {
    let parts = try TokenParts(token)
    let message = parts.isCompact ? CompactClaims.signedMessage(parts.text, cluster: cluster) : parts.text
    guard message.withBytes({ keys.haveSigned($0, parts.signature) }) else { throw .badSignature }
    let claims = try parts.claims(compactCluster: cluster)
    guard claims.cluster == cluster else { throw .otherCluster(claims.cluster) }
    guard claims.expires > now else { throw .expired }
    return claims
  }

  package func verify(_ token: String, now: UInt64) throws(TokenFailure) -> TokenClaims {
    let bytes = Array(token.utf8)
    let result = bytes.withUnsafeBytes { raw -> Result<TokenClaims, TokenFailure> in
      do throws(TokenFailure) { return .success(try verify(raw, now: now)) } catch { return .failure(error) }
    }
    return try result.get()
  }
}

/// The three parts of a token, decoded.
private struct TokenParts {
  let isCompact: Bool
  /// The token without its signature.
  let text: [UInt8]
  let payload: [UInt8]
  let signature: [UInt8]

  init(_ token: UnsafeRawBufferPointer) throws(TokenFailure) {
    guard token.count <= TokenVerifier.tokenBytesMax else {
      throw .malformed("longer than \(TokenVerifier.tokenBytesMax) bytes")
    }
    let parts = token.split(separator: 46, omittingEmptySubsequences: false)
    isCompact = token.starts(with: "fst3.".utf8)
    guard parts.count == 3, isCompact || token.starts(with: "fst1.".utf8) else {
      throw .malformed("expected fst1.PAYLOAD.SIGNATURE or fst3.PAYLOAD.SIGNATURE")
    }
    guard let payload = Base64.url.decode(UnsafeRawBufferPointer(rebasing: parts[1])),
      let signature = Base64.url.decode(UnsafeRawBufferPointer(rebasing: parts[2]))
    else { throw .malformed("invalid base64url") }
    (self.payload, self.signature) = (payload, signature)
    text = Array(token[..<parts[1].endIndex])
  }

  /// Decodes the payload. `compactCluster` is the cluster of a compact token, which names none.
  func claims(compactCluster: String) throws(TokenFailure) -> TokenClaims {
    isCompact ? try CompactClaims.read(payload, cluster: compactCluster) : try TokenText.read(payload)
  }
}

extension TokenClaims {
  /// Decodes a token's claims without checking its signature. For tools that display a token; never use it for
  /// authentication. The cluster of a compact token is unknown, and left empty.
  package init(unverified token: String) throws(TokenFailure) {
    self = try withText(token) { (token) throws(TokenFailure) in try TokenParts(token).claims(compactCluster: "") }
  }
}

/// The payload of a compact token: the expiry time as a varint, eight bytes of serial, and the user in UTF-8.
enum CompactClaims {
  private static let serialBytes = 8

  /// Returns nil for the claims of a join token or a link token, and for a serial that is not 16 lower-case hexadecimal digits.
  static func write(_ claims: TokenClaims) -> [UInt8]? {
    guard claims.joinAuthority == nil, claims.joinHost == nil, !claims.isForLinking,
      let serial = Hex.decode(claims.serial.utf8), serial.count == serialBytes, Hex.encode(serial) == claims.serial
    else { return nil }
    var writer = ByteWriter()
    writer.writeVarint(claims.expires)
    return writer.bytes + serial + claims.user.utf8
  }

  static func read(_ payload: [UInt8], cluster: String) throws(TokenFailure) -> TokenClaims {
    do throws(DecodeError) {
      return try decode(payload) { (reader) throws(DecodeError) in
        let (expires, serial) = (try reader.readVarint(), Hex.encode(try reader.readBytes(serialBytes)))
        guard let user = String(validating: try reader.readBytes(reader.remaining), as: UTF8.self), !user.isEmpty else {
          throw .invalid("the user is missing or not valid UTF-8")
        }
        return TokenClaims(user: user, cluster: cluster, expires: expires, serial: serial)
      }
    } catch { throw .malformed(error.message) }
  }

  /// `text` is the token without its signature.
  static func signedMessage(_ text: [UInt8], cluster: String) -> [UInt8] { text + ".".utf8 + cluster.utf8 }
}

/// The token's JSON: one object of strings and integers.
enum TokenText {
  static func write(_ claims: TokenClaims) -> [UInt8] {
    var json = JSONObjectWriter()
    json.add("sub", claims.user)
    json.add("aud", claims.cluster)
    json.add("exp", claims.expires)
    json.add("jti", claims.serial)
    if let authority = claims.joinAuthority { json.add("join", authority) }
    if let host = claims.joinHost { json.add("host", host) }
    if claims.isForLinking { json.add("link", "standby") }
    return json.finish()
  }

  static func read(_ bytes: [UInt8]) throws(TokenFailure) -> TokenClaims {
    guard case .object(let members)? = bytes.withUnsafeBytes({ try? JSONValue(parsing: $0).withBoundedMarks }) else {
      throw .malformed("the payload is not a JSON object")
    }
    func field(_ name: String) -> JSONValue? { members.first { $0.name == name }?.value }
    func text(_ name: String) throws(TokenFailure) -> String {
      guard case .string(let value)? = field(name), !value.isEmpty else { throw .malformed("`\(name)` is missing") }
      return value
    }
    guard case .number(let digits)? = field("exp"), let expires = UInt64(String(decoding: digits, as: UTF8.self)) else {
      throw .malformed("`exp` is missing")
    }
    var claims = TokenClaims(
      user: try text("sub"), cluster: try text("aud"), expires: expires, serial: try text("jti"))
    if field("join") != nil { claims.joinAuthority = try text("join") }
    claims.isForLinking = field("link") != nil
    if field("host") != nil { claims.joinHost = try text("host") }
    return claims
  }
}
