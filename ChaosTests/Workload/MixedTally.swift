import FSPrimitives
import FileStoreClient
import Foundation
import Synchronization

/// The request outcomes of a mixed load.
struct MixedTally: Sendable {
  /// Responses by kind of request.
  var answered: [String: Int] = [:]
  /// Requests that were not executed after all retries, by reason.
  var rejected: [String: Int] = [:]
  var sent = 0
  var ended = 0
  /// Requests with an unknown outcome.
  var unknown = 0
  /// Requests to which no node responded in time.
  var unanswered = 0
  /// Unexpected responses and rows that differ from what was written.
  var wrong: [String] = []

  mutating func merge(_ other: MixedTally) {
    answered.merge(other.answered, uniquingKeysWith: +)
    rejected.merge(other.rejected, uniquingKeysWith: +)
    sent += other.sent
    ended += other.ended
    unknown += other.unknown
    unanswered += other.unanswered
    wrong += other.wrong
  }

  /// Records the outcome of a request and returns its response, if any.
  mutating func take(_ kind: String, _ result: Result<ClientResponse, ClientError>) -> ClientResponse? {
    ended += 1
    if case .failure(let error) = result {
      unanswered += 1
      return note(kind, error.description)
    }
    switch RequestOutcome(result) {
    case .answered(let response):
      answered[kind, default: 0] += 1
      return response
    case .notExecuted(let reason): return note(kind, reason)
    case .unknown(let reason):
      unknown += 1
      wrong.append("\(kind): unknown: \(reason)")
    case .unexpected(let reason): wrong.append("\(kind): \(reason)")
    }
    return nil
  }

  /// Counts a rejection. Numbers are masked, so that rejections of the same kind are grouped.
  private mutating func note(_ kind: String, _ reason: String) -> ClientResponse? {
    rejected["\(kind): \(String(reason.prefix(100)).replacing(/[0-9]+/, with: "N"))", default: 0] += 1
    return nil
  }

  mutating func expect(_ holds: Bool, _ text: @autoclosure () -> String) {
    if !holds, wrong.count < 100 { wrong.append(text()) }
  }
}

/// A group of threads that run until stopped.
final class MixedWorkerGroup: Sendable {
  private let stopping = Atomic<Bool>(false)
  private let filled = Atomic<Int>(0)
  private let opened = Atomic<Bool>(false)
  private let requests = Atomic<Int>(0)
  private let sum = Mutex(MixedTally())
  private let running = DispatchGroup()

  var isStopping: Bool { stopping.load(ordering: .relaxed) }
  /// The number of responses so far.
  var answered: Int { requests.load(ordering: .relaxed) }
  func countResponse() { requests.add(1, ordering: .relaxed) }

  /// Reports that one driver has loaded its rows, and waits for the load to start.
  func awaitOpening() {
    filled.add(1, ordering: .relaxed)
    while !opened.load(ordering: .relaxed), !isStopping { Clock.sleep(.milliseconds(20)) }
  }

  /// Starts the load once `count` drivers have loaded their rows. Returns false after `limit`.
  func open(after count: Int, limit: Nanoseconds) -> Bool {
    let begun = Clock.now()
    while filled.load(ordering: .relaxed) < count {
      if Clock.now() - begun > limit { return false }
      Clock.sleep(.milliseconds(20))
    }
    opened.store(true, ordering: .relaxed)
    return true
  }

  /// Starts a thread. An error that it throws is recorded as a failure.
  func add(_ work: @escaping @Sendable (MixedWorkerGroup, inout MixedTally) throws(ChaosError) -> Void) {
    running.enter()
    Thread { [self] in
      var tally = MixedTally()
      do throws(ChaosError) { try work(self, &tally) } catch { tally.wrong.append(error.message) }
      sum.withLock { $0.merge(tally) }
      running.leave()
    }.start()
  }

  /// Stops all threads and waits for them.
  func finish() -> MixedTally {
    stopping.store(true, ordering: .relaxed)
    running.wait()
    return sum.withLock { $0 }
  }

  /// Sleeps for `time` or until the group stops.
  func pause(_ time: Nanoseconds) {
    let end = Clock.now() + time
    while !isStopping, Clock.now() < end { Clock.sleep(min(.milliseconds(50), end - Clock.now())) }
  }
}
