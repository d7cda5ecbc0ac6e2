import FSEncoding
import FSRing
import Logging

/// The file in which a node keeps its `TrafficHistory`. No other state depends on it, so every failure is only a warning.
///
/// Invariant: at most one write is in progress. It has its own thread, so that a slow disk does not block the event loop.
struct TrafficFile {
  private enum State {
    case idle, writing
    case failed(reason: String)
  }

  private let path: String
  private let log: Logger
  private let state = SharedValue(State.idle)

  init(directory: String, log: Logger) {
    path = directory + "/traffic"
    self.log = log
  }

  /// Blocks, so call it only at startup.
  func load(into history: inout TrafficHistory) {
    guard FileSystem.exists(path) else { return }
    do { try history.load(FileSystem.read(path, limit: TrafficHistory.fileBytesMax)) } catch {
      let reason = (error as? DecodeError)?.message ?? "\(error)"
      log.warning("discarding the saved traffic history", metadata: ["path": "\(path)", "reason": "\(reason)"])
    }
  }

  /// Starts to replace the file, unless the previous write is still in progress.
  func save(_ history: TrafficHistory) {
    let previous = state.withLock { exchange(&$0, with: .writing) }
    if case .writing = previous { return }
    let bytes = history.encoded
    do throws(SystemError) {
      try DetachedThread.start(name: "traffic file") { [path, state] in
        var outcome = State.idle
        do throws(SystemError) { try FileSystem.replace(path, with: bytes) } catch {
          outcome = .failed(reason: "\(error)")
        }
        state.withLock { $0 = outcome }
      }
    } catch { state.withLock { $0 = .failed(reason: "\(error)") } }
  }

  /// Logs a write that has failed since the last call.
  func reportFailure() {
    let reason: String? = state.withLock { state in
      guard case .failed(let reason) = state else { return nil }
      state = .idle
      return reason
    }
    guard let reason else { return }
    log.warning("could not save the traffic history; it stays in memory", metadata: ["reason": "\(reason)"])
  }
}
