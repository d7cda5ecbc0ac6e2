import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLCatalog
import FSTransport

/// Checks the credentials that the access policy holds: passwords, and the tokens that the cluster has issued.
struct StoredCredentials {
  /// What makes accepted credentials valid.
  enum Proof: Equatable {
    case token
    case password(ScramVerifier)
  }

  let access: AccessControl
  /// When the request began.
  let start: Instant
  let now: Instant
  /// In seconds since 1970.
  let wallSeconds: UInt64
  let address: () -> String

  private static let basicPrefix = 6
  private static let bearerPrefix = 7

  /// Whether an `authorization` header has such credentials.
  static func concerns(_ header: UnsafeRawBufferPointer) -> Bool {
    UnsafeRawBufferPointer(rebasing: header.prefix(basicPrefix)).containsIgnoringCase("basic ")
      || UnsafeRawBufferPointer(rebasing: header.prefix(bearerPrefix)).containsIgnoringCase("bearer ")
        && header.dropFirst(bearerPrefix).starts(with: IssuedToken.prefix.utf8)
  }

  /// Returns the user and the password of HTTP's basic authentication (RFC 7617).
  static func basic(_ header: UnsafeRawBufferPointer) -> (user: String, password: [UInt8])? {
    guard header.count <= 2_048,
      let bytes = Base64.standard.decode(UnsafeRawBufferPointer(rebasing: header.dropFirst(basicPrefix))),
      let colon = bytes.firstIndex(of: UInt8(ascii: ":")), colon <= 63,
      let user = String(validating: bytes[..<colon], as: UTF8.self)
    else { return nil }
    return (user, Array(bytes[(colon + 1)...]))
  }

  /// Returns the claims of a header. `accepted` is the proof if the connection has had this header before. Throws
  /// `awaitsPolicy` if the check has to be repeated later.
  func check(_ header: UnsafeRawBufferPointer, accepted: Proof?) throws(Problem) -> (TokenClaims, Proof) {
    let lease = access.lease
    // The credentials may be newer than the policy.
    var isFinal: Bool { accepted != nil || lease.isInGracePeriod(at: now) || lease.isConfirmed(since: start, at: now) }
    guard header[1] | 0x20 == UInt8(ascii: "a") else {
      guard let token = lease.policy.token(header.dropFirst(Self.bearerPrefix)) else {
        throw isFinal
          ? Problem(.unauthenticated, "The token is unknown or was revoked. Get a new one with `fscluster token`.")
          : .awaitsPolicy
      }
      return (TokenClaims(user: token.user, cluster: "", expires: token.expires, serial: token.serial), .token)
    }
    guard let (user, password) = Self.basic(header) else {
      throw Problem(.unauthenticated, "Basic authentication needs `USER:PASSWORD` in base64.")
    }
    let claims = TokenClaims(user: user, cluster: "", expires: .max, serial: "")
    let proof = Proof.password(access.passwords.verifier(of: user, now: wallSeconds))
    guard proof != accepted else { return (claims, proof) }
    guard accepted == nil else { throw Problem(.unauthenticated, "The password has been changed or has expired.") }
    guard isFinal else { throw .awaitsPolicy }
    switch access.passwords.check(password, LoginAttempt(user: user, address: address(), start: start)) {
    case .accepted: return (claims, proof)
    case .rejected: throw Problem(.unauthenticated, "The user or the password is wrong.")
    case .throttled: throw .throttledLogin
    case .pending: throw .awaitsPolicy
    }
  }
}

extension Problem {
  /// The request waits instead, unless too many do.
  static let awaitsPolicy = Problem(.notReady, "The credentials have not been checked yet.")
  package static let throttledLogin = Problem(
    .unauthenticated,
    "Too many logins from this address have failed, so the password was not checked. Try again, or use a token.")
}
