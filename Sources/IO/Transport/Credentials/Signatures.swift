import FSCOpenSSL

/// Returns the digest to sign with: SHA-256, or nil for EdDSA keys, which hash the message themselves.
func signatureDigest(for key: OpaquePointer) -> OpaquePointer? {
  EVP_PKEY_is_a(key, "ED25519") == 1 || EVP_PKEY_is_a(key, "ED448") == 1 ? nil : EVP_sha256()
}

/// Signs a message with an EC, RSA or EdDSA private key.
func makeSignature(of message: [UInt8], with key: OpaquePointer) throws(TLSError) -> [UInt8] {
  guard let context = EVP_MD_CTX_new() else { throw TLSError("signature", "out of memory") }
  defer { EVP_MD_CTX_free(context) }
  var count = Int(EVP_PKEY_get_size(key))
  var signature = [UInt8](repeating: 0, count: count)
  guard EVP_DigestSignInit(context, nil, signatureDigest(for: key), nil, key) == 1,
    EVP_DigestSign(context, &signature, &count, message, message.count) == 1
  else { throw TLSError("signature", takeOpenSSLError().text) }
  return Array(signature[..<count])
}

/// The public keys of all certificates in a CA file.
final class AuthorityKeys {
  private let keys: [OpaquePointer]

  init(_ authority: PEMSource) throws(TLSError) {
    let certificates = try readCertificates(authority)
    defer { for one in certificates { X509_free(one) } }
    keys = certificates.compactMap { X509_get_pubkey($0) }
  }

  deinit { for key in keys { EVP_PKEY_free(key) } }

  /// Returns whether one of the keys made the signature.
  func haveSigned(_ message: UnsafeRawBufferPointer, _ signature: [UInt8]) -> Bool {
    keys.contains { isSigned(message, signature, by: $0) }
  }

  private func isSigned(_ bytes: UnsafeRawBufferPointer, _ signature: [UInt8], by key: OpaquePointer) -> Bool {
    guard let context = EVP_MD_CTX_new() else { return false }
    defer {
      EVP_MD_CTX_free(context)
      ERR_clear_error()
    }
    let start = bytes.baseAddress?.assumingMemoryBound(to: UInt8.self)
    return EVP_DigestVerifyInit(context, nil, signatureDigest(for: key), nil, key) == 1
      && EVP_DigestVerify(context, signature, signature.count, start, bytes.count) == 1
  }
}
