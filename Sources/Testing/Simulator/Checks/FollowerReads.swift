import FSNode
import FSPrimitives
import FSTables

// Follower reads are not linearizable, but each reports a staleness bound, which is checked here.

/// Checks that a read reflects all writes acknowledged before its staleness bound.
struct FreshnessCheck {
  /// The acknowledged versions of each key, with their times.
  private var acknowledged: [[(at: Instant, version: Timestamp)]]
  /// The time of the last delete sent for each key.
  private var deletedAt: [Instant?]

  init(keys: Int) {
    acknowledged = Array(repeating: [], count: keys)
    deletedAt = Array(repeating: nil, count: keys)
  }

  mutating func acknowledged(_ version: Timestamp, of key: Int, at now: Instant) {
    acknowledged[key].append((now, version))
  }

  mutating func deleteSent(of key: Int, at now: Instant) { deletedAt[key] = now }

  /// Describes what is wrong with a reply produced at `at`, or returns nil. `version` is nil if no row was found.
  func problem(_ version: Timestamp?, of key: Int, at: Instant, staleness: Nanoseconds) -> String? {
    // Node clocks drift by up to 1 %.
    let since = staleness.rawValue / 50 + staleness.rawValue + 1000
    guard at.nanoseconds > since else { return nil }
    let bound = Instant(nanoseconds: at.nanoseconds - since)
    let known = acknowledged[key].filter { $0.at <= bound }.max { $0.version < $1.version }
    guard let known else { return nil }
    if let version { return version < known.version ? "it shows \(version), not \(known.version)" : nil }
    // Deletes have no version, so a recently sent delete may explain the missing row.
    let isDeleted = deletedAt[key].map { $0 + .seconds(10) >= known.at } ?? false
    return isDeleted ? nil : "it shows no row, not \(known.version)"
  }
}

extension Simulation {
  func compareFreshness(_ response: ClientReply, client: Int) {
    guard let key = clients[client].followed else { return }
    clients[client].followed = nil
    guard let staleness = response.reply.staleness else { return }
    counters.count(.followerRead)
    // A clock that was suspended cannot measure staleness.
    guard !machines.contains(where: \.wasSuspended) else { return }
    let problem = freshness.problem(response.reply.etag, of: key, at: response.repliedAt, staleness: staleness)
    if let problem {
      fail(
        "follower reads meet their staleness bound",
        "\(Workload.keyName(key)), \(staleness.wholeMilliseconds) ms old: \(problem)")
    }
  }
}
