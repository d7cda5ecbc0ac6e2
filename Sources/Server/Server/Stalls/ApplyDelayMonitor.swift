import FSEncoding
import FSNode
import FSPrimitives
import Logging

/// Decides which replicas of a lane have a lasting delay between commit and apply, and finds its cause (Docs/Decisions/0288).
///
/// It takes a sample about once a second. A delay is *lasting* once the samples have shown it for `lastingTime`, and it ends when
/// `missesMax` samples in a row have not. Its cause is the most frequent one in the recent samples. The command that takes the
/// most time is the most likely to be sampled, and so a small write that has queued behind it is not blamed.
struct ApplyDelayMonitor {
  private struct Episode {
    /// The latest sample.
    var backlog: ApplyBacklog
    let began: Instant
    var lastSeen: Instant
    /// The causes of the latest samples, oldest first.
    var causes: [ApplyBacklog.Cause]
    var misses = 0

    /// One sample is not enough, because a process that was suspended briefly has an old backlog.
    var isLasting: Bool { causes.count >= samplesMin && lastSeen - began >= lastingTime }

    /// Of equally frequent causes, the latest.
    var cause: ApplyBacklog.Cause {
      func frequency(of cause: ApplyBacklog.Cause) -> Int { causes.count { $0 == cause } }
      return causes.reduce(causes[0]) { frequency(of: $1) >= frequency(of: $0) ? $1 : $0 }
    }
  }

  /// A sample has the oldest backlogs of at least this age, up to this number.
  static let ageMin = Nanoseconds.milliseconds(250)
  static let backlogsMax = 8
  private static let lastingTime = Nanoseconds.seconds(5)
  private static let samplesMin = 3
  private static let missesMax = 3
  private static let causesMax = 15

  /// In the order of their beginning.
  private var episodes: [Episode] = []

  private var lasting: [Episode] { episodes.filter(\.isLasting) }

  /// Takes a sample, and logs the delays that have become lasting or have ended.
  mutating func observe(_ backlogs: [ApplyBacklog], at now: Instant, log: Logger) {
    for index in episodes.indices { episodes[index].misses += 1 }
    for backlog in backlogs { continueEpisode(with: backlog, at: now, log: log) }
    for episode in lasting where episode.misses >= Self.missesMax {
      log.info("committed entries are applied promptly again", metadata: ["shard": "\(episode.backlog.shard.rawValue)"])
    }
    episodes.removeAll { $0.misses >= Self.missesMax }
  }

  private mutating func continueEpisode(with backlog: ApplyBacklog, at now: Instant, log: Logger) {
    guard let index = episodes.firstIndex(where: { $0.backlog.shard == backlog.shard }) else {
      let began = Instant(nanoseconds: now.nanoseconds - min(now.nanoseconds, backlog.age.rawValue))
      return episodes.append(Episode(backlog: backlog, began: began, lastSeen: now, causes: [backlog.cause]))
    }
    var episode = episodes[index]
    episode.backlog = backlog
    episode.lastSeen = now
    episode.misses = 0
    episode.causes = Array(episode.causes.suffix(Self.causesMax - 1)) + [backlog.cause]
    if episode.isLasting, !episodes[index].isLasting {
      log.warning(
        "committed entries are waiting to be applied; see `fscluster status`",
        metadata: [
          "shard": "\(backlog.shard.rawValue)", "delay_ms": "\(backlog.age.wholeMilliseconds)",
          "work": "\(episode.cause.work.rawValue)", "waits_for": "\(episode.cause.resource.rawValue)",
        ])
    }
    episodes[index] = episode
  }

  // MARK: - Reports

  /// The member `apply_delays` of `GET /v1/diagnostics`, as JSON objects. `ReportTranslator` replaces the stored names.
  var json: [[UInt8]] {
    lasting.map { episode in
      let (backlog, cause) = (episode.backlog, episode.cause)
      var json = JSONObjectWriter()
      json.add("shard", backlog.shard.rawValue)
      json.add("role", backlog.isLeader ? "leader" : "follower")
      if let database = backlog.database { json.add("colocation", database) }
      if let table = cause.table { json.add("table", table) }
      json.add("work", cause.work.rawValue)
      json.add("resource", cause.resource.rawValue)
      json.add("delay_ms", UInt64(backlog.age.wholeMilliseconds))
      json.add("entries", backlog.entryCount)
      json.add("duration_ms", UInt64((episode.lastSeen - episode.began).wholeMilliseconds))
      return json.finish()
    }
  }

  /// The labels have no names of tables, because `/metrics` needs no authentication. The series `none` is always 0, so that the
  /// metric exists on a healthy node too.
  func addMetrics(to page: inout Exposition) {
    var samples: [(String, UInt64)] = [("work=\"none\",resource=\"none\"", 0)]
    for episode in lasting {
      let labels = "work=\"\(episode.cause.work.rawValue)\",resource=\"\(episode.cause.resource.rawValue)\""
      if let index = samples.firstIndex(where: { $0.0 == labels }) {
        samples[index].1 = max(samples[index].1, episode.backlog.age.rawValue)
      } else {
        samples.append((labels, episode.backlog.age.rawValue))
      }
    }
    page.seconds(
      "apply_lasting_delay_seconds",
      "The longest delay of the replicas that have been behind with applying for 5 s, by cause.",
      kind: "gauge", by: samples, across: .max)
  }
}
