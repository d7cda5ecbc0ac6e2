import FSRing
import FSSealing

/// The keys in `ca/secret-keys`, which encrypt the secrets that the cluster has to store (Docs/Decisions/0242).
///
/// The file has the format of `MasterKeys`, and is the same on all nodes. It is in no data directory, backup or standby.
package struct SecretKeys: Sendable {
  private let masters: MasterKeys

  /// `authorities` is the setting `ca`.
  static func path(in authorities: String) -> String { authorities + "/secret-keys" }

  /// Returns the file's contents, or nil if it does not exist.
  static func text(at path: String) throws(SystemError) -> [UInt8]? {
    FileSystem.exists(path) ? try FileSystem.read(path, limit: 64 << 10) : nil
  }

  /// Reads the file. Returns nil if it does not exist, and throws if it is unreadable or invalid.
  package init?(path: String) throws {
    guard let text = try Self.text(at: path) else { return nil }
    masters = try MasterKeys(text, mode: try FileSystem.mode(path), path: path)
    guard !masters.isPlain else { throw KeyError("\(path) cannot start with `plain`") }
  }

  package func seal(_ secret: String, context: String) -> String {
    SealedSecret.seal(secret, context: context, keys: masters)
  }

  package func open(_ sealed: String, context: String) -> String? {
    SealedSecret.open(sealed, context: context, keys: masters)
  }

  package func isCurrent(_ sealed: String) -> Bool { SealedSecret.usesFirstKey(sealed, keys: masters) }
}
