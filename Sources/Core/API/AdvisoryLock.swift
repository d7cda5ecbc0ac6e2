import FSSchema
import FSTables

/// An advisory key in one mode (Docs/Decisions/0116).
package struct AdvisoryLock: Hashable, Sendable {
  /// The state key of a catalog's row that is never stored. A transaction's advisory lock is a row lock on it.
  package let key: [UInt8]
  package let isExclusive: Bool

  package init(key: [UInt8], isExclusive: Bool) {
    self.key = key
    self.isExclusive = isExclusive
  }

  package var mode: LockMode { isExclusive ? .update : .share }
  package var inOtherMode: AdvisoryLock { AdvisoryLock(key: key, isExclusive: !isExclusive) }

  /// The state key of the row that lists the tickets of the sessions that hold or await the key. It is missing if there are none.
  package var queueKey: [UInt8] {
    Array(key.dropLast(KeyValueTable.keyTerminator.count)) + Array("/queue".utf8) + KeyValueTable.keyTerminator
  }
}

package struct AdvisoryRequest: Sendable {
  package let lock: AdvisoryLock
  package let user: String
  /// If false, a conflict fails the call with `locked`.
  package let waits: Bool
  /// Whether the session's transaction holds the row lock on the key in this mode, so that the node must not request it.
  package let hasRowLock: Bool

  package init(_ lock: AdvisoryLock, user: String, waits: Bool, hasRowLock: Bool) {
    self.lock = lock
    self.user = user
    self.waits = waits
    self.hasRowLock = hasRowLock
  }
}

/// A call about the replicated advisory locks of a session. It needs no transaction.
package enum AdvisoryCall: Sendable {
  /// Takes a lock that the session does not hold. After a failure, the session still does not hold it.
  case acquire(AdvisoryRequest)
  /// Releases locks of one database. If their shard is unavailable, the call succeeds, and the node keeps trying.
  case release([AdvisoryLock])
  /// Fails if the cluster may have released one of the session's locks.
  case verify
  /// Begins to remove the void tickets from these queues.
  case prune([KeyedRow])
}
