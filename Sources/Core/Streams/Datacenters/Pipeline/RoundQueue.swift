import FSAPI
import FSPrimitives
import FSTables

/// The rounds that a standby has requested and not yet applied. It decides what to request next, and does no I/O.
///
/// The first page of a round names the round's end, so the next round can be requested at once. If the round has more pages,
/// its cursor lists the spans that are left. Those are divided among several cursors, which any node of the primary can continue.
///
///     round 1    first page ─┬─► spans a, c ─► spans a, c
///                            └─► spans b, d
///     round 2                first page ─► span a
///     round 3                              first page
///
/// Invariants:
/// - Pages are taken round by round. A cursor has one request in flight, so the changes of a row stay in order.
/// - Later rounds cannot block the oldest one: it has the first claim to the space that each taken page frees.
/// - A failure is reported only when its round is the oldest, so all complete rounds before it are applied.
struct RoundQueue {
  struct Fetch: Equatable {
    let round: Int
    let pull: LinkRequest.Pull
  }

  private struct Round {
    var unsent: [LinkRequest.Pull]
    var inFlight = 0
    var pages: [LinkPage] = []
    var failure: Problem?

    var isComplete: Bool { unsent.isEmpty && inFlight == 0 && failure == nil }
  }

  static let requestsMax = 4
  static let roundsMax = 4
  /// The pages that are in flight or waiting. Each has about `ChangeSettings.linkPageBytes`.
  static let pagesMax = 8

  private let width: Int
  private var rounds: [Round] = []
  /// The number of the oldest round.
  private var first = 0
  /// The end of the newest round, or nil until its first page has arrived.
  private var end: Timestamp?

  /// `width` limits the requests in flight.
  init(after position: Timestamp, width: Int = requestsMax) {
    self.width = width
    end = position
  }

  /// Returns the next request to send, or nil if there is none or a limit is reached.
  mutating func nextFetch(mayBeginRound: Bool) -> Fetch? {
    let inFlight = rounds.reduce(0) { $0 + $1.inFlight }
    guard inFlight < width, rounds.reduce(inFlight, { $0 + $1.pages.count }) < Self.pagesMax else { return nil }
    for index in rounds.indices {
      guard rounds[index].failure == nil else { return nil }
      guard !rounds[index].unsent.isEmpty else { continue }
      rounds[index].inFlight += 1
      return Fetch(round: first + index, pull: rounds[index].unsent.removeFirst())
    }
    guard mayBeginRound, rounds.count < Self.roundsMax, let start = end.take() else { return nil }
    rounds.append(Round(unsent: [], inFlight: 1))
    return Fetch(round: first + rounds.count - 1, pull: .after(start))
  }

  mutating func received(_ result: Result<LinkPage, Problem>, for fetch: Fetch) {
    let index = fetch.round - first
    rounds[index].inFlight -= 1
    switch result {
    case .failure(let problem): rounds[index].failure = rounds[index].failure ?? problem
    case .success(let page):
      let response = page.response
      rounds[index].pages.append(page)
      if case .after = fetch.pull { end = response.checkpoint?.timestamp ?? response.next?.round?.through }
      guard let cursor = response.next else { return }
      let others = rounds[index].unsent.count + rounds[index].inFlight
      rounds[index].unsent += Self.divide(cursor, into: width - others).map { .next($0) }
    }
  }

  /// Whether the oldest round has arrived completely.
  var hasCompleteRound: Bool { rounds.first?.isComplete == true }

  /// Removes the pages of the oldest round that have arrived, if there are any. Throws if that round has failed.
  mutating func take() throws(Problem) -> (pages: [LinkPage], endsRound: Bool)? {
    if let failure = rounds.first?.failure { throw failure }
    guard let round = rounds.first, !round.pages.isEmpty else { return nil }
    rounds[0].pages = []
    if round.isComplete {
      rounds.removeFirst()
      first += 1
    }
    return (round.pages, round.isComplete)
  }

  /// Divides the spans among at most `count` cursors. New tables must arrive before any of their rows.
  private static func divide(_ cursor: FeedCursor, into count: Int) -> [FeedCursor] {
    guard let round = cursor.round, round.created.isEmpty, count > 1, round.parts.count > 1 else { return [cursor] }
    return (0..<min(count, round.parts.count)).map { number in
      var share = cursor
      share.round?.parts = stride(from: number, to: round.parts.count, by: count).map { round.parts[$0] }
      if number > 0 { share.round?.dropped = nil }
      return share
    }
  }
}
