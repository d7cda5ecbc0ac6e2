import Testing

@testable import FSSealing

@Suite struct SealedSecretTests {
  /// Computed with another implementation of HKDF and AES-GCM.
  private static let golden =
    "1bb7b596aaf966e10707070707070707070707070707070707070707070707070707070707070707"
    + "e4c1e165aff1a52b8c06fbfaabeb3653baadddf316d9e0a234c8"
  private static let context = "subscription 9"

  @Test func theStoredFormatIsStable() throws {
    let keys = try masters(line(2) + line(1))
    #expect(SealedSecret.open(Self.golden, context: Self.context, keys: keys) == "password=x")
    #expect(!SealedSecret.usesFirstKey(Self.golden, keys: keys))
  }

  @Test func eachEncryptionDiffersAndUsesTheFirstKey() throws {
    let keys = try masters(line(2) + line(1))
    let sealed = SealedSecret.seal("a", context: Self.context, keys: keys)
    #expect(sealed != SealedSecret.seal("a", context: Self.context, keys: keys))
    #expect(SealedSecret.usesFirstKey(sealed, keys: keys))
    #expect(SealedSecret.open(sealed, context: Self.context, keys: try masters(line(2))) == "a")
  }

  @Test func anotherKeyAnotherContextAndDamageAreRejected() throws {
    let keys = try masters(line(1))
    #expect(SealedSecret.open(Self.golden, context: Self.context, keys: try masters(line(2))) == nil)
    #expect(SealedSecret.open(Self.golden, context: "subscription 8", keys: keys) == nil)
    for count in 0..<Self.golden.count {
      #expect(SealedSecret.open(String(Self.golden.prefix(count)), context: Self.context, keys: keys) == nil)
    }
  }
}
