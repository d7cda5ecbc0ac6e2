import FSPrimitives
import FSSchema
import FSTables

/// The database and the schema in which a request's table names are resolved.
package struct TableScope: Equatable, Sendable {
  /// Nil stands for the default database, or for the schema `public`.
  package var database: String?
  package var schema: String?
  /// The user whose privileges have yet to be checked. Nil if the server has authorized the request for the node. A session
  /// serves no call without a user.
  package var user: String?
  /// The lease to which the rows of a write are attached. Like any scope, it makes a session serve the call.
  package var lease: ClientLeaseID?

  package init(database: String? = nil, schema: String? = nil, user: String? = nil) {
    self.database = database
    self.schema = schema
    self.user = user
  }

  package static func == (a: Self, b: Self) -> Bool {
    func areSame(_ first: String?, _ second: String?) -> Bool { first.map(Name.init) == second.map(Name.init) }
    return areSame(a.schema, b.schema) && areSame(a.database, b.database) && areSame(a.user, b.user)
      && a.lease == b.lease
  }

  /// Not a schema of SQL. It has every table as it is stored, so SQL's tables and indexes appear as keys and values.
  package static let storage = TableScope(schema: KeyValueTable.storageSchema)
}

/// A call of the row API that concerns tables of SQL. The node passes it to its driver (Docs/Decisions/0055).
package struct SQLTableRequest: Sendable {
  /// The transaction of the row API in which the call runs.
  package struct Transaction: Sendable {
    package var id: TransactionID
    package var isolation: Isolation
    package var lock: LockMode?

    package init(id: TransactionID, isolation: Isolation, lock: LockMode?) {
      (self.id, self.isolation, self.lock) = (id, isolation, lock)
    }
  }

  package var scope: TableScope
  package var operation: Operation
  package var transaction: Transaction?
  /// The request of this node's client, unless the call came from another node.
  package var client: RequestID?
  /// See `Request.isDirect`. A call in a transaction is never direct.
  package var isDirect = false
  /// Whether the node has tried the call, and a shard has refused it.
  package var wasRejected = false
  package var timeout: Nanoseconds
  /// See `Request.responseBytesMax`.
  package var responseBytesMax = Int.max
  /// Encodes the events of a feed for its client, in a buffer of about this size. A page with large values is encoded by
  /// the session, and returned as the reply's body, because that takes too long for the lane.
  package var encodeEvents: (@Sendable (_ events: [FeedEvent], _ bytes: Int) throws -> [UInt8])?
  /// The span of the call, if it is traced.
  package var trace: SpanContext?

  package init(_ operation: Operation, in scope: TableScope, timeout: Nanoseconds) {
    (self.operation, self.scope, self.timeout) = (operation, scope, timeout)
  }
}

extension Problem {
  /// A call needs a session, and its user can no longer be determined.
  package static let unknownCaller = Problem(.conflict, "The table has changed, and nothing was executed: retry.")
}

extension Operation {
  /// Returns the operation with its scope, unless it names no table.
  package func scoped(_ scope: TableScope?) -> Operation {
    guard let scope else { return self }
    switch self {
    case .createTable, .alterTable, .describeTable, .dropTable, .listTables, .feed: return .scoped(scope, self)
    case .transaction(let call): return call.statement == nil ? self : .scoped(scope, self)
    default: return namesTables ? .scoped(scope, self) : self
    }
  }

  package var scansIndex: Bool {
    switch self {
    case .scan(let query): query.index != nil
    case .snapshot(_, let read), .follower(let read): read.scansIndex
    default: false
    }
  }

  package var scope: TableScope? { if case .scoped(let scope, _) = self { scope } else { nil } }
  package var unscoped: Operation { if case .scoped(_, let operation) = self { operation } else { self } }
}
