import Foundation
import Synchronization

/// Writes measurements to standard output, line by line.
enum Output {
  /// Captures the lines instead, for tests that run a command in-process.
  final class Capture: Sendable {
    private let written = Mutex<[String]>([])
    fileprivate func add(_ line: String) { written.withLock { $0.append(line) } }
    var lines: [String] { written.withLock { $0 } }
  }

  @TaskLocal static var capture: Capture?

  static func line(_ text: String) {
    if let capture { capture.add(text) } else { print(text) }
  }
}
