import FSPGClient
import FSSQLCatalog
import FSSQLSession
import FSSQLTypes

/// Encrypts secrets with keys that are kept outside the cluster's data. A `context` names a secret's owner, and is authenticated.
package protocol SecretCipher: Sendable {
  func seal(_ secret: String, context: String) -> String
  /// Returns nil if no key fits.
  func open(_ sealed: String, context: String) -> String?
  /// Whether `seal` would use the same key now.
  func isCurrent(_ sealed: String) -> Bool
}

/// Stores and retrieves the connection strings of subscriptions, with this node's keys as they were when it was made.
///
/// A string with a password is encrypted if the node has `ca/secret-keys` (Docs/Decisions/0242).
struct ConnectionVault {
  /// Nil if the node has no key file.
  private let cipher: (any SecretCipher)?

  static let withoutKeys = ConnectionVault(cipher: nil)

  private init(cipher: (any SecretCipher)?) { self.cipher = cipher }

  /// Reads the key file. Throws 55000 if it is unreadable or invalid.
  init(_ service: SubscriptionService) throws {
    do { cipher = try service.loadCipher() } catch {
      throw SQLError(.objectNotInPrerequisiteState, "node \(service.node) cannot use its keys for secrets: \(error)")
    }
  }

  private static func context(of definition: SubscriptionDescriptor) -> String { "subscription \(definition.oid)" }

  /// Sets the connection string of a subscription that has its OID and its `shownConnection`.
  func store(_ text: String, in definition: inout SubscriptionDescriptor) {
    definition.secretConnection = text
    definition.sealedConnection = nil
    guard let cipher, definition.hasPlainPassword else { return }
    definition.sealedConnection = cipher.seal(text, context: Self.context(of: definition))
    definition.secretConnection = ""
  }

  /// Returns nil if this node lacks the key.
  func connection(of definition: SubscriptionDescriptor) -> String? {
    guard let sealed = definition.sealedConnection else { return definition.secretConnection }
    return cipher?.open(sealed, context: Self.context(of: definition))
  }

  /// Whether `store` would encrypt the password for the first time, or with a newer key.
  func shouldEncrypt(_ definition: SubscriptionDescriptor) -> Bool {
    guard let cipher else { return false }
    guard let sealed = definition.sealedConnection else { return definition.hasPlainPassword }
    return !cipher.isCurrent(sealed) && connection(of: definition) != nil
  }

  /// Returns a subscription's connection string. Throws 55000 if this node lacks the key.
  static func requireConnection(of definition: SubscriptionDescriptor, _ service: SubscriptionService) throws -> String
  {
    let vault = definition.sealedConnection == nil ? withoutKeys : try ConnectionVault(service)
    if let text = vault.connection(of: definition) { return text }
    throw SQLError(
      .objectNotInPrerequisiteState,
      "node \(service.node) cannot decrypt the password of subscription \"\(definition.name)\"",
      hint: "Append the key from ca/secret-keys of the cluster that has stored it to that file on every node, or run "
        + "ALTER SUBSCRIPTION … CONNECTION.")
  }
}

extension SubscriptionDescriptor {
  var hasPlainPassword: Bool {
    guard sealedConnection == nil, let parsed = try? PGConnectionString(secretConnection) else { return false }
    return parsed.textWithPasswords != parsed.description
  }
}
