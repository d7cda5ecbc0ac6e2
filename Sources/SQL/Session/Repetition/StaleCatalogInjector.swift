import FSPrimitives
import Synchronization

/// A switch for tests that makes each statement of an engine's sessions meet a stale catalog (Docs/Internals/Testing.md).
package final class StaleCatalogFaults: Sendable {
  /// The schema change that the sessions seem to meet.
  package enum Change: String, Sendable {
    /// Only the catalog's version differs. No statement may fail, or change its result.
    case unrelated
    /// The descriptor of a table that the statement locks may differ too. The statement may then fail with 40001.
    case related
  }

  fileprivate let change: Change
  fileprivate let seed: UInt64
  fileprivate let injected = Atomic(0)

  package init(_ change: Change, seed: UInt64) {
    self.change = change
    self.seed = seed
  }

  /// Parses a change and a seed, as in `unrelated:7`. Returns nil if the text is malformed.
  package convenience init?(_ text: String) {
    let parts = text.split(separator: ":")
    guard parts.count == 2, let change = Change(rawValue: String(parts[0])), let seed = UInt64(parts[1]) else {
      return nil
    }
    self.init(change, seed: seed)
  }

  /// The number of statements that have met a stale catalog.
  package var count: Int { injected.load(ordering: .relaxed) }
}

/// Makes one check of the catalog fail in each statement of a session. The seed chooses the check.
///
/// It replaces the row that the check expects. The failure therefore arrives with the same request, and takes the same way
/// through the code, as after a real schema change.
///
///     idle ── beginStatement ─► counting ── a check of the version ─► stale ── the catalog is loaded ─► idle
///                                  └─────── a lock on a descriptor ──────────────────────────────────► idle
final class StaleCatalogInjector {
  private enum State {
    case idle
    /// This many checks succeed first.
    case counting(Int)
    /// Every check of the version fails, as it does after a real change.
    case stale
  }

  private let faults: StaleCatalogFaults
  private var random: SeededRandom
  private var state = State.idle
  /// Whether the client's statement has taken a value of a sequence. Repeating it would leave a gap, which is allowed, but would change
  /// the results that a test expects.
  var hasUsedSequence = false

  /// No row of a catalog has these contents.
  private static let otherRow: [UInt8] = [0xFF]

  init(_ faults: StaleCatalogFaults, processID: Int32) {
    self.faults = faults
    random = SeededRandom(seed: faults.seed &* 0x1_0000_0000 &+ UInt64(truncatingIfNeeded: processID))
  }

  /// Most statements make one or two checks, and a few make many.
  func beginStatement() {
    if case .stale = state { return }
    state = .counting(Int(random.below(1 << random.below(4))))
  }

  func catalogLoaded() { if case .stale = state { state = .idle } }

  /// Returns the row that a check of the catalog's version has to expect.
  func expected(version: [UInt8]?) -> [UInt8]? {
    if reachesChosenCheck() { state = .stale }
    return if case .stale = state { Self.otherRow } else { version }
  }

  /// Returns the row that a lock on a descriptor or on a schema key has to expect.
  func expected(descriptor: [UInt8]?) -> [UInt8]? {
    faults.change == .related && !hasUsedSequence && reachesChosenCheck() ? Self.otherRow : descriptor
  }

  private func reachesChosenCheck() -> Bool {
    guard case .counting(let remaining) = state else { return false }
    state = remaining == 0 ? .idle : .counting(remaining - 1)
    if remaining == 0 { faults.injected.add(1, ordering: .relaxed) }
    return remaining == 0
  }
}
