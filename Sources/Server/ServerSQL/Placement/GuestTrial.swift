import FSPrimitives
import Synchronization

/// Decides whether a session of a database with several shards gains from being a guest of the lane that leads the first one.
///
/// It gains if most of its rows are there. Otherwise that lane only forwards its requests, which its home lane can do as well, and
/// would have to do so for all sessions of the database. The session then returns home, and tries again after a pause.
final class GuestTrial {
  /// The requests, other than commits, that the node has not answered at once. Only the session's fiber changes the count.
  private let delayedRequests = Atomic(0)
  /// The times that the session has served all its input. Only the home lane uses this and the other properties.
  private var exchanges = 0
  private var delayedRequestsAtStart = 0
  private var nextTrial = Instant.zero

  private static let exchangesMin = 16
  private static let pause = Nanoseconds.seconds(60)

  func countDelayedRequest() { delayedRequests.add(1, ordering: .relaxed) }
  func countExchange() { exchanges += 1 }

  /// Returns whether the session should be a guest in the next round.
  func shouldBeGuest(isGuest: Bool, at now: Instant) -> Bool {
    let delayed = delayedRequests.load(ordering: .relaxed)
    guard !isGuest || exchanges >= Self.exchangesMin else { return now >= nextTrial }
    if isGuest, 3 * (delayed - delayedRequestsAtStart) > exchanges { nextTrial = now + Self.pause }
    exchanges = 0
    delayedRequestsAtStart = delayed
    return now >= nextTrial
  }
}
