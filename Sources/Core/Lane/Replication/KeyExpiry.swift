import FSPrimitives

// Idempotency keys. The shard deduplicates writes when it applies them (Tables/Idempotency). The node proposes the
// elapsed time, and resends an idempotent write if its reply is lost.

/// The leader's timer for expiring old idempotency records.
package struct KeyExpiry {
  /// The end of the current interval, which lies entirely within this leader's term. Zero until the first interval
  /// starts.
  var dueAt = Instant.zero
  package var isUnfinished = false

  package var deadline: Instant { isUnfinished ? .zero : dueAt }
}
