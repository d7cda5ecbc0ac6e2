import FSCheckers
import FSPrimitives
import Foundation
import Synchronization

/// A write to a unique key: the only value that the key ever gets, and the outcome.
struct RowRecord: Sendable {
  enum Outcome: Sendable {
    case acknowledged(Timestamp)
    case notExecuted
    case unknown
  }

  var value: UInt64
  var outcome: Outcome
}

/// The start and end time of an acknowledged write.
struct Span: Sendable {
  var begun: Instant
  var ended: Instant
}

/// The observations of one worker or of all workers.
struct Log: Sendable {
  var rows: [RowRecord] = []
  /// The operations on shared keys.
  var operations: [FSCheckers.Operation] = []
  var acknowledged: [Span] = []
  /// The reasons for rejected writes and unknown outcomes, with their counts.
  var failures: [String: Int] = [:]
  /// Responses that a correct cluster would not send.
  var unexpectedResponses: [String] = []

  mutating func merge(_ other: Log) {
    rows += other.rows
    operations += other.operations
    acknowledged += other.acknowledged
    failures.merge(other.failures, uniquingKeysWith: +)
    unexpectedResponses += other.unexpectedResponses
  }

  /// Counts a failure. Numbers are masked, so that failures of the same kind are grouped.
  mutating func countFailure(_ text: String) {
    failures[String(text.prefix(100)).replacing(/[0-9]+/, with: "N"), default: 0] += 1
  }
}

/// A group of workers, each on its own thread, that run until stopped.
final class WorkerGroup: Sendable {
  private let stopping = Atomic<Bool>(false)
  private let acknowledgements = Atomic<Int>(0)
  private let log = Mutex(Log())
  private let running = DispatchGroup()

  var isStopping: Bool { stopping.load(ordering: .relaxed) }
  /// The number of writes acknowledged so far.
  var acknowledged: Int { acknowledgements.load(ordering: .relaxed) }
  func countAcknowledgement() { acknowledgements.add(1, ordering: .relaxed) }

  func add(_ work: @escaping @Sendable (WorkerGroup) -> Log) {
    running.enter()
    Thread { [self] in
      let result = work(self)
      install(result)
      running.leave()
    }.start()
  }

  /// Merges another log into the result of `finish`.
  func install(_ other: Log) { log.withLock { $0.merge(other) } }

  /// Stops all workers, waits for them and returns their observations.
  func finish() -> Log {
    stopping.store(true, ordering: .relaxed)
    running.wait()
    return log.withLock { $0 }
  }
}

extension WorkerGroup {
  /// The load during fault injection: writers of unique rows, and clients that share hot keys.
  struct Load {
    var rowWriters = 16
    var sharedKeyClients = 6
    /// See `RowWriter.hasKeys`.
    var hasKeys = false
    var seed: UInt64
  }

  static func start(_ load: Load, _ cluster: LocalCluster, scenario: String) -> WorkerGroup {
    let workers = WorkerGroup()
    let begun = Clock.now()
    for number in 0..<load.rowWriters {
      let writer = RowWriter(cluster: cluster, scenario: scenario, number: number, hasKeys: load.hasKeys)
      workers.add { writer.run($0) }
    }
    for number in 0..<load.sharedKeyClients {
      let sharedKeyClient = SharedKeyClient(
        cluster: cluster, scenario: scenario, number: number, begun: begun, seed: load.seed)
      workers.add { sharedKeyClient.run($0) }
    }
    return workers
  }

  /// Measures acknowledged writes per second over the next `time`.
  func rate(over time: Nanoseconds) -> Double {
    let (count, begun) = (acknowledged, Clock.now())
    Clock.sleep(time)
    return Double(acknowledged - count) / (Clock.now() - begun).seconds
  }

  /// Waits until `count` more writes are acknowledged. Returns false after `limit`.
  func awaitProgress(_ count: Int, limit: Nanoseconds) -> Bool {
    let (goal, begun) = (acknowledged + count, Clock.now())
    while acknowledged < goal {
      if Clock.now() - begun > limit { return false }
      Clock.sleep(.milliseconds(5))
    }
    return true
  }
}
