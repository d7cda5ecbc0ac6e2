import FSPrimitives
import FSRing
import Foundation
import Synchronization

/// Polls a node's metrics on a separate thread while another thread generates load.
final class CheckpointWatch: Sendable {
  private struct State {
    var isStopping = false
    var timeline = CheckpointTimeline()
    var failure: BenchError?
  }

  /// The polling interval. Two checkpoints never end within one interval.
  private static let pauseMicroseconds: UInt32 = 100_000

  private let state = Mutex(State())
  private let hasBegun = DispatchSemaphore(value: 0)
  private let hasEnded = DispatchSemaphore(value: 0)

  /// Returns once the first sample has arrived. From then on, polling does not affect the node's counters.
  init(_ address: FileStoreAddress) {
    Thread { [self] in
      do throws(BenchError) { try watch(address) } catch { state.withLock { $0.failure = error } }
      hasBegun.signal()
      hasEnded.signal()
    }.start()
    hasBegun.wait()
  }

  private func watch(_ address: FileStoreAddress) throws(BenchError) {
    let system = try address.open()
    while true {
      let isLast = state.withLock { $0.isStopping }
      let requestedAt = bootTime()
      let page = try system.metrics()
      let respondedAt = bootTime()
      state.withLock { $0.timeline.add(page, requestedAt: requestedAt, respondedAt: respondedAt) }
      hasBegun.signal()
      if isLast { return }
      usleep(Self.pauseMicroseconds)
    }
  }

  /// Takes a final sample and stops polling.
  func stop() throws(BenchError) -> CheckpointTimeline {
    state.withLock { $0.isStopping = true }
    hasEnded.wait()
    let (timeline, failure) = state.withLock { ($0.timeline, $0.failure) }
    if let failure { throw failure }
    return timeline
  }
}
