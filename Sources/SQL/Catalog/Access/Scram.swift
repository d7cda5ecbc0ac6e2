// SCRAM-SHA-256 (RFC 5802 and RFC 7677), as PostgreSQL uses it, with optional channel binding.

import FSCOpenSSL
import FSEncoding
import FSSQLTypes

package enum Digest {
  package static func sha256(_ bytes: [UInt8]) -> [UInt8] {
    var digest = [UInt8](repeating: 0, count: 32)
    SHA256(bytes, bytes.count, &digest)
    return digest
  }

  static func hmac(_ key: [UInt8], _ message: some Sequence<UInt8>) -> [UInt8] {
    var message = Array(message)
    var code = [UInt8](repeating: 0, count: 32)
    HMAC(EVP_sha256(), key, Int32(key.count), &message, message.count, &code, nil)
    return code
  }

  /// Takes the same time wherever the first difference is.
  static func areEqual(_ a: [UInt8], _ b: [UInt8]) -> Bool { a.count == b.count && CRYPTO_memcmp(a, b, a.count) == 0 }

  /// Returns cryptographically secure random bytes.
  package static func secret(_ count: Int) -> [UInt8] {
    var bytes = [UInt8](repeating: 0, count: count)
    let code = RAND_bytes(&bytes, Int32(count))
    precondition(code == 1, "the machine has random bytes")
    return bytes
  }
}

/// What the server stores of a password.
package struct ScramVerifier: Codable, Equatable, Sendable {
  private var iterations: Int
  private var salt: [UInt8]
  private var storedKey: [UInt8]
  private var serverKey: [UInt8]

  private static let standardIterations = 4_096
  /// Bounds the work that a client can cause by sending a password over HTTP.
  package static let iterationsMax = 100_000

  /// Hashes a password, which takes milliseconds.
  package init(password: [UInt8], salt: [UInt8], iterations: Int = standardIterations) {
    var salted = [UInt8](repeating: 0, count: 32)
    PKCS5_PBKDF2_HMAC(
      password.map(CChar.init(truncatingIfNeeded:)), Int32(password.count), salt, Int32(salt.count), Int32(iterations),
      EVP_sha256(), 32, &salted)
    self.iterations = iterations
    self.salt = salt
    storedKey = Digest.sha256(Digest.hmac(salted, "Client Key".utf8))
    serverKey = Digest.hmac(salted, "Server Key".utf8)
  }

  /// Parses `SCRAM-SHA-256$ITERATIONS:SALT$STOREDKEY:SERVERKEY`, whose last three parts are base64.
  package init?(text: String) {
    let parts = text.split(omittingEmptySubsequences: false) { $0 == "$" || $0 == ":" }
    guard parts.count == 5, parts[0] == ScramExchange.mechanism, let count = Int(parts[1]),
      (1...Self.iterationsMax).contains(count),
      case let keys = parts[2...].compactMap({ Array($0.utf8).withBytes(Base64.standard.decode) }), keys.count == 3,
      (1...128).contains(keys[0].count), keys[1].count == 32, keys[2].count == 32
    else { return nil }
    iterations = count
    salt = keys[0]
    storedKey = keys[1]
    serverKey = keys[2]
  }

  /// The form that `init(text:)` parses.
  package var text: String {
    let keys = [salt, storedKey, serverKey].map { String(utf8: Base64.standard.encode($0)) }
    return "\(ScramExchange.mechanism)$\(iterations):\(keys[0])$\(keys[1]):\(keys[2])"
  }

  /// Creates a verifier that no password matches, so that a missing user looks like any other. The same `secret` and user
  /// give the same salt.
  package init(forMissingUser user: String, secret: [UInt8]) {
    iterations = Self.standardIterations
    salt = Array(Digest.hmac(secret, user.utf8).prefix(16))
    storedKey = []
    serverKey = []
  }

  /// Hashes the password, which takes milliseconds. No password matches a verifier with too many iterations, which
  /// release 1.0.0 may have stored. Such a verifier still works with SCRAM, where the client does the hashing.
  package func matches(_ password: [UInt8]) -> Bool {
    iterations <= Self.iterationsMax
      && Digest.areEqual(Self(password: password, salt: salt, iterations: iterations).storedKey, storedKey)
  }

  fileprivate var challenge: String { "s=\(String(utf8: Base64.standard.encode(salt))),i=\(iterations)" }

  /// Returns the server's signature if the proof is right.
  fileprivate func signature(of transcript: [UInt8], proof: [UInt8]) -> [UInt8]? {
    let clientKey = zip(proof, Digest.hmac(storedKey, transcript)).map(^)
    return proof.count == 32 && Digest.areEqual(Digest.sha256(clientKey), storedKey)
      ? Digest.hmac(serverKey, transcript) : nil
  }
}

