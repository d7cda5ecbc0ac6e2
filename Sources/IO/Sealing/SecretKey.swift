import FSCOpenSSL

/// A 32-byte key that is wiped on deinitialization and never appears in descriptions.
package final class SecretKey: @unchecked Sendable, CustomStringConvertible {
  package static let count = 32
  /// Immutable after initialization, so it may be read from any thread.
  private let memory: UnsafeMutableRawBufferPointer

  package init?(_ bytes: UnsafeRawBufferPointer) {
    guard bytes.count == SecretKey.count else { return nil }
    memory = .allocate(byteCount: SecretKey.count, alignment: 16)
    memory.copyMemory(from: bytes)
  }

  deinit {
    OPENSSL_cleanse(memory.baseAddress, memory.count)
    memory.deallocate()
  }

  /// Calls `body` with the key's bytes, which are valid only during the call.
  func withBytes<T>(_ body: (UnsafeRawBufferPointer) -> T) -> T {
    withExtendedLifetime(self) { body(UnsafeRawBufferPointer(memory)) }
  }

  package var description: String { "a secret key" }
}

/// Returns random bytes from OpenSSL's generator, which the operating system seeds.
package func randomBytes(_ count: Int) -> [UInt8] {
  var bytes = [UInt8](repeating: 0, count: count)
  let code = RAND_bytes(&bytes, Int32(count))
  precondition(code == 1, "the system provides random bytes")
  return bytes
}

/// Zeroes memory in a way that the compiler cannot optimize away.
func wipe(_ bytes: UnsafeMutableRawBufferPointer) { OPENSSL_cleanse(bytes.baseAddress, bytes.count) }
