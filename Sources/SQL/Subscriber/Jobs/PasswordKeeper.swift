import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes

/// What is wrong with a subscription's password, as one node sees it.
package struct PasswordProblem: Sendable {
  package enum Kind: String, Sendable {
    /// The node has no usable key file.
    case unencrypted = "unencrypted-password"
    /// The node lacks the key, and cannot run the subscription.
    case unreadable = "unreadable-password"
  }

  package let definition: SubscriptionDescriptor
  package let kind: Kind
}

/// Encrypts the passwords that were stored without a key or with an older one, and reports those that this node cannot handle.
final class PasswordKeeper {
  private let service: SubscriptionService
  private let node: NodeClient
  private var nextCheck = Instant.zero
  /// The revision of each subscription at the last check.
  private var checked: [[Int]] = []

  /// The key file is read again after this time.
  private static let interval = Nanoseconds.seconds(2)

  init(_ service: SubscriptionService, _ node: NodeClient) {
    self.service = service
    self.node = node
  }

  /// Whether this node had the key at the last check.
  func canRead(_ oid: OID) -> Bool {
    !service.passwordProblems.contains { $0.definition.oid == oid && $0.kind == .unreadable }
  }

  /// Called with all subscriptions after each poll.
  func check(_ definitions: [SubscriptionDescriptor], _ store: SubscriptionStore) {
    let revisions = definitions.map { [Int($0.oid), $0.revision] }
    guard node.host.now >= nextCheck || revisions != checked else { return }
    nextCheck = node.host.now + Self.interval
    checked = revisions
    let vault = (definitions.isEmpty ? nil : try? ConnectionVault(service)) ?? .withoutKeys
    var problems: [PasswordProblem] = []
    for definition in definitions {
      node.charge(work: 2_048)
      if vault.shouldEncrypt(definition) {
        // After a failure, the next check tries again.
        if !node.isStandby { try? encrypt(definition.oid, with: vault, store) }
      } else if vault.connection(of: definition) == nil {
        problems.append(PasswordProblem(definition: definition, kind: .unreadable))
      } else if definition.hasPlainPassword {
        problems.append(PasswordProblem(definition: definition, kind: .unencrypted))
      }
    }
    service.latestPasswordProblems.withLock { $0 = problems }
  }

  /// The revision stays, because the worker can continue.
  private func encrypt(_ oid: OID, with vault: ConnectionVault, _ store: SubscriptionStore) throws {
    try node.autonomously { (storage: StorageTransaction) in
      guard var latest: SubscriptionDescriptor = try store.lock(.definition(oid), in: storage, waits: false),
        vault.shouldEncrypt(latest), let text = vault.connection(of: latest)
      else { return }
      vault.store(text, in: &latest)
      try store.write(.definition(oid), latest.json, in: storage)
    }
  }
}
