/// The times that backups record, in the order of their timestamps. It maps a time to a timestamp (Docs/Decisions/0314).
///
/// The times come from the nodes' wall clocks, so they can go backwards. A time that the clocks have shown twice has two possible
/// timestamps, and is *ambiguous*. A recorded time that has yet to come is known to be wrong, and is ignored. Only the period between
/// the neighbours of such a time is then ambiguous.
struct Timeline {
  /// Smaller steps backwards are normal, because the times come from several nodes.
  static let stepBackMicrosecondsMax: Int64 = 5_000_000
  /// How far a recorded time may be ahead of this machine's clock.
  static let leadMicrosecondsMax: Int64 = 60_000_000

  private struct Reading {
    var point: BackupPoint
    /// The time of a full backup is read after its snapshot, and can be later than those of the next changes.
    var isSnapshot = false
  }

  /// Sorted by timestamp.
  private var readings: [Reading] = []
  /// Later times are wrong.
  private let horizon: Int64

  /// `now` is this machine's time in microseconds since 1970, or nil to believe every recorded time.
  init(_ manifests: [Manifest], now: Int64?) {
    horizon = now.map { $0 + Self.leadMicrosecondsMax } ?? .max
    readings = manifests.filter(\.isFull).map { Reading(point: $0.through, isSnapshot: true) }
    add(manifests.filter { !$0.isFull }.flatMap(\.recordedPoints))
  }

  mutating func add(_ points: [BackupPoint]) {
    readings += points.map { Reading(point: $0) }
    readings.sort { ($0.point.timestamp, $0.point.time) < ($1.point.timestamp, $1.point.time) }
  }

  func isPlausible(_ point: BackupPoint) -> Bool { point.time <= horizon }

  /// Returns the first point that has a later time. Unless `time` is ambiguous, it stands for the timestamp before that point.
  func firstPoint(after time: Int64) -> BackupPoint? {
    readings.first { !$0.isSnapshot && $0.point.time > time && isPlausible($0.point) }?.point
  }

  /// Returns the points before which the clocks passed `time` for the first and for the last time. The latter is nil if they
  /// have not passed it again.
  func passages(of time: Int64) -> (first: BackupPoint?, last: BackupPoint?) {
    let points = readings.filter { !$0.isSnapshot }.map(\.point)
    let settled = points.lastIndex { $0.time <= time }.map { $0 + 1 } ?? 0
    return (points.first { $0.time > time }, points.dropFirst(settled).first(where: isPlausible))
  }

  /// Disjoint, and in ascending order.
  var ambiguousPeriods: [Range<Int64>] {
    var merged: [Range<Int64>] = []
    for period in unmergedPeriods.sorted(by: { $0.lowerBound < $1.lowerBound }) {
      if let last = merged.last, period.lowerBound <= last.upperBound {
        merged[merged.count - 1] = last.lowerBound..<max(last.upperBound, period.upperBound)
      } else {
        merged.append(period)
      }
    }
    return merged
  }

  private var unmergedPeriods: [Range<Int64>] {
    var periods: [Range<Int64>] = []
    var highest: Int64?
    var previous: Int64?
    // The last plausible time before the readings that are being ignored.
    var ignoredAfter: Int64?
    for reading in readings {
      let time = reading.point.time
      guard isPlausible(reading.point) else {
        if !reading.isSnapshot { ignoredAfter = previous }
        continue
      }
      if let start = ignoredAfter.take(), start < time { periods.append(start..<time) }
      if let highest, highest - time > Self.stepBackMicrosecondsMax { periods.append(time..<highest) }
      if !reading.isSnapshot { highest = max(highest ?? time, time) }
      previous = time
    }
    if let start = ignoredAfter { periods.append(start..<horizon) }
    return periods
  }
}

extension Manifest {
  /// The points of an incremental backup that are known without reading its data files.
  var recordedPoints: [BackupPoint] { (times ?? []) + schema.map(\.at) + [through] }
}
