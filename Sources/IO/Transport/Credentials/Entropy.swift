import FSCOpenSSL

/// Cryptographically secure random bytes for incarnations, nonces and serial numbers. Never blocks, and traps if the
/// system has no entropy.
package enum Entropy {
  package static func bytes(_ count: Int) -> [UInt8] {
    var bytes = [UInt8](repeating: 0, count: count)
    let code = RAND_bytes(&bytes, Int32(count))
    precondition(code == 1, "the machine has random bytes")
    return bytes
  }

  package static func number() -> UInt64 {
    bytes(8).withUnsafeBytes { $0.loadUnaligned(as: UInt64.self) }
  }

  /// Returns the SHA-256 digest, for looking up a secret without storing it.
  package static func digest(_ bytes: UnsafeRawBufferPointer) -> [UInt8] {
    var digest = [UInt8](repeating: 0, count: 32)
    SHA256(bytes.baseAddress, bytes.count, &digest)
    return digest
  }
}
