/// Encrypts small records under a directory's data keys. It is a copy of the keys at one time, so any thread may use it.
///
/// A sealed record is the key's id (4 bytes, little-endian), a random salt (32), the ciphertext and the tag (16). Each record has
/// its own `FileKey`, so no state is needed to keep nonces unique.
package struct RecordSealer: Sendable {
  /// The id of the key for new records, or nil if they are not to be encrypted.
  package let active: UInt32?
  /// Never iterated.
  private let keys: [UInt32: SecretKey]

  private static let idBytes = 4
  private static let headerBytes = idBytes + FileKey.saltBytes

  package init(_ keyring: Keyring) {
    active = keyring.active
    keys = Dictionary(zip(keyring.table.keys.map(\.id), keyring.secrets)) { _, last in last }
  }

  /// Returns nil if there is no active key.
  package func seal(_ plain: [UInt8]) -> [UInt8]? {
    guard let active, let key = keys[active] else { return nil }
    let salt = randomBytes(FileKey.saltBytes)
    let header = withUnsafeBytes(of: active.littleEndian) { Array($0) } + salt
    return header + FileKey(dataKey: key, salt: salt).seal(plain, associated: header)
  }

  /// Returns nil if the key is unknown or authentication fails.
  package func open(_ sealed: [UInt8]) -> [UInt8]? {
    guard sealed.count >= Self.headerBytes,
      let key = keys[UInt32(littleEndian: sealed.withUnsafeBytes { $0.loadUnaligned(as: UInt32.self) })]
    else { return nil }
    let header = Array(sealed[..<Self.headerBytes])
    return FileKey(dataKey: key, salt: Array(header[Self.idBytes...]))
      .open(sealed[Self.headerBytes...], associated: header)
  }
}
