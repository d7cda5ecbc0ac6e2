import FSEncoding
import FSPrimitives
import Testing

@testable import FSTransport

@Suite struct CompactTokenTests {
  let cluster = TestCluster.shared
  let claims = TokenClaims(user: "alice ä", cluster: "c1", expires: 2_000_000_000, serial: "00d2a1908f7e6d5c")

  func verifier(_ name: String = "c1") throws -> TokenVerifier {
    try TokenVerifier(authority: cluster.clientCA, cluster: name)
  }

  func issue(_ claims: TokenClaims) throws -> String {
    try TokenAuthority(key: cluster.clientCAKey).issueShortest(claims)
  }

  @Test func aCompactTokenRoundTripsItsClaims() throws {
    let token = try issue(claims)
    #expect(token.hasPrefix("fst3.") && token.utf8.count <= 130)
    #expect(try verifier().verify(token, now: 1_999_999_999) == claims)
    var displayed = claims
    displayed.cluster = ""
    #expect(try TokenClaims(unverified: token) == displayed)
  }

  /// The token was signed with the `openssl` command, and its private key no longer exists.
  @Test func aCompactTokenHasItsGoldenBytes() throws {
    let authority = """
      -----BEGIN CERTIFICATE-----
      MIIBezCCASGgAwIBAgIUO4YsYKZ7txnvLo/EIhg/OIglmcQwCgYIKoZIzj0EAwIw
      EjEQMA4GA1UEAwwHY29tcGFjdDAgFw0yNjEyMzAwNTIwNTVaGA8yMTI1MDcyNDA1
      MjA1NVowEjEQMA4GA1UEAwwHY29tcGFjdDBZMBMGByqGSM49AgEGCCqGSM49AwEH
      A0IABKLjnKkwTnaStH3WTBv7y+WfwVuhSD9hGA3rMLrErl8HZS0579DXhp7M8jLh
      GSfCnD8Q+Iuf89xS3SwcBTmyvBGjUzBRMB0GA1UdDgQWBBRtSyozTzTb9YvkDzPU
      gCe1zJ1XpjAfBgNVHSMEGDAWgBRtSyozTzTb9YvkDzPUgCe1zJ1XpjAPBgNVHRMB
      Af8EBTADAQH/MAoGCCqGSM49BAMCA0gAMEUCICMrLlk7jo6Zz/7r08A89wJlZRUO
      jRzL5P+YaNbCMe8KAiEA12hrR3eXGL9EN8LfbPDHQaKDtLz1O2NU0t0dXDXl16E=
      -----END CERTIFICATE-----
      """
    let text = "fst3.gK6ZpA_D0qGQj35tXHdyaXRlcg."
    let signature = "MEYCIQDY7sVBzeibB-WK2i1yqVcjctthiMpPUZrQcVPjcjvfQgIhAMMpe-dszkK-IHHw7s1Af857qzPbjvNZmv83weh58eTf"
    let golden = TokenClaims(
      user: "writer", cluster: "5a1d7c0e9b3f42688d04c6f1a2e37b90", expires: 4_102_444_800, serial: "c3d2a1908f7e6d5c")
    let verifier = try TokenVerifier(authority: .text(Array(authority.utf8)), cluster: golden.cluster)
    #expect(try verifier.verify(text + signature, now: 1) == golden)
    #expect(try issue(golden).hasPrefix(text))
  }

  @Test func expiredForeignAndForgedTokensAreRejected() throws {
    let token = try issue(claims)
    #expect(throws: TokenFailure.expired) { try verifier().verify(token, now: 2_000_000_000) }
    #expect(throws: TokenFailure.badSignature) { try verifier("c2").verify(token, now: 1) }
    let forged = try TokenAuthority(key: cluster.strangerKey).issueShortest(claims)
    #expect(throws: TokenFailure.badSignature) { try verifier().verify(forged, now: 1) }
  }

  @Test func changedOrTruncatedTokensAreRejected() throws {
    let (token, verifier) = (Array(try issue(claims).utf8), try verifier())
    for i in token.indices {
      var changed = token
      changed[i] = changed[i] == UInt8(ascii: "1") ? UInt8(ascii: "3") : UInt8(ascii: "1")
      #expect(throws: TokenFailure.self) { try changed.withUnsafeBytes { try verifier.verify($0, now: 1) } }
      #expect(throws: TokenFailure.self) { try token[..<i].withUnsafeBytes { try verifier.verify($0, now: 1) } }
    }
  }

  @Test func malformedPayloadsAreRejected() {
    let serial = [UInt8](repeating: 7, count: 8)
    for payload in [[], [0x80], [1, 2, 3], [1] + serial, [1] + serial + [0xFF]] {
      #expect(throws: TokenFailure.self, "\(payload)") { try CompactClaims.read(payload, cluster: "c1") }
    }
  }

  @Test func claimsThatDoNotFitAreNeverDropped() throws {
    var variants = [TokenClaims](repeating: claims, count: 5)
    (variants[0].joinAuthority, variants[1].joinHost, variants[2].isForLinking) = ("PEM", "db4", true)
    (variants[3].serial, variants[4].serial) = ("ab12", claims.serial.uppercased())
    for variant in variants {
      let token = try issue(variant)
      #expect(token.hasPrefix("fst1."))
      #expect(try verifier().verify(token, now: 1) == variant)
    }
  }
}
