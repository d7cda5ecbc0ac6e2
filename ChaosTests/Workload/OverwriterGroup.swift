import Foundation
import Synchronization

/// Runs each overwriter on its own thread.
final class OverwriterGroup: Sendable {
  private let drivers: [Overwriter]
  private let sum = Mutex(Overwriter.Result())
  private let running = DispatchGroup()

  /// Starts the drivers. `rate` applies to each driver; nil means unlimited.
  init(_ drivers: [Overwriter], rate: Double?) {
    self.drivers = drivers
    for (number, driver) in drivers.enumerated() {
      running.enter()
      Thread { [self] in
        let result = Result { () throws(ChaosError) in try driver.overwrite(rate: rate, seed: UInt64(number)) }
        sum.withLock { add(result, to: &$0) }
        running.leave()
      }.start()
    }
  }

  private func add(_ result: Result<Overwriter.Result, ChaosError>, to sum: inout Overwriter.Result) {
    switch result {
    case .success(let one):
      sum.acknowledged += one.acknowledged
      sum.rejected += one.rejected
      sum.problem = sum.problem ?? one.problem
      sum.times.merge(one.times, uniquingKeysWith: +)
    case .failure(let error):
      sum.rejected += 1
      sum.problem = error.message
    }
  }

  func recordLatencies(in window: Int) { for driver in drivers { driver.recordLatencies(in: window) } }

  func finish() -> Overwriter.Result {
    for driver in drivers { driver.stop() }
    running.wait()
    return sum.withLock { $0 }
  }
}
