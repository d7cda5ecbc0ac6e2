// In-process nodes for tests. They run the same code as `filestored`, with real sockets, TLS, io_uring and files, and
// one thread per node.

import FSRing
import FSServer
import FSServerSQL
import Foundation
import Logging

/// A running node. `stop` shuts it down as SIGTERM does for `filestored`.
package final class RunningNode: Sendable {
  private struct State {
    var thread: pthread_t?
    var isStarted = false
    var end: Result<Int32, StartupError>?
  }

  private let state = Locked(State())

  /// The path of the node's log file.
  package let log: String

  /// Starts the node asynchronously. `prepare` is called on the node's thread before the event loop runs.
  package init(
    _ configuration: ServerConfiguration, log: String, limits: EdgeLimits = EdgeLimits(),
    prepare: @escaping @Sendable (Server) -> Void = { _ in }
  ) throws {
    self.log = log
    let descriptor = open(log, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o600)
    guard descriptor >= 0 else { throw SystemError("open", log) }
    let thread = Thread { [self] in
      state.withLock { $0.thread = pthread_self() }
      let end = run(configuration, descriptor, limits, prepare)
      close(descriptor)
      state.withLock { $0.end = end }
    }
    thread.stackSize = 16 << 20
    thread.start()
  }

  private func run(
    _ configuration: ServerConfiguration, _ descriptor: Int32, _ limits: EdgeLimits, _ prepare: (Server) -> Void
  ) -> Result<Int32, StartupError> {
    let logger = Logger(label: "node") { _ in LineLog(descriptor: descriptor, level: .info) }
    do throws(StartupError) {
      let server = try Boot.start(configuration, sql: SharedSessionState.self, log: logger, limits: limits)
      KeptServers.add(server)
      server.ignoreMemoryUse()
      prepare(server)
      state.withLock { $0.isStarted = true }
      return .success(try server.run())
    } catch { return .failure(error) }
  }

  /// The exit code or the startup error, or nil while the node is running.
  package var end: Result<Int32, StartupError>? { state.withLock { $0.end } }

  /// Sends a signal to the node. The first one drains it, and a second one stops it immediately. Does nothing if the
  /// node has exited.
  package func signal(_ number: Int32 = SIGTERM) {
    waitUntil { state.withLock { $0.isStarted || $0.end != nil } }
    state.withLock { state in
      guard let thread = state.thread, state.end == nil else { return }
      pthread_kill(thread, number)
    }
  }

  /// Stops the node and waits for it to exit.
  @discardableResult
  package func stop(seconds: Double = 40) -> Result<Int32, StartupError>? {
    signal()
    return waitForEnd(seconds: seconds)
  }

  package func waitForEnd(seconds: Double = 40) -> Result<Int32, StartupError>? {
    waitUntil(seconds: seconds) { end != nil }
    return end
  }

  /// All lines written so far.
  package var lines: String { (try? String(contentsOfFile: log, encoding: .utf8)) ?? "" }
}

/// Polls `condition` every 5 ms until it holds. Returns false on timeout.
@discardableResult
package func waitUntil(seconds: Double = 60, _ condition: () throws -> Bool) rethrows -> Bool {
  let end = Date().addingTimeInterval(seconds)
  while try !condition() {
    guard Date() < end else { return false }
    usleep(5000)
  }
  return true
}
