import FSAdmin
import FSCLinux
import FSRing
import FileStoreClient
import Glibc

/// Keeps a snapshot pinned exactly as long as this process needs it.
///
/// The snapshot is pinned for a short lease, so it expires soon even after `kill -9`. A second thread renews the lease, because the
/// caller may block for any time on a slow reader of its output. That thread also receives SIGINT, SIGTERM and SIGHUP: it releases
/// the snapshot, and then lets the signal end the process.
final class SnapshotLease: Sendable {
  /// A cluster that is unavailable must not delay the exit for long. The lease expires anyway.
  private static let timeoutMilliseconds: UInt32 = 5000

  private let snapshot: String
  private let seconds: UInt64
  private let stop: WakeUp
  private let stopped = Condition()
  /// Whether the second thread has finished. It is protected by `stopped`.
  private nonisolated(unsafe) var isStopped = false

  private init(snapshot: String, seconds: UInt64, stop: consuming WakeUp) {
    self.snapshot = snapshot
    self.seconds = seconds
    self.stop = stop
  }

  /// Calls `body` with the number of a pinned snapshot, and releases the snapshot however `body` ends.
  ///
  /// `onFailure` is called, possibly on another thread, if this function throws or a signal ends the process. The process must not
  /// have other threads that accept those signals.
  static func withSnapshot<Value>(
    of cluster: Cluster, configuration: ClientConfiguration, seconds: UInt64, onFailure: @escaping @Sendable () -> Void,
    _ body: (String) throws(CommandError) -> Value
  ) throws(CommandError) -> Value {
    var handled = handledSignals()
    // A write to a closed pipe fails with EPIPE, and SIGPIPE is delivered after the cleanup, when the mask is restored.
    var (blocked, previous) = (handled, sigset_t())
    sigaddset(&blocked, SIGPIPE)
    pthread_sigmask(SIG_BLOCK, &blocked, &previous)
    defer { pthread_sigmask(SIG_SETMASK, &previous, nil) }
    let signals = fs_signalfd(&handled)
    defer { close(signals) }
    do throws(CommandError) {
      guard signals >= 0, let stop = try? WakeUp() else { throw .failed("too many open files") }
      let snapshot = try PinnedSnapshot.pin(cluster, for: "\(seconds)s").snapshot
      let lease = SnapshotLease(snapshot: snapshot, seconds: seconds, stop: stop)
      defer { lease.send(.delete, to: cluster) }
      do {
        try DetachedThread.start(name: "snapshot-lease") {
          lease.maintain(try? Cluster(configuration), signals: signals, onFailure: onFailure)
        }
      } catch { throw .failed("\(error)") }
      defer {
        lease.stop.wake()
        lease.stopped.wait(until: { lease.isStopped }, then: {})
      }
      return try body(snapshot)
    } catch {
      onFailure()
      throw error
    }
  }

  /// Omits signals that the parent process has set to be ignored, as `nohup` does.
  private static func handledSignals() -> sigset_t {
    var set = sigset_t()
    sigemptyset(&set)
    for number in [SIGINT, SIGTERM, SIGHUP] {
      var action = sigaction()
      sigaction(number, nil, &action)
      // Only SIG_DFL is a null pointer.
      if action.__sigaction_handler.sa_handler == nil { sigaddset(&set, number) }
    }
    return set
  }

  private func maintain(_ cluster: Cluster?, signals: Int32, onFailure: () -> Void) {
    defer { stopped.signal { isStopped = true } }
    while true {
      var requests = [signals, stop.descriptor].map { pollfd(fd: $0, events: Int16(POLLIN), revents: 0) }
      // Several renewals in a row can fail before the lease expires.
      let ready = poll(&requests, 2, Int32(seconds * 1000 / 6))
      if requests[0].revents != 0 {
        onFailure()
        send(.delete, to: cluster)
        // The signal is still pending, so unblocking it ends the process.
        var handled = Self.handledSignals()
        pthread_sigmask(SIG_UNBLOCK, &handled, nil)
        return
      }
      if ready > 0 { return }
      send(.patch, body: #"{"keep":"\#(seconds)s"}"#, to: cluster)
    }
  }

  /// Errors are ignored. A snapshot that is not released expires, and one that is not renewed makes the next read fail.
  private func send(_ method: ClientRequest.Method, body: String = "", to cluster: Cluster?) {
    var request = ClientRequest(method, "/v1/snapshots/\(snapshot)", body: Array(body.utf8), isSafeToRetry: true)
    request.timeoutMilliseconds = Self.timeoutMilliseconds
    _ = try? cluster?.response(to: request)
  }
}
