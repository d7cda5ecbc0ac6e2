import FileStoreClient
import Primitives
import Synchronization

/// Overwrites a fixed set of keys or adds new ones, many requests at once, as fast as it can or at a given rate.
final class Overwriter: Sendable {
  static let keys: UInt64 = 50_000
  private static let firstNewKey: UInt64 = 1_000_000_000
  static let inFlightMax = 64
  /// At a given rate none is to wait for an earlier one: that would time this limit, and not the cluster.
  static let inFlightAtRateMax = 1024

  struct Result: Sendable {
    var acknowledged = 0
    var refused = 0
    var problem: String?
    /// In nanoseconds, from when a write was due: those that were due in each window (`keepTimes`).
    var times: [Int: [UInt64]] = [:]
  }

  private let cluster: LocalCluster
  private let number: Int
  private let addsRows: Bool
  private let stopping = Atomic<Bool>(false)
  private let window = Atomic<Int>(0)

  /// With `addsRows` each write after the filling is of a new key, higher than those before.
  init(cluster: LocalCluster, number: Int, addsRows: Bool = false) {
    self.addsRows = addsRows
    self.cluster = cluster
    self.number = number
  }

  /// From now on the times of writes are kept under this number; zero: they are not.
  func keepTimes(in window: Int) { self.window.store(window, ordering: .relaxed) }

  func stop() { stopping.store(true, ordering: .relaxed) }

  /// Writes every key once.
  func fill() throws(ChaosError) -> Result { try run(rate: nil, count: Int(Self.keys)) { UInt64($0) } }

  /// Writes random keys, or new ones, until it is stopped, at most `rate` a second.
  func overwrite(rate: Double?, seed: UInt64) throws(ChaosError) -> Result {
    var random = SeededRandom(seed: seed &+ UInt64(number))
    return try run(rate: rate, count: .max) { addsRows ? Self.firstNewKey + UInt64($0) : random.below(Self.keys) }
  }

  /// The client belongs to this thread, and with it all that its completions touch.
  private final class Tally {
    var inFlight = 0
    var result = Result()
  }

  private func run(rate: Double?, count: Int, _ key: (Int) -> UInt64) throws(ChaosError) -> Result {
    let client = try cluster.client(first: number)
    let tally = Tally()
    let begun = Clock.now()
    var (sent, count) = (0, count)
    /// Those of one millisecond are due together.
    var nextDue: Instant { rate.map { begun + .milliseconds(UInt64(Double(sent) / $0 * 1e3)) } ?? Clock.now() }
    var hasRoom: Bool { sent < count && tally.inFlight < (rate == nil ? Self.inFlightMax : Self.inFlightAtRateMax) }
    while true {
      // What was sent is waited for: it may be executed.
      if stopping.load(ordering: .relaxed) { count = sent }
      guard sent < count || tally.inFlight > 0 else { break }
      while hasRoom, case let due = nextDue, due <= Clock.now() {
        sent += 1
        submit("soak-\(key(sent - 1))", UInt64(sent), due, client, tally)
      }
      // Sleeping beyond the next one's time would count as the cluster's.
      do throws(ClientError) { try client.turn(by: hasRoom ? nextDue : .never) } catch {
        throw ChaosError(message: "the client: \(error)")
      }
    }
    return tally.result
  }

  private func submit(_ key: String, _ value: UInt64, _ due: Instant, _ client: Client, _ tally: Tally) {
    tally.inFlight += 1
    let window = window.load(ordering: .relaxed)
    client.submit(ChaosTable.put(key, value, mayRepeat: true)) { result in
      tally.inFlight -= 1
      if case .answered(let response) = Ending(result), response.isSuccess {
        tally.result.acknowledged += 1
        if window > 0 { tally.result.times[window, default: []].append((Clock.now() - due).rawValue) }
      } else {
        tally.result.refused += 1
        tally.result.problem = "\(Ending(result))"
      }
    }
  }
}
