import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes
import Synchronization

/// What the statements, the launcher and the workers of one node share.
package final class SubscriptionService: SubscriptionCommands {
  /// The totals of this node's workers.
  package struct Counters: Sendable {
    package var transactions: UInt64 = 0
    package var commits: UInt64 = 0
    package var copiedRows: UInt64 = 0
    package var errors: UInt64 = 0
  }

  let clusterID: String
  let node: String
  /// The setting `subscription-files`.
  let filesDirectory: String?
  /// Reads the node's keys for secrets. Returns nil if it has none.
  let loadCipher: @Sendable () throws -> (any SecretCipher)?
  let latestPasswordProblems = SessionMutex<[PasswordProblem]>([])
  let totals = SessionMutex(Counters())
  let latest = SessionMutex<[SubscriptionSummary]>([])

  package init(
    clusterID: String, node: String, filesDirectory: String?,
    loadCipher: @escaping @Sendable () throws -> (any SecretCipher)?
  ) {
    self.clusterID = clusterID
    self.node = node
    self.filesDirectory = filesDirectory
    self.loadCipher = loadCipher
  }

  package var counters: Counters { totals.withLock { $0 } }
  /// The subscriptions of the whole cluster, as the launcher has last read them.
  package var summaries: [SubscriptionSummary] { latest.withLock { $0 } }
  package var passwordProblems: [PasswordProblem] { latestPasswordProblems.withLock { $0 } }

  package func run(
    _ command: Syntax.SubscriptionCommand, text: String, requireNoBlock: @escaping (String) throws -> Void,
    _ session: SessionState
  ) throws {
    try SubscriptionEditor(command, requireNoBlock: requireNoBlock, self, session).run(text: text)
  }
}
