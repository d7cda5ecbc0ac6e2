import FSPrimitives

// Writes with an idempotency key. The shard decides about them when it applies them (Tables/Idempotency); a node says how much time has
// passed, and sends such a write again when its answer is lost.

/// When a leader next has old records dropped.
struct KeyExpiry {
  /// A whole interval has passed then, all of it under this leader. Zero: it has not begun to count.
  var dueAt = Instant.zero
  var isUnfinished = false

  var deadline: Instant { isUnfinished ? .zero : dueAt }
}

extension Replica {
  var hasKeysToExpire: Bool { isLeader && machine.totals.idempotency.bytes > 0 }
}
