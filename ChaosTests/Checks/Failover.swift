import FSPrimitives

/// The failover time after each kill.
///
/// It runs from the signal to the response to the first acknowledged write *that started after the signal*. A response
/// that the dead leader had already sent must not count.
struct Failover {
  let times: [Nanoseconds?]

  init(kills: [Instant], acknowledged: [Span]) {
    times = kills.map { kill in
      var first = Instant.never
      for span in acknowledged where span.begun > kill && span.ended < first { first = span.ended }
      return first == .never ? nil : first - kill
    }
  }

  /// Kills after which no write was ever acknowledged again.
  var unanswered: Int { times.count { $0 == nil } }
  var max: Double { times.compactMap { $0?.seconds }.max() ?? 0 }

  /// The median. For an even count, it is the mean of the two middle values.
  var median: Double {
    let sorted = times.compactMap { $0?.seconds }.sorted()
    guard !sorted.isEmpty else { return 0 }
    return (sorted[(sorted.count - 1) / 2] + sorted[sorted.count / 2]) / 2
  }

  /// Returns the periods of at least `length` without an acknowledged write, in order.
  static func pauses(_ acknowledged: [Span], of length: Nanoseconds) -> [Span] {
    let ends = acknowledged.map(\.ended).sorted()
    return zip(ends, ends.dropFirst()).filter { $1 - $0 >= length }.map { Span(begun: $0, ended: $1) }
  }
}
