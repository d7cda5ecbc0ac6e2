import FSPrimitives
import Glibc

/// Resolves `HOST:PORT` names without blocking the event loop, and remembers their last known addresses.
///
///     resolver.refresh(name, at: now)             // starts a lookup
///     … resolver.complete(completion.result) …    // when the ring returns `token`
///     resolver.addresses(of: name)                // never waits
///
/// The system resolver cannot be cancelled and may block for a minute, so each lookup runs on its own detached thread.
/// A stuck lookup delays neither other names, nor the disk threads of an emulated ring, nor the exit of the process.
/// Numeric addresses need no lookup.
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

  private let ring: Ring
  private let token: UInt64
  private let mailbox: Mailbox
  private var entries: [String: Entry] = [:]
  private var pending = 0
  private var isPolling = false
  /// The number of lookups that have failed.
  package private(set) var failures: UInt64 = 0

  /// Creates a resolver that reports finished lookups as a completion with `token`. Throws if no descriptor is free.
  package init(ring: Ring, token: UInt64) throws(SystemError) {
    self.ring = ring
    self.token = token
    mailbox = Mailbox(try WakeUp())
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
    guard pending < Self.lookupsMax, SocketAddress(numeric: name) == nil else { return }
    entries[name, default: Entry()].pendingSince = now
    pending += 1
    Lookup(name: name, mailbox: mailbox).start()
    poll()
  }

  /// Takes the results of the finished lookups. Returns the names that have just begun to fail.
  @discardableResult
  package func complete(_ result: Int32) -> [String] {
    isPolling = false
    if result > 0 { mailbox.wakeUp.reset() }
    var failing: [String] = []
    for answer in mailbox.take() {
      pending -= 1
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
    poll()
    return failing
  }

  /// Forgets all other names, except those that are being looked up.
  package func retain(_ names: Set<String>) {
    entries = entries.filter { $0.value.pendingSince != nil || names.contains($0.key) }
  }

  private func poll() {
    guard pending > 0, !isPolling else { return }
    isPolling = true
    ring.pollReadable(mailbox.wakeUp.descriptor, token: token)
  }
}

/// Carries results from the lookup threads to the ring's thread. A running lookup keeps it alive.
private final class Mailbox: @unchecked Sendable {
  struct Answer: Sendable {
    let name: String
    let result: Result<[SocketAddress], SocketAddress.ParseError>
  }

  let wakeUp: WakeUp
  /// Protects `answers`. The thread sanitizer reports false races with Swift's `Mutex`.
  private let lock: UnsafeMutablePointer<pthread_mutex_t>
  private var answers: [Answer] = []

  init(_ wakeUp: consuming WakeUp) {
    self.wakeUp = wakeUp
    lock = .allocate(capacity: 1)
    lock.initialize(to: pthread_mutex_t())
    pthread_mutex_init(lock, nil)
  }

  deinit {
    pthread_mutex_destroy(lock)
    lock.deallocate()
  }

  func put(_ answer: Answer) {
    pthread_mutex_lock(lock)
    answers.append(answer)
    pthread_mutex_unlock(lock)
    wakeUp.wake()
  }

  func take() -> [Answer] {
    pthread_mutex_lock(lock)
    defer { pthread_mutex_unlock(lock) }
    return exchange(&answers, with: [])
  }
}

/// One call of the system resolver, on a thread of its own.
private final class Lookup: Sendable {
  private let name: String
  private let mailbox: Mailbox

  init(name: String, mailbox: Mailbox) {
    self.name = name
    self.mailbox = mailbox
  }

  func start() {
    var thread = pthread_t()
    let retained = Unmanaged.passRetained(self)
    let code = pthread_create(
      &thread, nil,
      { argument in
        if let argument { Unmanaged<Lookup>.fromOpaque(argument).takeRetainedValue().run() }
        return nil
      }, retained.toOpaque())
    if code == 0 {
      pthread_detach(thread)
    } else {
      finish(.failure(SocketAddress.ParseError(text: name, reason: "cannot start a thread: \(systemText(code))")))
      retained.release()
    }
  }

  private func run() {
    do throws(SocketAddress.ParseError) { finish(.success(try SocketAddress.resolve(name))) } catch {
      finish(.failure(error))
    }
  }

  private func finish(_ result: Result<[SocketAddress], SocketAddress.ParseError>) {
    mailbox.put(Mailbox.Answer(name: name, result: result))
  }
}
