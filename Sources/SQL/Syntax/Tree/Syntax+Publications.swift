// The statements about publications.

extension Syntax {
  package struct PublishedTable: Sendable {
    package let name: Name
    /// Empty without a column list.
    package let columns: [Name]
    package let filter: Expression?

    package func naming(_ other: Name) -> PublishedTable {
      PublishedTable(name: other, columns: columns, filter: filter)
    }
  }

  package struct PublishedObjects: Sendable {
    package var tables: [PublishedTable] = []
    /// Nil stands for CURRENT_SCHEMA.
    package var schemas: [String?] = []
  }

  package enum PublicationChange: Sendable {
    case add(PublishedObjects)
    case set(PublishedObjects)
    case remove(PublishedObjects)
    case options([Option])
    case rename(to: String)
    case setOwner(RoleName)
    case comment(String?)
  }

  package enum PublicationCommand: Sendable {
    /// The objects are nil for ALL TABLES.
    case create(String, PublishedObjects?, [Option])
    case alter(String, PublicationChange)
    case drop([String], ifExists: Bool)

    var tag: String {
      switch self {
      case .create: "CREATE PUBLICATION"
      case .alter(_, .comment): "COMMENT"
      case .alter: "ALTER PUBLICATION"
      case .drop: "DROP PUBLICATION"
      }
    }
  }
}
