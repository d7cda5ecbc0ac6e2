import Node
import Primitives
import Tables

// Reads of followers are not linearizable; but each says how old it can be, and is held to that.

/// What every read has to show that says it is no older than some moment.
struct FreshnessCheck {
  /// By key: versions that were acknowledged, and when.
  private var acknowledged: [[(at: Instant, version: Timestamp)]]
  /// By key: when a delete was last sent.
  private var deletedAt: [Instant?]

  init(keys: Int) {
    acknowledged = Array(repeating: [], count: keys)
    deletedAt = Array(repeating: nil, count: keys)
  }

  mutating func acknowledged(_ version: Timestamp, of key: Int, at now: Instant) {
    acknowledged[key].append((now, version))
  }

  mutating func deleteSent(of key: Int, at now: Instant) { deletedAt[key] = now }

  /// What is wrong with an answer of the moment `at`, nil when it is right. `version` is nil when no row was found.
  func problem(_ version: Timestamp?, of key: Int, at: Instant, staleness: Nanoseconds) -> String? {
    // Clocks of nodes drift by up to a hundredth.
    let since = staleness.rawValue / 50 + staleness.rawValue + 1000
    guard at.nanoseconds > since else { return nil }
    let moment = Instant(nanoseconds: at.nanoseconds - since)
    let known = acknowledged[key].filter { $0.at <= moment }.max { $0.version < $1.version }
    guard let known else { return nil }
    if let version { return version < known.version ? "it shows \(version), not \(known.version)" : nil }
    // Deletes have no version: one that was sent since may be what it shows.
    let isDeleted = deletedAt[key].map { $0 + .seconds(10) >= known.at } ?? false
    return isDeleted ? nil : "it shows no row, not \(known.version)"
  }
}

extension Simulation {
  func compareFreshness(_ answer: ClientReply, client: Int) {
    guard let key = clients[client].followed else { return }
    clients[client].followed = nil
    guard let staleness = answer.reply.staleness else { return }
    counters.count(.followerRead)
    // A clock that stood still measures no age.
    guard !machines.contains(where: \.wasSuspended) else { return }
    let problem = freshness.problem(answer.reply.etag, of: key, at: answer.answeredAt, staleness: staleness)
    if let problem {
      fail(
        "a follower's read is as fresh as it says",
        "\(Workload.keyName(key)), \(staleness.wholeMilliseconds) ms old: \(problem)")
    }
  }
}
