import FSAPI
import FSSQLSession
import FSSQLTypes
import FSSchema

/// Collects the new stored tables of a change that neither reads nor writes them, so that they share a round of replication.
final class StorageBatch {
  /// The tables whose storage, and that of whose indexes, can wait. Never iterated.
  var tables: Set<OID> = []
  private var waiting: [TableDescription] = []
  private let node: NodeClient

  private static let countMax = 64

  init(_ node: NodeClient) { self.node = node }

  func add(_ description: TableDescription) throws {
    waiting.append(description)
    if waiting.count == Self.countMax { try flush() }
  }

  func flush() throws {
    guard !waiting.isEmpty else { return }
    let reply = node.send(SessionRequest(.autonomous, exchange(&waiting, with: []).map { .createTable($0) }))
    if let failure = reply.failure { throw node.error(for: failure) }
  }
}
