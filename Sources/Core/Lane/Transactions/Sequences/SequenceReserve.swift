import FSPrimitives
import FSTables

/// What a leader knows about the counter of one sequence: its exact state, and the values that it may still hand out.
///
/// Invariant: the counter's row at `version` is at the end of `values`.
struct SequenceReserve {
  /// A period during which this node leads a shard.
  struct Leadership: Equatable {
    let shard: ShardID
    let term: Term
  }

  let leadership: Leadership
  /// Nil if the counter has no row.
  var version: Timestamp?
  private(set) var values: SequenceValues
  /// The rule by which the values were reserved.
  private var rule: SequenceRule?
  /// The batch that `values` directly follow. Nil once anything else has changed them.
  private var lastBatch: (id: UInt64, values: SequenceValues)?

  /// Creates an empty reserve for a counter's row. Returns nil if the row is not a counter.
  init?(_ state: RowState, _ leadership: Leadership) {
    let counter = state.row.flatMap(SequenceCounter.init(row:))
    guard counter != nil || state.row == nil else { return nil }
    self.leadership = leadership
    version = state.version
    values = SequenceValues(after: counter, count: 0)
  }

  /// Executes an operation. Returns nil if the row has to be written first, and the operation can then be repeated.
  mutating func execute(_ operation: SequenceOperation) -> SequenceValues? {
    switch operation {
    case .read: break
    case .release:
      guard values.count == 0 else { return nil }
      lastBatch = nil
    case .take(let wanted, let count): return take(count, by: wanted)
    case .takeBatch(let wanted, let count, let id, let unused):
      if let unused { restore(unused) }
      guard let batch = take(count, by: wanted) else { return nil }
      lastBatch = (id, batch)
      return batch
    case .giveBack(let unused): restore(unused)
    }
    return SequenceValues(after: values.counter, count: 0)
  }

  private mutating func take(_ count: Int, by wanted: SequenceRule) -> SequenceValues? {
    let counter = values.counter
    guard let taken = wanted.advance(counter, by: count) else { return SequenceValues(after: counter, count: 0) }
    guard wanted == rule, taken.count <= values.count else { return nil }
    values = SequenceValues(after: taken.counter, count: values.count - taken.count)
    lastBatch = nil
    return SequenceValues(after: counter, count: taken.count)
  }

  /// Puts values back in front of the reserve, if they are the last ones that were taken. A session uses the first value of each batch.
  private mutating func restore(_ unused: UnusedValues) {
    guard let batch = lastBatch, batch.id == unused.batch, unused.count < batch.values.count,
      let used = rule?.advance(batch.values.counter, by: batch.values.count - unused.count)
    else { return }
    values = SequenceValues(after: used.counter, count: values.count + unused.count)
    lastBatch = nil
  }

  /// Replaces the reserved values with the `count` next ones, and at most `spare` more.
  ///
  /// Spare values are skipped after a change of leader, so they are at most a sixteenth of those that remain before the
  /// limit. A failover therefore neither exhausts a sequence nor starts its next cycle.
  ///
  /// - Returns: The counter to store, or nil if the sequence is exhausted.
  mutating func refill(by rule: SequenceRule, count: Int, spare: Int) -> SequenceCounter? {
    guard let needed = rule.advance(values.counter, by: count) else { return nil }
    let spare = Int(min(UInt64(spare), rule.stepsToLimit(from: needed.counter.value) / 16))
    self.rule = rule
    lastBatch = nil
    // From now on there is a row, to which `release` must be able to return.
    values.counter = values.counter ?? SequenceCounter(value: rule.first, isUsed: false)
    values.count = needed.count + spare
    #if PLANTED_BUGS
      if PlantedBug.reserveNotStored.isPlanted { return needed.counter }
    #endif
    return rule.advance(values.counter, by: values.count)?.counter
  }

  /// Discards the reserved values. Returns the counter to store, or nil if the row is already exact.
  mutating func release() -> SequenceCounter? {
    lastBatch = nil
    return exchange(&values.count, with: 0) > 0 ? values.counter : nil
  }
}

/// Chooses how many values of a sequence are reserved beyond those that are needed.
///
/// The number starts at zero, so a rarely used sequence skips no value in a failover. It grows while reserves are used up
/// quickly, and shrinks when one has lasted long.
struct ReserveSize {
  private var spare = 0
  private var lastRefill: Instant?

  private static let smallest = 32
  private static let largest = 8_192
  private static let factor = 4
  private static let shortLife = Nanoseconds.seconds(10)
  private static let longLife = Nanoseconds.seconds(60)

  var isUnused: Bool { lastRefill == nil }

  /// Records a refill, and returns its number of spare values.
  mutating func noteRefill(at now: Instant) -> Int {
    guard let previous = exchange(&lastRefill, with: now) else { return spare }
    if now - previous < Self.shortLife {
      spare = min(max(spare * Self.factor, Self.smallest), Self.largest)
    } else if now - previous > Self.longLife {
      spare = spare > Self.smallest ? spare / Self.factor : 0
    }
    return spare
  }
}
