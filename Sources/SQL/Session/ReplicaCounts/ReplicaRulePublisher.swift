import FSSQLCatalog
import FSTables

/// Copies the committed `ReplicaChoices` to the system shard, where the scheduler finds them (Docs/Decisions/0198).
///
/// A session runs it after a commit that has changed them. Maintenance runs it too, which covers a node that fails in between.
/// The server runs it after a restore, and on a standby.
///
/// It takes no lock, so one publisher's command can overwrite another's newer one. Each therefore compares again after it has written,
/// and the one that writes last sees the latest policy.
package struct ReplicaRulePublisher {
  private let node: NodeClient
  private let access: SessionAccess

  private static let roundsMax = 4

  package init(_ node: NodeClient, _ access: SessionAccess) {
    self.node = node
    self.access = access
  }

  /// Returns false if the rules may still differ, so that it has to run again.
  package func publish() -> Bool {
    do {
      for _ in 0..<Self.roundsMax {
        let commands = try missingCommands()
        if commands.isEmpty { return true }
        for command in commands {
          guard try node.passToNode(.replicaRule(command)).problem == nil else { return false }
        }
      }
      return false
    } catch { return false }
  }

  private func missingCommands() throws -> [ReplicaRuleCommand] {
    try node.perform(.refreshDirectory)
    let counts = node.directory.replicaCounts
    let policy = try access.read()
    // A restore has written only a part of the policy. The server runs this again after its end.
    guard !policy.isProvisional else { return [] }
    return counts.commands(toReach: policy.replicaChoices.flatMap { $0.choices.rules })
  }
}
