import FSEncoding

/// The operator's master keys, from the file named by the `encryption-key-file` setting.
///
///     # one key per line, 64 hexadecimal digits; generate one with `openssl rand -hex 32`
///     8f0c…                    wraps data keys from now on
///     17ab…                    may still unwrap data keys that were wrapped earlier
///
/// If the word `plain` replaces the first key, new data is not encrypted, and the keys below it decrypt existing data.
package struct MasterKeys: Sendable {
  package static let countMax = 64

  /// The master keys. The first one wraps data keys.
  package let keys: [MasterKey]
  /// Whether new data is written unencrypted.
  package let isPlain: Bool

  package init(_ key: MasterKey) {
    keys = [key]
    isPlain = false
  }

  /// Parses a master key file.
  /// - Parameter text: The file's contents.
  /// - Parameter mode: The file's permission bits. The group may have access, because that is how Kubernetes (`fsGroup`)
  ///   and systemd (`LoadCredential`) pass a secret to a service. Other users may not.
  /// - Parameter path: The file's path, for error messages.
  package init(_ text: [UInt8], mode: UInt32, path: String) throws(KeyError) {
    guard mode & 0o007 == 0 else {
      throw KeyError("\(path) can be read by others (mode \(String(mode, radix: 8))): `chmod 600 \(path)`")
    }
    var keys: [MasterKey] = []
    var (isPlain, isFirst) = (false, true)
    for (index, line) in text.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false).enumerated() {
      let word = Self.trimmed(line)
      guard !word.isEmpty, word.first != UInt8(ascii: "#") else { continue }
      if isFirst, word.elementsEqual("plain".utf8) {
        isPlain = true
      } else {
        keys.append(try Self.key(word, path: path, line: index + 1))
      }
      isFirst = false
    }
    guard !keys.isEmpty else { throw KeyError("\(path) holds no key: \(Self.remedy)") }
    guard keys.count <= Self.countMax else { throw KeyError("\(path) holds more than \(Self.countMax) keys") }
    self.keys = keys
    self.isPlain = isPlain
  }

  private static let remedy = "a key is a line of 64 hexadecimal digits; generate one with `openssl rand -hex 32`"

  private static func trimmed(_ line: ArraySlice<UInt8>) -> ArraySlice<UInt8> {
    func isBlank(_ byte: UInt8) -> Bool { byte == 0x20 || byte == 0x09 || byte == 0x0D }
    let front = line.drop(while: isBlank)
    guard let last = front.lastIndex(where: { !isBlank($0) }) else { return [] }
    return front[...last]
  }

  private static func key(_ word: ArraySlice<UInt8>, path: String, line: Int) throws(KeyError) -> MasterKey {
    guard word.count == 2 * SecretKey.count else {
      throw KeyError("\(path), line \(line), has \(word.count) characters: \(remedy)")
    }
    guard let bytes = Hex.decode(word) else { throw KeyError("\(path), line \(line), is not hexadecimal: \(remedy)") }
    guard let key = bytes.withUnsafeBytes({ SecretKey($0) }) else { preconditionFailure("64 digits are 32 bytes") }
    return MasterKey(key)
  }
}

/// A key that wraps data keys. Its id reveals nothing about the key and is stored with each wrapped key.
package struct MasterKey: Sendable {
  package let id: UInt64
  let wrapping: SecretKey

  package init(_ key: SecretKey) {
    wrapping = key.derived("filestore/1 wrap")
    id = key.derived("filestore/1 master key id").withBytes { UInt64(littleEndian: $0.loadUnaligned(as: UInt64.self)) }
  }
}

/// The reason why keys cannot be used, as one line that includes the remedy. Nothing was changed.
package struct KeyError: Error, Equatable, Sendable, CustomStringConvertible {
  package let description: String
  package init(_ description: String) { self.description = description }
}

/// Formats a key id for display.
package func keyName(_ id: UInt64) -> String { Hex.encode(number: id) }
package func keyName(_ id: UInt32) -> String { Hex.encode(number: id) }
