/// Reduces the times of an incremental backup to those that a `Timeline` needs in order to notice a wrong clock.
///
/// It keeps the first point, and the points on both sides of each jump. An ordinary backup thus has few.
struct TimeSampler {
  /// In the order of their timestamps.
  private(set) var samples: [BackupPoint] = []
  private var previous: BackupPoint?
  /// The lowest timestamp with each time since the last checkpoint. Iterated only if followed by a sort.
  private var unordered: [Int64: UInt64] = [:]

  /// Notes a change. The changes between two checkpoints can come in any order.
  mutating func note(_ point: BackupPoint) {
    unordered[point.time] = min(unordered[point.time] ?? .max, point.timestamp)
  }

  mutating func noteCheckpoint(_ checkpoint: BackupPoint) {
    let changes = unordered.map { BackupPoint(timestamp: $0.value, time: $0.key) }
    unordered.removeAll(keepingCapacity: true)
    for point in changes.sorted(by: { $0.timestamp < $1.timestamp }) + [checkpoint] { sample(point) }
  }

  private mutating func sample(_ point: BackupPoint) {
    defer { previous = point }
    guard let previous else { return samples.append(point) }
    let step = point.time - previous.time
    guard step < -Timeline.stepBackMicrosecondsMax || step > Timeline.leadMicrosecondsMax else { return }
    if samples.last != previous { samples.append(previous) }
    samples.append(point)
  }
}
