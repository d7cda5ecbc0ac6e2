import FSPrimitives

/// Resolves `HOST:PORT` names without blocking the event loop, and remembers their last known addresses.
///
///     resolver.refresh(name, at: now)             // starts a lookup
///     … resolver.complete(completion.result) …    // when the ring returns `token`
///     resolver.addresses(of: name)                // never waits
///
/// The system resolver cannot be cancelled and may block for a minute, so each lookup is a background task. A stuck
/// lookup does not delay other names. Numeric addresses need no lookup.
///
/// **Invariants.** A name has at most one lookup in progress. A failed lookup leaves the known addresses unchanged. Only
/// the ring's thread uses a resolver.
package final class Resolver {
  /// The limit on concurrent lookups: three names for each of 64 nodes, and a margin.
  private static let lookupsMax = 256
  /// The minimum time from the end of a lookup to the next lookup of the same name.
  private static let interval = Nanoseconds.milliseconds(500)

  private struct Entry {
    var addresses: [SocketAddress] = []
    var failure: String?
    var pendingSince: Instant?
    var nextLookupAt = Instant.zero
  }

  private struct Answer: Sendable {
    let name: String
    let result: Result<[SocketAddress], SocketAddress.ParseError>

    /// Calls the system resolver, which blocks.
    static func resolving(_ name: String) -> Answer {
      do throws(SocketAddress.ParseError) {
        return Answer(name: name, result: .success(try SocketAddress.resolve(name)))
      } catch { return Answer(name: name, result: .failure(error)) }
    }
  }

  private let ring: Ring
  private let lookups: BackgroundTasks<Answer>
  private var entries: [String: Entry] = [:]
  /// The number of lookups that have failed.
  package private(set) var failures: UInt64 = 0

  /// Creates a resolver that reports finished lookups as a completion with `token`. Throws if no descriptor is free.
  package init(ring: Ring, token: UInt64) throws(SystemError) {
    self.ring = ring
    lookups = try BackgroundTasks<Answer>(ring: ring, token: token)
  }

  /// Returns the last known addresses of `name`. There are none until a lookup has succeeded.
  package func addresses(of name: String) -> [SocketAddress] {
    entries[name]?.addresses ?? SocketAddress(numeric: name).map { [$0] } ?? []
  }

  /// Returns why the latest finished lookup of `name` failed, or nil if it did not.
  package func failure(of name: String) -> String? { entries[name]?.failure }

  /// Returns the start time of the lookup of `name` that is in progress, if any.
  package func pendingSince(_ name: String) -> Instant? { entries[name]?.pendingSince }

  /// Starts a lookup, unless `name` is numeric, is being looked up or was looked up very recently.
  package func refresh(_ name: String, at now: Instant) {
    if let entry = entries[name], entry.pendingSince != nil || now < entry.nextLookupAt { return }
    guard lookups.count < Self.lookupsMax, SocketAddress(numeric: name) == nil else { return }
    entries[name, default: Entry()].pendingSince = now
    lookups.start(
      name: "resolver",
      { Answer.resolving(name) },
      orElse: { Answer(name: name, result: .failure(SocketAddress.ParseError(text: name, reason: $0))) })
  }

  /// Takes the results of the finished lookups. Returns the names that have just begun to fail.
  @discardableResult
  package func complete(_ result: Int32) -> [String] {
    var failing: [String] = []
    for answer in lookups.complete(result) {
      entries[answer.name]?.pendingSince = nil
      entries[answer.name]?.nextLookupAt = ring.now() + Self.interval
      switch answer.result {
      case .success(let addresses):
        entries[answer.name]?.addresses = addresses
        entries[answer.name]?.failure = nil
      case .failure(let error):
        failures += 1
        if failure(of: answer.name) == nil { failing.append(answer.name) }
        entries[answer.name]?.failure = error.reason
      }
    }
    return failing
  }

  /// Forgets all other names, except those that are being looked up.
  package func retain(_ names: Set<String>) {
    entries = entries.filter { $0.value.pendingSince != nil || names.contains($0.key) }
  }
}
