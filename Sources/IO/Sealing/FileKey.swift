import FSCOpenSSL

/// The key of one file that is written once, such as a file of a backup.
///
/// It is derived from a master key and a random salt, which the caller stores with the file. The GCM nonce is always
/// zero, so **a salt must never be used for two contents**.
package struct FileKey {
  package static let saltBytes = 32

  private static let nonce = [UInt8](repeating: 0, count: SealedForm.nonceBytes)
  private let key: SecretKey

  package init(_ master: MasterKey, salt: [UInt8]) { key = master.wrapping.derived(salt: salt, "filestore/1 file") }

  init(dataKey: SecretKey, salt: [UInt8]) { key = dataKey.derived(salt: salt, "filestore/1 record") }

  /// Returns the AES-256-GCM ciphertext followed by its 16-byte tag, which also covers `associated`.
  package func seal(_ plain: [UInt8], associated: [UInt8]) -> [UInt8] {
    var sealed = [UInt8](repeating: 0, count: plain.count)
    var tag = [UInt8](repeating: 0, count: SealedForm.tagBytes)
    plain.withUnsafeBytes { plain in
      associated.withUnsafeBytes { associated in
        Cipher(key, .seal).seal(
          plain, to: &sealed, nonce: Self.nonce, associated: associated, .init(start: nil, count: 0), tag: &tag)
      }
    }
    return sealed + tag
  }

  /// Reverses `seal`. Returns nil if authentication fails.
  package func open(_ sealed: ArraySlice<UInt8>, associated: [UInt8]) -> [UInt8]? {
    guard sealed.count >= SealedForm.tagBytes else { return nil }
    let tag = Array(sealed.suffix(SealedForm.tagBytes))
    var plain = [UInt8](repeating: 0, count: sealed.count - tag.count)
    let isAuthentic = sealed.dropLast(tag.count).withUnsafeBytes { sealed in
      associated.withUnsafeBytes { associated in
        Cipher(key, .open).open(
          sealed, to: &plain, nonce: Self.nonce, associated: associated, .init(start: nil, count: 0), tag: tag)
      }
    }
    return isAuthentic ? plain : nil
  }
}

/// Returns the SHA-256 digest of `bytes`.
package func sha256(_ bytes: [UInt8]) -> [UInt8] {
  var digest = [UInt8](repeating: 0, count: Int(SHA256_DIGEST_LENGTH))
  let code = EVP_Digest(bytes, bytes.count, &digest, nil, EVP_sha256(), nil)
  precondition(code == 1, "OpenSSL supports SHA-256")
  return digest
}
