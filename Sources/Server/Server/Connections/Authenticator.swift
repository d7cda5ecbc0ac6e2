import FSAPI
import FSNode
import FSSQLCatalog
import FSTransport
import Glibc

/// Authenticates every request by its token, password or client certificate.
///
/// A signature check costs 0.1 ms, so verified tokens are cached: each connection holds its last token (compared byte
/// for byte), and the process holds a bounded number by digest. Expiry and revocation are checked on every request.
/// Rejected tokens are cached separately, so that repeating one costs no signature check and a flood cannot evict valid
/// ones.
package final class Authenticator {
  private var verifier: TokenVerifier
  /// The verifier for the tokens of a linked cluster. Set it before `install`.
  var linked: TokenVerifier?
  private let node: Node
  private var verified: [[UInt8]: TokenClaims] = [:]
  private var rejected: [[UInt8]: TokenFailure] = [:]
  private static let verifiedMax = 4096
  package private(set) var tokensVerified: UInt64 = 0

  package init(_ verifier: TokenVerifier, node: Node) {
    self.verifier = verifier
    self.node = node
  }

  /// Replaces the verifier and empties both caches. The caller must also reset every `CachedToken`.
  func install(_ verifier: TokenVerifier) {
    self.verifier = verifier
    verified.removeAll()
    rejected.removeAll()
  }

  /// A connection's last valid token and its claims.
  package struct CachedToken {
    fileprivate var token: [UInt8] = []
    fileprivate var claims: TokenClaims?
    /// Set if the policy holds the credentials, with the policy's generation and the second of their last check.
    fileprivate var proof: StoredCredentials.Proof?
    fileprivate var checked: (generation: UInt64, second: UInt64) = (0, 0)
    fileprivate var isStored = false
    fileprivate var isAdministratorToken = false
    /// See `Caller.isAdministrator`. It describes the last request that was authenticated.
    package fileprivate(set) var isAdministrator = false
    /// The token's role, if it can log in, and the generation of its policy.
    var principal: Principal?
    var principalGeneration: UInt64 = 0
    /// Set when a signature check was spent on an invalid token. The caller charges the connection and clears it.
    var hasFailedCheck = false
    init() {}

    /// These describe the last request that was authenticated.
    package func hasPassword(_ view: RequestView) -> Bool {
      view.header(.authorization) != nil && isStored && proof != .token
    }
    package func credential(_ view: RequestView) -> LoginCredential {
      view.header(.authorization) == nil ? .certificate : hasPassword(view) ? .password : .token
    }
    func method(_ view: RequestView) -> String {
      let credential = credential(view)
      return credential == .token ? "token \(claims?.serial ?? "")" : credential.rawValue
    }

    fileprivate mutating func set(
      _ header: UnsafeRawBufferPointer, _ claims: TokenClaims, _ proof: StoredCredentials.Proof?
    ) {
      (token, self.claims, self.proof, isStored, principal) = (Array(header), claims, proof, proof != nil, nil)
      isAdministratorToken = proof == nil && claims.user == Role.administratorName
      isAdministrator = isAdministratorToken
    }
  }

  /// Returns the error for a request, or nil if it may proceed. `now` is in seconds since 1970. The error is
  /// `awaitsPolicy` if stored credentials cannot be checked yet.
  @inline(__always) func rejection(
    _ header: UnsafeRawBufferPointer?, _ identity: PeerIdentity, _ cachedToken: inout CachedToken, now: UInt64,
    policyGeneration: UInt64, stored: () -> StoredCredentials
  ) -> Problem? {
    guard let header else {
      if case .client(let name, _, _) = identity { cachedToken.isAdministrator = name == Role.administratorName }
      return rejection(of: identity, now: now)
    }
    let isCached = isSame(header, cachedToken.token)
    if isCached, !cachedToken.isStored || cachedToken.checked == (policyGeneration, now),
      let claims = cachedToken.claims
    {
      cachedToken.isAdministrator = cachedToken.isAdministratorToken
      return rejection(of: claims, now: now)
    }
    return rejection(ofNew: header, isCached: isCached, &cachedToken, stored())
  }

  @inline(never) private func rejection(
    ofNew header: UnsafeRawBufferPointer, isCached: Bool, _ cachedToken: inout CachedToken, _ stored: StoredCredentials
  ) -> Problem? {
    let now = stored.wallSeconds
    if StoredCredentials.concerns(header) {
      do throws(Problem) {
        let (claims, proof) = try stored.check(header, accepted: isCached ? cachedToken.proof : nil)
        cachedToken.set(header, claims, proof)
        cachedToken.checked = (stored.access.lease.generation, now)
        return rejection(of: claims, now: now)
      } catch {
        // The next request is checked in full, because the same password may have been set again.
        if isCached { cachedToken = CachedToken() }
        return error
      }
    }
    guard let token = bearer(header) else {
      return unauthenticated(
        "The `authorization` header must be `Bearer TOKEN`, or `Basic` with a user and a password.")
    }
    do throws(TokenFailure) {
      let claims = try claims(of: token, &cachedToken)
      cachedToken.set(header, claims, nil)
      return rejection(of: claims, now: now)
    } catch {
      return unauthenticated("Invalid token: \(error). Get a new one with `fscluster token`.")
    }
  }

  /// Returns the user of an authenticated request.
  func user(_ header: UnsafeRawBufferPointer?, _ identity: PeerIdentity, _ cachedToken: CachedToken) -> String {
    if header != nil, let claims = cachedToken.claims { return claims.user }
    if case .client(let name, _, _) = identity { return name }
    return "unknown"
  }

  /// Returns the claims of the request's token if it is a valid join token or link token.
  func restrictedToken(_ problem: Problem, _ cachedToken: CachedToken) -> TokenClaims? {
    problem == .onlyForJoining || problem == .onlyForLinking ? cachedToken.claims : nil
  }

  func isLinkedNode(_ identity: PeerIdentity, now: UInt64) -> Bool {
    guard case .node(let cluster, _, let serial, let expires) = identity, cluster == linked?.cluster else {
      return false
    }
    return expires > now && !node.isRevoked(.certificate, serial: serial)
  }

  private func isSame(_ a: UnsafeRawBufferPointer, _ b: [UInt8]) -> Bool {
    guard a.count == b.count, let start = a.baseAddress else { return false }
    return b.withUnsafeBytes { $0.baseAddress.map { memcmp($0, start, a.count) == 0 } ?? false }
  }

  private func bearer(_ header: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer? {
    guard header.count > 7, UnsafeRawBufferPointer(rebasing: header[..<7]).containsIgnoringCase("bearer ") else {
      return nil
    }
    return UnsafeRawBufferPointer(rebasing: header[7...])
  }

  private func claims(of token: UnsafeRawBufferPointer, _ cachedToken: inout CachedToken) throws(TokenFailure)
    -> TokenClaims
  {
    let digest = Entropy.digest(token)
    if let known = verified[digest] { return known }
    if let failure = rejected[digest] { throw failure }
    tokensVerified += 1
    do throws(TokenFailure) {
      // Expiry is checked for each request, so that neither cache depends on the clock.
      let claims = try verify(token)
      if verified.count >= Self.verifiedMax { verified.removeAll(keepingCapacity: true) }
      verified[digest] = claims
      return claims
    } catch {
      cachedToken.hasFailedCheck = true
      if rejected.count >= Self.verifiedMax { rejected.removeAll(keepingCapacity: true) }
      rejected[digest] = error
      throw error
    }
  }

  /// The linked cluster's join tokens and link tokens are valid only there.
  private func verify(_ token: UnsafeRawBufferPointer) throws(TokenFailure) -> TokenClaims {
    do throws(TokenFailure) { return try verifier.verify(token, now: 0) } catch {
      guard let claims = try? linked?.verify(token, now: 0), claims.joinAuthority == nil else { throw error }
      return claims
    }
  }

  private func rejection(of claims: TokenClaims, now: UInt64) -> Problem? {
    if claims.expires <= now { return unauthenticated("The token has expired. Get a new one with `fscluster token`.") }
    if node.isRevoked(.token, serial: claims.serial) {
      return unauthenticated(
        claims.isForLinking ? "The token was used. Get a new one with `fscluster dc token`." : "The token was revoked.")
    }
    return claims.isForLinking ? .onlyForLinking : claims.joinAuthority == nil ? nil : .onlyForJoining
  }

  private func rejection(of identity: PeerIdentity, now: UInt64) -> Problem? {
    switch identity {
    case .none:
      return unauthenticated(
        "Send `authorization: Bearer TOKEN` (from `fscluster token`), a user and a password, or a client certificate.")
    case .node: return Problem(.forbidden, "A node certificate can only be used for peer connections.")
    case .client(_, let serial, let expires):
      if expires <= now { return unauthenticated("The client certificate has expired.") }
      if node.isRevoked(.certificate, serial: serial) { return unauthenticated("The client certificate was revoked.") }
      return nil
    }
  }

  private func unauthenticated(_ detail: String) -> Problem { Problem(.unauthenticated, detail) }
}

extension Problem {
  fileprivate static let onlyForLinking = Problem(
    .forbidden, "This token can only be used to link a standby. Get a user token with `fscluster token --user NAME`.")
  fileprivate static let onlyForJoining = Problem(
    .forbidden, "This token can only be used to join a node. Get a user token with `fscluster token --user NAME`.")
}
