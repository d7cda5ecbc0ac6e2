import FSPrimitives
import FileStoreClient
import Synchronization

/// Overwrites a fixed set of keys or adds new ones, with many concurrent requests, at full speed or at a given rate.
final class Overwriter: Sendable {
  static let keys: UInt64 = 50_000
  private static let firstNewKey: UInt64 = 1_000_000_000
  static let inFlightMax = 64
  /// The limit at a fixed rate. It is high enough that no write waits for a slot, which would distort the latencies.
  static let inFlightAtRateMax = 1024

  struct Result: Sendable {
    var acknowledged = 0
    var rejected = 0
    var problem: String?
    /// Latencies in nanoseconds, measured from when each write was due and grouped by window (`recordLatencies`).
    var times: [Int: [UInt64]] = [:]
  }

  private let cluster: LocalCluster
  private let number: Int
  private let addsRows: Bool
  private let stopping = Atomic<Bool>(false)
  private let window = Atomic<Int>(0)

  /// With `addsRows`, each write after the initial load uses a new, higher key.
  init(cluster: LocalCluster, number: Int, addsRows: Bool = false) {
    self.addsRows = addsRows
    self.cluster = cluster
    self.number = number
  }

  /// Records subsequent latencies under `window`. Zero disables recording.
  func recordLatencies(in window: Int) { self.window.store(window, ordering: .relaxed) }

  func stop() { stopping.store(true, ordering: .relaxed) }

  /// Writes every key once.
  func fill() throws(ChaosError) -> Result { try run(rate: nil, count: Int(Self.keys)) { UInt64($0) } }

  /// Writes random or new keys until stopped, at most `rate` per second.
  func overwrite(rate: Double?, seed: UInt64) throws(ChaosError) -> Result {
    var random = SeededRandom(seed: seed &+ UInt64(number))
    return try run(rate: rate, count: .max) { addsRows ? Self.firstNewKey + UInt64($0) : random.below(Self.keys) }
  }

  /// State that the client's completions update. It is confined to the client's thread.
  private final class Tally {
    var inFlight = 0
    var result = Result()
  }

  private func run(rate: Double?, count: Int, _ key: (Int) -> UInt64) throws(ChaosError) -> Result {
    let client = try cluster.client(first: number)
    let tally = Tally()
    let begun = Clock.now()
    var (sent, count) = (0, count)
    /// When the next write is due. Writes in the same millisecond are due together.
    var nextDue: Instant { rate.map { begun + .milliseconds(UInt64(Double(sent) / $0 * 1e3)) } ?? Clock.now() }
    var canSubmit: Bool { sent < count && tally.inFlight < (rate == nil ? Self.inFlightMax : Self.inFlightAtRateMax) }
    while true {
      // Wait for the writes already sent, because they may be executed.
      if stopping.load(ordering: .relaxed) { count = sent }
      guard sent < count || tally.inFlight > 0 else { break }
      while canSubmit, case let due = nextDue, due <= Clock.now() {
        sent += 1
        submit("steady-\(key(sent - 1))", UInt64(sent), due, client, tally)
      }
      // Wake up when the next write is due. Oversleeping would count as cluster latency.
      do throws(ClientError) { try client.turn(by: canSubmit ? nextDue : .never) } catch {
        throw ChaosError(message: "the client: \(error)")
      }
    }
    return tally.result
  }

  private func submit(_ key: String, _ value: UInt64, _ due: Instant, _ client: Client, _ tally: Tally) {
    tally.inFlight += 1
    let window = window.load(ordering: .relaxed)
    client.submit(ChaosTable.put(key, value, isSafeToRetry: true)) { result in
      tally.inFlight -= 1
      if case .answered(let response) = RequestOutcome(result), response.isSuccess {
        tally.result.acknowledged += 1
        if window > 0 { tally.result.times[window, default: []].append((Clock.now() - due).rawValue) }
      } else {
        tally.result.rejected += 1
        tally.result.problem = "\(RequestOutcome(result))"
      }
    }
  }
}
