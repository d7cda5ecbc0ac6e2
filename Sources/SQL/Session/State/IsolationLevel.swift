import FSAPI
import FSSQLTypes

/// An isolation level as a client has requested it. The raw values are those of `transaction_isolation`.
package enum IsolationLevel: String {
  case readUncommitted = "read uncommitted"
  case readCommitted = "read committed"
  case repeatableRead = "repeatable read"
  case serializable

  /// Ignores case.
  init?(name: String) { self.init(rawValue: name.asciiLowercased) }

  init(_ isolation: Isolation) {
    switch isolation {
    case .readCommitted: self = .readCommitted
    case .repeatableRead: self = .repeatableRead
    case .serializable: self = .serializable
    }
  }

  /// The level at which the node runs the transaction. Read uncommitted behaves as read committed, as in PostgreSQL.
  package var isolation: Isolation {
    switch self {
    case .readUncommitted, .readCommitted: .readCommitted
    case .repeatableRead: .repeatableRead
    case .serializable: .serializable
    }
  }
}
