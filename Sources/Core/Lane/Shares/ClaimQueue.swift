import DequeModule
import FSPrimitives

/// The work that waits for the units of a pool. Each claimant has a line of its own, and the lines take turns.
///
/// Invariant: `turns` has the claimants of `lines`, each once, and no line is empty.
package struct ClaimQueue<Element> {
  /// Never iterated.
  private var lines: [Claimant: Deque<(element: Element, since: Instant)>] = [:]
  /// The claimant that has gone longest without a turn is first.
  private var turns: Deque<Claimant> = []

  /// A shorter wait is normal under load, and is not reported.
  private static var reportedWait: Nanoseconds { .seconds(2) }

  package init() {}

  package var isEmpty: Bool { turns.isEmpty }

  package mutating func append(_ element: Element, for claimant: Claimant, at now: Instant) {
    if lines[claimant] == nil { turns.append(claimant) }
    lines[claimant, default: []].append((element, now))
  }

  /// Removes the oldest element of the first claimant in turn that `isAllowed`. The claimants before it keep their places.
  package mutating func popFirst(where isAllowed: (Claimant) -> Bool) -> (element: Element, claimant: Claimant)? {
    guard let position = turns.firstIndex(where: isAllowed) else { return nil }
    let claimant = turns.remove(at: position)
    guard let first = lines[claimant]?.popFirst() else { preconditionFailure("no line is empty") }
    if lines[claimant]?.isEmpty == true { lines[claimant] = nil } else { turns.append(claimant) }
    return (first.element, claimant)
  }

  /// Removes the next element whose claimant can take a unit of the pool, and takes that unit.
  package mutating func popFirst(taking pool: inout FairPool) -> (element: Element, claimant: Claimant)? {
    guard let next = popFirst(where: { pool.allows($0) }) else { return nil }
    pool.add(1, for: next.claimant)
    return next
  }

  /// Removes the matching elements, and returns them line by line.
  package mutating func removeAll(where matches: (Element) -> Bool) -> [Element] {
    var removed: [Element] = []
    for claimant in exchange(&turns, with: []) {
      for entry in lines.removeValue(forKey: claimant) ?? [] {
        if matches(entry.element) {
          removed.append(entry.element)
        } else {
          append(entry.element, for: claimant, at: entry.since)
        }
      }
    }
    return removed
  }

  /// Whether some work has waited for long enough that an operator should know who holds the pool.
  package func isStalled(at now: Instant) -> Bool {
    turns.contains { now - (lines[$0]?.first?.since ?? now) >= Self.reportedWait }
  }
}
