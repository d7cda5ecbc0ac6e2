import FSPrimitives

// # Linearizability
//
// A history is linearizable if each operation can be assigned a point between its invocation and its reply such that a
// single register, executing the operations in that order, would give the same replies. Linearizability is a local
// property, so each key is searched separately.
//
// The search is Wing and Gong's with Lowe's improvements (G. Lowe, "Testing for linearizability", 2017), as in
// Porcupine. Calls and replies form a doubly linked list in time order. An operation may be next if its call precedes
// the first reply in the list. Taking an operation removes it from the list, and backtracking restores it. Each
// configuration (the set of operations taken and the state) is visited once. Two optimizations make the search fast:
//
// 1. **Versions.** Reported versions never decrease along a correct order. Among the operations that report a version,
//    only those with the lowest remaining one may be next, so the search rarely backtracks. Similarly, a value that
//    only one operation can have written is not overwritten until all of its reads have been taken.
// 2. **Operations with unknown outcome** are never taken on their own. They can always be postponed or omitted, unless
//    the next operation needs them. The search therefore takes one only together with an operation that is impossible
//    without it, possibly as a chain: an unknown delete, an unknown put-if-absent, and then a get that finds the value.
//    Unknown writes whose values were never read are interchangeable, so only the first is tried. A configuration is
//    not revisited with more of them used.
//
// The search is exponential in the worst case. A step limit ends it with `.undecided`, which callers must treat as a
// failure of the test, not of the database.

/// The result of the linearizability check.
package enum LinearizabilityVerdict: Equatable, Sendable {
  case linearizable
  case violated(LinearizabilityViolation)
  /// The step limit was reached for this key.
  case undecided(key: String, steps: Int)

  package var isLinearizable: Bool { self == .linearizable }
}

/// Why a key's history is not linearizable.
package struct LinearizabilityViolation: Error, Equatable, Sendable {
  package let key: String
  /// The longest valid order found, including the operations with unknown outcome that it needs.
  package let prefix: [Operation]
  /// A description of the register after `prefix`.
  package let state: String
  /// The operations whose timing allows them to be next but whose results do not fit. The first is the one that replied
  /// earliest.
  package let blocked: [Operation]
  /// The problem, if it was found without a search.
  package let reason: String?
}

/// Checks every key of `history`. The operations may be in any order.
///
/// - Parameter stepsMax: The step limit for each key. Two million steps take about a second.
package func checkLinearizability(_ history: [Operation], stepsMax: Int = 4_000_000) -> LinearizabilityVerdict {
  for operations in partitionByKey(history) {
    let verdict = checkOneKey(operations, stepsMax: stepsMax)
    if !verdict.isLinearizable { return verdict }
  }
  return .linearizable
}

package func checkLinearizability(_ history: History, stepsMax: Int = 4_000_000) -> LinearizabilityVerdict {
  checkLinearizability(history.operations, stepsMax: stepsMax)
}

/// Groups operations by key, with keys in order of first appearance.
private func partitionByKey(_ history: [Operation]) -> [[Operation]] {
  var slots: [String: Int] = [:]
  var parts: [[Operation]] = []
  for operation in history {
    if let slot = slots[operation.key] {
      parts[slot].append(operation)
    } else {
      slots[operation.key] = parts.count
      parts.append([operation])
    }
  }
  return parts
}

private func checkOneKey(_ operations: [Operation], stepsMax: Int) -> LinearizabilityVerdict {
  let key = operations.first?.key ?? ""
  if let repeated = repeatedVersion(operations) {
    return .violated(
      LinearizabilityViolation(
        key: key, prefix: [], state: "", blocked: [repeated.1],
        reason: "two writes were given the same version, this one and \(repeated.0)"))
  }
  var search = LinearizabilitySearch(operations)
  switch search.run(stepsMax: stepsMax) {
  case .found: return .linearizable
  case .stepLimitReached: return .undecided(key: key, steps: stepsMax)
  case .exhausted: return .violated(explain(operations, after: search, key: key))
  }
}

/// Explains a violation. Uses a second search without lookahead if that search gets further.
private func explain(
  _ operations: [Operation], after search: LinearizabilitySearch, key: String
) -> LinearizabilityViolation {
  var unpruned = LinearizabilitySearch(operations, looksAhead: false)
  _ = unpruned.run(stepsMax: 20_000)
  let (short, long) = (search.explanation(key: key), unpruned.explanation(key: key))
  return long.prefix.count > short.prefix.count ? long : short
}

/// Returns two writes that were assigned the same version, if there are any.
private func repeatedVersion(_ operations: [Operation]) -> (Operation, Operation)? {
  var writers: [Timestamp: Operation] = [:]
  for operation in operations {
    guard case .ok(let reply) = operation.outcome, let version = reply.assignedVersion else { continue }
    if let other = writers.updateValue(operation, forKey: version) { return (other, operation) }
  }
  return nil
}

extension LinearizabilityViolation: CustomStringConvertible {
  package var description: String {
    let shown = 12
    var lines = ["the history of key \"\(key)\" is not linearizable"]
    if let reason { lines.append("  \(reason)") }
    if !prefix.isEmpty {
      lines.append("  the longest order found has \(prefix.count) operations, the last of them:")
      for operation in prefix.suffix(shown) { lines.append("    \(operation)") }
    }
    if reason == nil { lines.append("  then the register holds \(state), and none of these can be next:") }
    for operation in blocked.prefix(shown) { lines.append("    \(operation)") }
    if blocked.count > shown { lines.append("    and \(blocked.count - shown) more") }
    return lines.joined(separator: "\n")
  }
}