/// The server's side of one authentication.
package struct ScramExchange: Sendable {
  package static let mechanism = "SCRAM-SHA-256"
  /// With this mechanism, the proof covers the server's certificate, so a man in the middle cannot relay it.
  package static let boundMechanism = "SCRAM-SHA-256-PLUS"
  private static let malformed = SQLError(.protocolViolation, "malformed SCRAM message")

  package let verifier: ScramVerifier
  /// The server's first message.
  package let challenge: [UInt8]
  private let clientFirst: ArraySlice<UInt8>
  /// The start that the client's final message must have.
  private let expected: [UInt8]

  /// What the two sides have negotiated about channel binding.
  package enum Binding: Equatable, Sendable {
    case notOffered
    case declined
    /// The hash of the server's certificate.
    case serverEndPoint([UInt8])
  }

  /// Reads the client's first message. `nonce` must be random. Throws 08P01, or 28000 after a downgrade attack.
  package init(_ message: [UInt8], verifier: ScramVerifier, nonce: [UInt8], binding: Binding = .notOffered) throws {
    // The flag `y` says that the client would have used channel binding if the server had offered it.
    let missesOffer = message.starts(with: "y,,".utf8)
    guard !missesOffer || binding != .declined else {
      throw SQLError(
        .invalidAuthorization, "SCRAM channel binding negotiation error",
        detail: "The server has offered channel binding, but the offer has not reached the client.")
    }
    var header = Array((missesOffer ? "y,," : "n,,").utf8)
    var certificateHash: [UInt8] = []
    if case .serverEndPoint(let hash) = binding {
      header = Array("p=tls-server-end-point,,".utf8)
      certificateHash = hash
    }
    let fields = message.dropFirst(header.count).split(separator: UInt8(ascii: ","), omittingEmptySubsequences: false)
    guard message.starts(with: header), fields.count >= 2, fields[0].starts(with: "n=".utf8),
      fields[1].starts(with: "r=".utf8), fields[1].count > 2
    else { throw Self.malformed }
    let nonces = Array(fields[1]) + Base64.standard.encode(nonce)
    self.verifier = verifier
    clientFirst = message.dropFirst(header.count)
    challenge = nonces + ",\(verifier.challenge)".utf8
    let bound: [UInt8] = Base64.standard.encode(header + certificateHash)
    expected = Array("c=".utf8) + bound + ",".utf8 + nonces + ",".utf8
  }

  /// Reads the client's final message. Returns the server's, or nil if the password is wrong. Throws 08P01.
  package func finish(_ message: [UInt8]) throws -> [UInt8]? {
    guard message.starts(with: expected), let end = message.lastIndex(of: UInt8(ascii: ",")),
      message[end...].starts(with: ",p=".utf8),
      let proof = Array(message[(end + 3)...]).withBytes(Base64.standard.decode)
    else { throw Self.malformed }
    let transcript = Array([clientFirst, challenge[...], message[..<end]].joined(separator: ",".utf8))
    return verifier.signature(of: transcript, proof: proof).map { "v=".utf8 + Base64.standard.encode($0) }
  }
}
