import FSSQLTypes
import FSSchema
import FSTables

/// The numbers of replicas that were chosen for a database, and for its existing storage (Docs/Decisions/0198). They are among the
/// `DatabaseProperties`.
package struct ReplicaChoices: Codable, Equatable, Sendable {
  /// A stored table whose number differs from that in its description.
  package struct Storage: Codable, Equatable, Sendable {
    package let name: String
    /// Nil if it follows the database.
    package let count: UInt32?

    package init(name: String, count: UInt32?) {
      self.name = name
      self.count = count
    }
  }

  /// The name under which `ALTER DATABASE … SET` and pg_dump know the database's number.
  package static let parameterName = "filestore.replicas"
  package static let storageMax = 1_000

  /// The colocation group of the database.
  package let group: String
  /// Nil if the database follows the cluster.
  package var count: UInt32?
  package var storage: [Storage] = []

  package init(of database: DatabaseDescriptor) { group = database.colocationGroup }

  package var isEmpty: Bool { count == nil && storage.isEmpty }

  package var rules: [ReplicaRule] {
    let own = count.map { [ReplicaRule(.database(group), count: $0)] } ?? []
    return own + storage.map { ReplicaRule(.table($0.name), count: $0.count ?? ReplicaRule.inherited) }
  }

  /// Parses a number of replicas. Throws 22023.
  package static func count(parsing text: String) throws -> UInt32 {
    guard let count = UInt32(text), count >= 1, count <= TableLimits.replicasMax else {
      throw SQLError(
        .invalidParameterValue, "invalid number of replicas: \(text)",
        detail: "A database must have 1 to \(TableLimits.replicasMax) replicas.")
    }
    return count
  }
}
