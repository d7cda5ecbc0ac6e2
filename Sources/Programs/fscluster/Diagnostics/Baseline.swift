import Glibc

/// Detects that the latest values of a latency series are far above the earlier ones.
///
/// It uses the modified z-score (Iglewicz and Hoaglin, "How to Detect and Handle Outliers", 1993) of the logarithms,
/// because latencies vary by factors. The median and the median absolute deviation (MAD) ignore outliers in up to half
/// of the baseline, so earlier spikes and the beginning of the incident itself do not hide it.
enum Baseline {
  struct Deviation: Equatable {
    /// The medians of the recent and of the earlier values.
    var recent: UInt64
    var usual: UInt64
  }

  /// All of this many values must be outliers, so that a stall or a checkpoint is not reported.
  static let recentCount = 3
  static let baselineCountMin = 12
  private static let scoreMin = 3.5
  /// A steady series has a MAD of zero, and any change would have an infinite score.
  private static let factorMin = 5.0

  /// `series` is oldest first, with nil for an interval that had too few events. An increase of less than
  /// `increaseMin`, which has the unit of the series, is never reported.
  static func deviation(in series: [UInt64?], increaseMin: UInt64) -> Deviation? {
    let recent = series.suffix(recentCount).compactMap { $0 }.sorted()
    let earlier = series.dropLast(recentCount).compactMap { $0 }.sorted()
    guard recent.count == recentCount, earlier.count >= baselineCountMin else { return nil }
    let usual = earlier[earlier.count / 2]
    func distance(_ value: UInt64) -> Double { log(Double(max(1, value)) / Double(max(1, usual))) }
    let spread = earlier.map { abs(distance($0)) }.sorted()[earlier.count / 2] / 0.6745
    guard recent[0] >= usual + increaseMin, distance(recent[0]) >= max(scoreMin * spread, log(factorMin)) else {
      return nil
    }
    return Deviation(recent: recent[recentCount / 2], usual: usual)
  }
}
