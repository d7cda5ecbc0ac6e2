// # Checkers: correctness conditions for test runs
//
// A test of a replicated database cannot know the correct results in advance, because either of two concurrent writes
// may win. Instead, it records what clients and replicas observed, and then checks whether a correct database could
// have produced those observations. The checkers in this target run unchanged on histories from the simulator, a local
// cluster and the chaos tests. They import only Primitives and use no clock and no randomness.
//
// - `checkLinearizability` (Linearizability.swift): every key behaves like a versioned register, and each operation
//   takes effect at one point between its invocation and its reply. Uses Wing and Gong's search with Lowe's refinements
//   (a linked list and memoized configurations), per key and pruned by versions. HistoryText.swift parses the histories
//   of clients in other languages.
// - `AckedLedger`: acknowledged writes are present at the end. Weaker than linearizability, but cheap for a million
//   rows.
// - `ReplicaEquality`: replicas with the same applied index have the same state hash.
// - `checkBatchAtomicity`: a batch that wrote one value to several keys is visible entirely or not at all.
// - `InvariantTracker`: Raft's invariants, checked incrementally after each step in time proportional to the change. It
//   remembers the whole run, so it finds two leaders of one term even if they never overlapped.
// - `RaftInvariants`: the same invariants on one snapshot of all replicas. It is slow but obviously correct, and serves
//   as the reference for testing the tracker.
//
// Every checker returns a violation that names the rule and describes the observation. No checker traps on a bad
// history. This target does not check serializability of transactions (a cycle search), SQL semantics or liveness (the
// runner's deadline after healing).

/// A violated rule and the observation that violates it.
package struct Violation: Error, Equatable, Sendable, CustomStringConvertible {
  /// The rule's name, such as `LogMatchingInv`. Names are stable, because they are used for counting and for planted
  /// bugs.
  package let rule: String
  /// A human-readable description of the observation.
  package let detail: String

  package init(rule: String, detail: String) {
    self.rule = rule
    self.detail = detail
  }

  package var description: String { "\(rule): \(detail)" }
}
