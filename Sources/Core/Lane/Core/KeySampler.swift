import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// Estimates which tables and rows get the most requests on the shards that this node leads.
///
/// Sampling is off until `measure` is called, and ends by itself when the calls stop, so that it normally costs one
/// branch per request. Each window keeps a uniform sample of its requests (Vitter's reservoir algorithm R), and only
/// the requests that enter the sample are parsed.
///
/// Invariant: the reservoir holds at most `samplesMax` entries, and none while sampling is off.
package struct KeySampler {
  /// What a request accesses. A scan has no key.
  struct Access: Hashable {
    let table: TableID
    let key: [UInt8]?
  }

  /// The result of one window. Both lists have the busiest entry first.
  package struct Measurement {
    package var duration = Nanoseconds.zero
    package var requestsPerSecond: UInt64 = 0
    package var tables: [(table: TableID, requestsPerSecond: UInt64)] = []
    package var rows: [(table: TableID, key: [UInt8], requestsPerSecond: UInt64)] = []
  }

  static let samplesMax = 512
  static let windowMin = Nanoseconds.seconds(1)
  static let lifetime = Nanoseconds.seconds(60)
  private static let tablesMax = 20
  private static let rowsMax = 5
  /// A row with fewer samples may have been drawn by chance.
  private static let rowSamplesMin = 8

  private(set) var isOn = false
  private var startedAt = Instant.zero
  private var requests: UInt64 = 0
  /// Nil stands for a request that accesses no user table.
  private var reservoir: [Access?] = []
  private var random = SeededRandom(seed: 1)
  private var latest = Measurement()

  mutating func count(at now: Instant, _ access: () -> Access?) {
    guard now - startedAt < Self.lifetime else { return self = KeySampler() }
    requests += 1
    guard reservoir.count == Self.samplesMax else { return reservoir.append(access()) }
    let slot = Int(random.next() % requests)
    if slot < Self.samplesMax { reservoir[slot] = access() }
  }

  /// Ends the window and starts another, unless it is shorter than `windowMin`. Returns the last window that has ended,
  /// which is empty if sampling was off.
  mutating func measure(at now: Instant) -> Measurement {
    let duration = now - startedAt
    if isOn, duration < Self.windowMin { return latest }
    latest = isOn && duration < Self.lifetime ? summary(duration) : Measurement()
    (isOn, startedAt, requests, reservoir) = (true, now, 0, [])
    return latest
  }

  private func summary(_ duration: Nanoseconds) -> Measurement {
    let total = requests * 1000 / UInt64(duration.wholeMilliseconds)
    func rate(_ samples: Int) -> UInt64 { total * UInt64(samples) / UInt64(reservoir.count) }
    let accesses = reservoir.compactMap { $0 }
    let rows = Self.ranked(accesses.filter { $0.key != nil }).prefix(Self.rowsMax)
    return Measurement(
      duration: duration, requestsPerSecond: total,
      tables: Self.ranked(accesses.map(\.table)).prefix(Self.tablesMax).map { ($0.value, rate($0.count)) },
      rows: rows.filter { $0.count >= Self.rowSamplesMin }.map { ($0.value.table, $0.value.key ?? [], rate($0.count)) })
  }

  /// Returns the distinct values, most frequent first.
  private static func ranked<Value: Hashable>(_ values: [Value]) -> [(value: Value, count: Int)] {
    var counts: [Value: Int] = [:]
    for value in values { counts[value, default: 0] += 1 }
    return values.compactMap { value in counts.removeValue(forKey: value).map { (value: value, count: $0) } }
      .sorted { $0.count > $1.count }
  }
}

extension KeySampler.Access {
  /// Fails for system tables and SQL's catalogs, of which every statement reads the same row. A request for several
  /// rows counts for its first.
  init?(_ operation: Operation, in catalog: Catalog) {
    guard let found = catalog.table(of: operation), !found.id.isSystem, !Self.isSQLCatalog(found.name)
    else { return nil }
    guard !operation.isScan, case .at(let key)? = found.place(of: operation) else {
      self.init(table: found.id, key: nil)
      return
    }
    self.init(table: found.id, key: key)
  }

  /// Like the initializer for an operation, for a direct call with this state key.
  init?(_ key: UnsafeRawBufferPointer, isScan: Bool, in catalog: Catalog) {
    guard let found = catalog.table(StateKey.table(of: key)), !Self.isSQLCatalog(found.name) else { return nil }
    self.init(table: found.id, key: isScan ? nil : Array(key.rest(StateKey.rowPrefixBytes)))
  }

  /// A catalog is stored as `sql.catalog` or `sql.TOKEN.catalog`, and a table as `sql.TOKEN.OID.NAME`.
  private static func isSQLCatalog(_ name: String) -> Bool {
    name.hasPrefix(KeyValueTable.namePrefix) && name.utf8.count { $0 == UInt8(ascii: ".") } < 3
  }
}
