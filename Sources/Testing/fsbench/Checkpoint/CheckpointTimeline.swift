import FSPrimitives

/// A node's checkpoint intervals on this machine's clock, reconstructed from samples of the node's metrics.
///
/// A node reports its uptime and the uptimes at which its latest checkpoint began and ended. The sample with the
/// shortest round trip gives the best clock offset: it is assumed to have been taken halfway between request and
/// response.
struct CheckpointTimeline {
  struct Span: Equatable {
    var begun: Instant
    /// `never` while the checkpoint is in progress.
    var finished: Instant
  }

  /// Start and end times, in seconds of node uptime.
  private var checkpoints: [(begun: Double, finished: Double?)] = []
  /// When the node's uptime was zero, in seconds of this machine's clock.
  private var origin = 0.0
  private var shortestRoundTrip = Double.infinity

  mutating func add(_ page: MetricsPage, requestedAt: Instant, respondedAt: Instant) {
    let (from, to) = (Double(requestedAt.nanoseconds) / 1e9, Double(respondedAt.nanoseconds) / 1e9)
    if to - from < shortestRoundTrip {
      shortestRoundTrip = to - from
      origin = (from + to) / 2 - page.total("filestore_uptime_seconds")
    }
    let begun = page.total("filestore_checkpoint_begun_uptime_seconds")
    let finished = page.total("filestore_checkpoint_finished_uptime_seconds")
    if begun > 0, checkpoints.last?.begun != begun { checkpoints.append((begun, nil)) }
    if let ended = checkpoints.lastIndex(where: { $0.begun < finished }) { checkpoints[ended].finished = finished }
  }

  var spans: [Span] {
    checkpoints.map { Span(begun: localTime($0.begun), finished: $0.finished.map(localTime) ?? .never) }
  }

  /// The shortest round trip, in seconds. Checkpoint times are accurate to within half of this value.
  var uncertainty: Double { shortestRoundTrip }

  private func localTime(_ uptime: Double) -> Instant {
    Instant(nanoseconds: UInt64((max(0, origin + uptime) * 1e9).rounded()))
  }
}
