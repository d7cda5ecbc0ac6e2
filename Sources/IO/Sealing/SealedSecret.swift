import FSEncoding

/// A short secret, such as a password, that is encrypted with a master key and can be stored as text.
///
///     hexadecimal of:   id of the master key 8 | salt 32 | ciphertext | tag 16         (`FileKey`)
///
/// The `context` says what the secret belongs to. It is authenticated, so a secret cannot be moved elsewhere.
package enum SealedSecret {
  private static let idBytes = 8

  /// Encrypts with the first key.
  package static func seal(_ secret: String, context: String, keys: MasterKeys) -> String {
    let master = keys.keys[0]
    let salt = randomBytes(FileKey.saltBytes)
    let sealed = FileKey(master, salt: salt).seal(Array(secret.utf8), associated: Array(context.utf8))
    return keyName(master.id) + Hex.encode(salt + sealed)
  }

  /// Returns nil if the key is missing, or if the text or the context is wrong.
  package static func open(_ text: String, context: String, keys: MasterKeys) -> String? {
    guard let master = keys.keys.first(where: { text.hasPrefix(keyName($0.id)) }),
      let body = Hex.decode(text.utf8)?.dropFirst(idBytes), body.count >= FileKey.saltBytes
    else { return nil }
    let key = FileKey(master, salt: Array(body.prefix(FileKey.saltBytes)))
    let secret = key.open(body.dropFirst(FileKey.saltBytes), associated: Array(context.utf8))
    return secret.map { String(decoding: $0, as: UTF8.self) }
  }

  package static func usesFirstKey(_ text: String, keys: MasterKeys) -> Bool {
    text.hasPrefix(keyName(keys.keys[0].id))
  }
}
