import ArgumentParser
import FSAdmin
import Glibc

/// How long a command waits for a membership change or a job to finish.
struct WaitOptions: ParsableArguments {
  @Option(help: ArgumentHelp("How long to wait for completion: 90s, 10m or 2h.", valueName: "time"))
  var timeout = "10m"

  var seconds: Double { Double(Lifetime.seconds(timeout) ?? 0) }

  func validate() throws {
    guard Lifetime.seconds(timeout) != nil else {
      throw ValidationError("`\(timeout)` is not a valid duration. Use 90s, 10m or 2h.")
    }
  }
}

/// Waits for a membership change to finish, and shows its progress. The leader drives the change whether or not a
/// command is waiting.
struct ChangeWait {
  let members: Members
  let request: MembershipRequest
  let seconds: Double

  /// Waits for the change that starts at log index `index`.
  func end(of index: UInt64) throws(CommandError) {
    var (ticker, forecast) = (Ticker(), Forecast())
    defer { ticker.clear() }
    let deadline = Monotonic.now() + seconds
    while true {
      let state: String
      switch tryFetchView() {
      case .success(let view) where view.change == nil && view.includesEntry(as: index):
        guard request.isReached(view) else { throw cancelledError }
        return
      case .success(let view):
        let seconds = view.change?.tablesLeft.flatMap { forecast.secondsLeft($0, at: Monotonic.now()) }
        state = describe(view) + (seconds.map { ", about \(Pretty.seconds($0)) left" } ?? "")
      case .failure(let error): state = error.message
      }
      ticker.show(state)
      guard Monotonic.now() < deadline else { throw timeoutError(state) }
      usleep(100_000)
    }
  }

  /// Fetches the membership. A failure does not end the wait, because an election may be in progress.
  private func tryFetchView() -> Result<MembershipView, CommandError> {
    do throws(CommandError) { return .success(try members.fetchView()) } catch { return .failure(error) }
  }

  /// Describes the progress of the change.
  private func describe(_ view: MembershipView) -> String {
    guard let change = view.change else { return "the change has started" }
    if change.state == "joint" { return "in joint consensus" }
    if change.isDecided {
      return change.obstacle ?? "\(Pretty.count(Int(change.tablesLeft ?? 0), "shard")) left to move"
    }
    guard let node = request.add else { return "waiting for the other nodes" }
    if let snapshot = try? members.limits(of: node).first(where: { $0.contains("receiving a snapshot") }) {
      return snapshot
    }
    guard let behind = view.entriesBehind(node) else { return "\(node) is not responding" }
    return "\(node) is catching up, \(Pretty.count(Int(behind))) log entries behind"
  }

  private var cancelledError: CommandError {
    .failed(
      "the membership change was cancelled",
      next: "See `fscluster members`. Run the command again to retry.")
  }

  private func timeoutError(_ state: String) -> CommandError {
    .failed(
      "the membership change did not finish after \(Pretty.seconds(seconds)): \(state)",
      next: "It continues in the background: see `fscluster status`, or rerun this command to keep waiting. "
        + "`fscluster members --cancel` cancels it, unless only shard moves remain.")
  }
}

/// Estimates the remaining time from the average rate since the first observation.
struct Forecast {
  private var first: (left: UInt64, at: Double)?

  /// Returns nil until there has been progress. The estimate restarts if `left` exceeds its first value.
  mutating func secondsLeft(_ left: UInt64, at now: Double) -> Double? {
    guard let first, left <= first.left else {
      first = (left, now)
      return nil
    }
    return left == first.left ? nil : (now - first.at) * Double(left) / Double(first.left - left)
  }
}

/// Shows progress on standard error: one line that is redrawn on a terminal, and otherwise a line every five seconds.
struct Ticker {
  private let isTerminal = Console.errorIsTerminal && Console.capture == nil
  private var shownAt = Monotonic.now()

  mutating func show(_ text: String, now: Double = Monotonic.now()) {
    guard now - shownAt >= (isTerminal ? 0.1 : 5) else { return }
    shownAt = now
    if isTerminal {
      Console.write(Array("\r\u{1B}[K\(text.prefix(Console.width - 1))".utf8), to: 2)
    } else {
      Console.note(text)
    }
  }

  func clear() {
    if isTerminal { Console.write(Array("\r\u{1B}[K".utf8), to: 2) }
  }
}
