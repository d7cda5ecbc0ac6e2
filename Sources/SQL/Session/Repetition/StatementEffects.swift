/// Counts what a session's statements have done, so that a loop can decide whether it may repeat one (Docs/Decisions/0254).
///
/// | Effect | Examples | The statement can be repeated |
/// |---|---|---|
/// | None | Reads, row locks, values of `nextval` | At once, with a new plan |
/// | Revocable | Written rows, a call of a volatile routine, `set_config` | After its transaction has been rolled back |
/// | Lasting | A notice that has been sent, a session-level advisory lock, `setval`, COMMIT in a procedure | Never |
///
/// Code that has an effect notes it here, and knows nothing about repetition. Writes need no note, because the
/// `StorageTransaction` counts them. A value of a sequence is no effect: a repeated statement leaves a gap, as a rollback does.
package struct StatementEffects {
  /// The lasting effects so far. It is taken before the first attempt of a transaction.
  package struct Mark {
    fileprivate let lastingCount: UInt64
  }

  /// Includes the lasting effects.
  private(set) var count: UInt64 = 0
  private var lastingCount: UInt64 = 0

  /// Notes an effect that a rollback undoes.
  @inline(__always) package mutating func noteRevocable() { count &+= 1 }

  /// Notes an effect that a rollback does not undo.
  package mutating func noteLasting() {
    count &+= 1
    lastingCount &+= 1
  }

  @inline(__always) package var mark: Mark { Mark(lastingCount: lastingCount) }

  /// Whether a rollback undoes everything since `mark`, so that the work can then be repeated.
  package func areRevocable(since mark: Mark) -> Bool { lastingCount == mark.lastingCount }
}
