import FSAPI
import FSSQLCatalog
import FSSQLTypes
import FSSchema
import FSTables

/// Changes what the subscriptions of a table cover, so that its feeds can follow it to other storage (Docs/Decisions/0339). All methods
/// need cluster version 4.
package struct FeedCoverage {
  private let node: NodeClient

  package init(_ node: NodeClient) { self.node = node }

  /// Makes the subscriptions of these tables cover their database. It must precede the commit that gives the tables other storage, or
  /// their feeds fail there with `cursor-too-old`.
  package func extend(toDatabaseOf tables: [TableDescriptor]) throws {
    let followed = Set(try node.readRetention().subscriptions.filter { !$0.coversDatabase }.compactMap { $0.table })
    for table in tables where table.typedStorage == nil {
      guard let stored = node.directory.table(named: table.storage), followed.contains(stored.id) else { continue }
      try send(.feed(.coverDatabase(of: stored.id)))
    }
  }

  /// Moves the bookmarks of retired storage to its successor, and keeps their cursors. They would be removed with that storage.
  package func redirect(from retired: TableID, to current: TableID) throws {
    try send(.subscription(.redirect(from: retired, to: current)))
  }

  /// Makes a bookmark cover only its own stored table again.
  package func narrow(_ bookmark: String, to table: TableID) throws {
    try send(.subscription(.narrow(name: bookmark, to: table)))
  }

  private func send(_ operation: Operation) throws {
    if let problem = try node.passToNode(operation).problem { throw node.error(for: .problem(problem)) }
  }
}
