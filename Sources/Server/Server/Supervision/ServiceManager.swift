import FSPrimitives
import FSRing
import Glibc
import Logging

/// Reports the node's state to systemd, or to another service manager that implements sd_notify(3).
///
/// The event loop sends the watchdog's pings itself, so they stop when it hangs. Sending never blocks: lines that the
/// socket does not take are sent with the next message.
final class ServiceManager {
  private let socket: LocalDatagramSocket
  private let log: Logger
  /// Nil if the manager has no watchdog for this process.
  private let pingInterval: Nanoseconds?
  /// When `tick` has to be called next.
  private(set) var nextDeadline = Instant.never
  /// At most one line of each kind.
  private var unsent: [String] = []
  private var status = ""
  private var isFailing = false

  private static let retryInterval = Nanoseconds.milliseconds(100)

  /// Returns nil if the process has no service manager, or if its socket is unusable, which is logged.
  init?(environment: [(name: String, value: String)], log: Logger) {
    func variable(_ name: String) -> String? { environment.first { $0.name == name }?.value }
    guard let name = variable("NOTIFY_SOCKET"), !name.isEmpty else { return nil }
    do throws(SystemError) { socket = try LocalDatagramSocket(to: name) } catch {
      log.warning("ignoring NOTIFY_SOCKET", metadata: ["reason": "\(error)"])
      return nil
    }
    self.log = log
    let isWatched = variable("WATCHDOG_PID").map { Int32($0) == getpid() } ?? true
    let microseconds = isWatched ? variable("WATCHDOG_USEC").flatMap { UInt64($0) } ?? 0 : 0
    // A third of the timeout, so that one late ping does no harm.
    pingInterval = microseconds > 0 ? .microseconds(min(max(microseconds / 3, 1000), 10_000_000)) : nil
  }

  /// Reports that the node is listening, and starts the pings. A quorum is not required: the nodes of a cluster may be
  /// started one after another.
  func reportReady() {
    send(["READY=1"])
    if pingInterval != nil { nextDeadline = .zero }
  }

  /// Reports the start of a reload. `reportReady` reports its end.
  func reportReloading() {
    var time = timespec()
    clock_gettime(CLOCK_MONOTONIC, &time)
    send(["RELOADING=1", "MONOTONIC_USEC=\(time.tv_sec * 1_000_000 + time.tv_nsec / 1000)"])
  }

  func reportStopping() { send(["STOPPING=1"]) }

  /// Sets the line that `systemctl status` shows.
  func report(status text: String) {
    guard text != status else { return }
    status = text
    send(["STATUS=" + text.split(whereSeparator: \.isNewline).joined(separator: " ")])
  }

  /// Pings the watchdog, and retries the unsent lines.
  func tick(at now: Instant, isAlive: Bool) {
    send(pingInterval == nil || !isAlive ? [] : ["WATCHDOG=1"])
    let interval = unsent.isEmpty ? pingInterval : Self.retryInterval
    nextDeadline = interval.map { now + $0 } ?? .never
  }

  private func send(_ lines: [String]) {
    for line in lines {
      unsent.removeAll { $0.prefix { $0 != "=" } == line.prefix { $0 != "=" } }
      unsent.append(line)
    }
    guard !unsent.isEmpty else { return }
    do throws(SystemError) {
      try socket.send(unsent.joined(separator: "\n"))
      (unsent, isFailing) = ([], false)
    } catch {
      if !isFailing { log.warning("could not notify the service manager", metadata: ["reason": "\(error)"]) }
      (nextDeadline, isFailing) = (.zero, true)
    }
  }
}
