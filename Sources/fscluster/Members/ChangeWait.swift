import ArgumentParser
import Foundation

/// How long a command waits for the end of a change of members, or of a job.
struct WaitOptions: ParsableArguments {
  @Option(help: ArgumentHelp("How long to wait for the end: 90s, 10m, 2h.", valueName: "time"))
  var timeout = "10m"

  var seconds: Double { Double(Lifetime.seconds(timeout) ?? 0) }

  func validate() throws {
    guard Lifetime.seconds(timeout) != nil else {
      throw ValidationError("`\(timeout)` is no length of time: write 90s, 10m or 2h.")
    }
  }
}

/// Waits until a change of members has come to its end, and tells meanwhile how far it is. The change does not need this: whoever
/// leads goes on with it.
struct ChangeWait {
  let members: Members
  let order: MemberOrder
  let seconds: Double

  /// `index`: where the change begins in the log.
  func end(of index: UInt64) throws(CommandError) {
    var (ticker, forecast) = (Ticker(), Forecast())
    defer { ticker.clear() }
    let deadline = Monotonic.now() + seconds
    while true {
      let state: String
      switch seen() {
      case .success(let sight) where sight.change == nil && sight.isAsNew(as: index):
        guard order.isReached(sight) else { throw givenUp }
        return
      case .success(let sight):
        let seconds = sight.change?.tablesLeft.flatMap { forecast.secondsLeft($0, at: Monotonic.now()) }
        state = words(sight) + (seconds.map { ", about \(Humane.seconds($0)) more" } ?? "")
      case .failure(let error): state = error.message
      }
      ticker.show(state)
      guard Monotonic.now() < deadline else { throw late(state) }
      usleep(100_000)
    }
  }

  /// A leader may just be elected: that nobody answers is no reason to end.
  private func seen() -> Result<MemberSight, CommandError> {
    do throws(CommandError) { return .success(try members.look()) } catch { return .failure(error) }
  }

  /// How far it is.
  private func words(_ sight: MemberSight) -> String {
    guard let change = sight.change else { return "the change has begun" }
    if change.state == "joint" { return "the voters of before and those to be decide together" }
    if change.isDecided {
      return change.obstacle ?? "\(Humane.count(Int(change.tablesLeft ?? 0), "shard")) left to move"
    }
    guard let node = order.add else { return "the others have to be heard from" }
    if let snapshot = try? members.limits(of: node).first(where: { $0.contains("snapshot comes") }) { return snapshot }
    guard let behind = sight.entriesBehind(node) else { return "\(node) does not answer" }
    return "\(node) learns, \(Humane.count(Int(behind))) entries of the log behind"
  }

  private var givenUp: CommandError {
    .failed(
      "the change of members was given up",
      next: "See `fscluster members`, and repeat the command if it is still wanted.")
  }

  private func late(_ state: String) -> CommandError {
    .failed(
      "the change of members is not done after \(Humane.seconds(seconds)): \(state)",
      next: "It goes on by itself: `fscluster status` shows how far it is, the same command waits again, "
        + "`fscluster members --cancel` gives it up until only the shards are left to move.")
  }
}

/// When something will be done, if it goes on as fast as it has since it was first seen.
struct Forecast {
  private var first: (left: UInt64, at: Double)?

  /// Nil until some of it is done. More than there was at first is a new beginning.
  mutating func secondsLeft(_ left: UInt64, at now: Double) -> Double? {
    guard let first, left <= first.left else {
      first = (left, now)
      return nil
    }
    return left == first.left ? nil : (now - first.at) * Double(left) / Double(first.left - left)
  }
}

/// What is going on, on standard error: a line that is drawn over on a terminal, one every five seconds elsewhere.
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
