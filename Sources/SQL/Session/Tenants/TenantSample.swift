import FSEncoding
import FSPrimitives
import FSSQLTypes
import FSSchema
import Synchronization

/// Chooses the statements and calls of one lane whose tenant is sampled.
///
/// The counter advances by the golden ratio, so every statement of a repeated sequence is chosen equally often. Sessions on worker
/// threads can lose each other's steps, which does no harm.
final class TenantSampleClock: Sendable {
  private let counter = Atomic<UInt32>(0)

  @inline(__always) func advanceAndCheckDue() -> Bool {
    let next = counter.load(ordering: .relaxed) &+ 0x9E37_79B9
    counter.store(next, ordering: .relaxed)
    return next <= UInt32.max / UInt32(TenantSample.period)
  }
}

/// The values of partition keys that one node's statements and calls have used most recently (Docs/Decisions/0341).
///
/// Invariant: it has at most `entriesMax` entries, whose tenants have at most `tenantBytesMax` bytes.
package struct TenantSample: Sendable {
  private struct Entry {
    let storage: Name
    /// Nil if the value is too long.
    let tenant: Name?
    let time: Instant
  }

  /// A ring, in which `next` is the oldest entry once it is full.
  private var entries: [Entry] = []
  private var next = 0

  /// One in this many statements and calls is sampled.
  package static let period = 64
  package static let entriesMax = 4_096
  package static let tenantBytesMax = 256
  /// Older entries do not count.
  package static let window = Nanoseconds.seconds(60)
  /// A report adds up the further tenants of a stored table.
  package static let reportedTenantsMax = 8

  package init() {}

  /// Records that a statement has used `tenant` in the partition with this stored table.
  package mutating func add(_ tenant: String, in storage: String, at now: Instant) {
    let kept = tenant.utf8.count <= Self.tenantBytesMax ? Name(tenant) : nil
    let entry = Entry(storage: Name(storage), tenant: kept, time: now)
    if entries.count < Self.entriesMax {
      entries.append(entry)
    } else {
      entries[next] = entry
      next = (next + 1) % Self.entriesMax
    }
  }

  /// Returns JSON objects with `storage`, `tenant`, and the estimated `calls` in the last `window_ms`. A null tenant stands for all
  /// others of its stored table.
  package func rows(at now: Instant) -> [[UInt8]] {
    // Under load, the ring covers less than the window.
    let isCutShort = entries.count == Self.entriesMax && entries[next].time + Self.window > now
    let covered = isCutShort ? max(now, entries[next].time) - entries[next].time : Self.window
    let byStorage = Dictionary(grouping: entries.filter { $0.time + Self.window > now }, by: \.storage)
    var rows: [[UInt8]] = []
    for storage in byStorage.keys.sorted() {
      let sampled = byStorage[storage] ?? []
      func addRow(_ tenant: Name?, count: Int) {
        var json = JSONObjectWriter()
        json.add("storage", storage.text)
        json.add("tenant", tenant?.text)
        json.add("calls", integer: count * Self.period)
        json.add("window_ms", integer: max(1, covered.wholeMilliseconds))
        rows.append(json.finish())
      }
      let counts = Dictionary(sampled.compactMap(\.tenant).map { ($0, 1) }, uniquingKeysWith: +)
      let busiest = counts.sorted { ($1.value, $0.key) < ($0.value, $1.key) }.prefix(Self.reportedTenantsMax)
      for (tenant, count) in busiest { addRow(tenant, count: count) }
      let others = sampled.count - busiest.reduce(0) { $0 + $1.value }
      if others > 0 { addRow(nil, count: others) }
    }
    return rows
  }
}
