import FSPrimitives
import FSRing
import Foundation

/// A stopwatch for CPU time and for wall-clock time, which includes waiting for the disk.
private struct Stopwatch {
  private let began = bootTime()
  private let cpuBegan = Stopwatch.cpuTime()

  var seconds: Double { Double((bootTime() - began).rawValue) / 1e9 }
  var cpuSeconds: Double { Stopwatch.cpuTime() - cpuBegan }

  private static func cpuTime() -> Double {
    var time = timespec()
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
    return Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
  }
}

/// Collects the results of all rounds. Each round runs the large log, the small rows, LMDB and the large store.
final class RecoveryComparison {
  private struct Start {
    var openSeconds: Double
    var applySeconds: Double
    var cpuSeconds: Double
    /// The peak memory of the process, and the part used by pages.
    var memoryBytes: UInt64
    var pageBytes: Int
    var seconds: Double { openSeconds + applySeconds }
  }

  /// Seconds since the start.
  private struct Serving {
    var opened: Double
    var listens: Double
    var answered: Double
    var cpuSeconds: Double
  }

  private static let largeRowBytes = 1024
  /// The size of the log after the large store's checkpoint.
  private static let smallLogMiB = 10

  private let logName: String
  private let storeName: String
  private let rows: Rows
  private let large: KilledNode
  private let small: KilledNode
  private let stored: KilledNode
  private var largeStarts: [Start] = []
  private var smallStarts: [Start] = []
  private var servings: [Serving] = []
  private var reference: [Double] = []

  init(logMiB: UInt64, rows count: Int, storeMiB: Int, directory: String) throws(BenchError) {
    logName = "recovery/log-" + Self.size(Int(logMiB))
    storeName = "recovery/store-" + Self.size(storeMiB)
    let many = Rows(count: Int(logMiB) << 10, seed: 17, isText: true)
    large = try KilledNode(
      under: directory, rows: many, valueBytes: Self.largeRowBytes - Rows.keyBytes, logBytes: logMiB << 20)
    rows = Rows(count: count, seed: 18, isText: true)
    // The command and entry overhead is less than 100 bytes per row.
    small = try KilledNode(
      under: directory, rows: rows, valueBytes: Rows.valueBytes, logBytes: UInt64(count) * 256 + 1 << 20)
    precondition(small.rows == count, "the log must hold all rows")
    let few = Rows(count: Self.smallLogMiB << 10, seed: 19, isText: true)
    stored = try KilledNode(
      under: directory, stored: storeMiB << 10, rows: few, valueBytes: Self.largeRowBytes - Rows.keyBytes,
      logBytes: UInt64(Self.smallLogMiB) << 20)
    // Start once to grow the page file, as a killed node would already have done.
    for killed in [large, small] { _ = try start(killed) }
  }

  private static func size(_ mebibytes: Int) -> String {
    mebibytes % 1024 == 0 ? "\(mebibytes / 1024)GiB" : "\(mebibytes)MiB"
  }

  /// Runs one round. Nodes stop before their first checkpoint, so every round recovers the same data.
  func round(_ machine: Machine, _ library: LMDBLibrary, _ place: String) throws(BenchError) {
    largeStarts.append(try machine.measure { () throws(BenchError) in try start(large) })
    smallStarts.append(try machine.measure { () throws(BenchError) in try start(small) })
    reference.append(
      try machine.measure { () throws(BenchError) in
        let engine = try LMDBEngine(library: library, under: place, rows: rows.count)
        let watch = Stopwatch()
        try engine.insert(rows)
        return watch.seconds
      })
    servings.append(try machine.measure { () throws(BenchError) in try serve() })
  }

  /// Measures startup as a client sees it: in wall-clock time and including the election timeout.
  private func serve() throws(BenchError) -> Serving {
    let watch = Stopwatch()
    let node = try RecoveringNode(stored, skipsWaits: false)
    let opened = watch.seconds
    try node.begin()
    let listens = watch.seconds
    try node.readStoredRow(stored.storedRows / 2)
    return Serving(
      opened: opened, listens: listens, answered: watch.seconds, cpuSeconds: watch.cpuSeconds)
  }

  private func start(_ killed: KilledNode) throws(BenchError) -> Start {
    PeakMemory.reset()
    let opening = Stopwatch()
    let node = try RecoveringNode(killed, skipsWaits: true)
    var start = Start(
      openSeconds: opening.seconds, applySeconds: 0, cpuSeconds: opening.cpuSeconds, memoryBytes: 0,
      pageBytes: 0)
    try node.begin()
    let applying = Stopwatch()
    try node.apply()
    start.applySeconds = applying.seconds
    start.cpuSeconds += applying.cpuSeconds
    (start.memoryBytes, start.pageBytes) = (PeakMemory.bytes, node.pageBytes)
    return start
  }

  var measurements: [BenchMeasurement] {
    let count = Double(rows.count)
    return [
      BenchMeasurement(name: logName, value: largeStarts.map(\.seconds).median, unit: .seconds),
      BenchMeasurement(
        name: "recovery/rows-100/lmdb", value: smallStarts.map { count / $0.seconds }.median, unit: .perSecond,
        reference: .init(name: "lmdb", value: reference.map { count / $0 }.median)),
      BenchMeasurement(name: storeName, value: servings.map(\.answered).median, unit: .seconds),
    ]
  }

  var remarks: [String] {
    [
      remark("rows of 1 KiB", large, largeStarts) + memory, remark("rows of 100 bytes", small, smallStarts),
      String(
        format: "%d stored rows of 1 KiB, %d in the log: read in %.3f s, ready after %.3f s, first reply after %.3f s, "
          + "%.3f s of CPU",
        stored.storedRows, stored.rows, servings.map(\.opened).median, servings.map(\.listens).median,
        servings.map(\.answered).median, servings.map(\.cpuSeconds).median),
    ]
  }

  /// The memory use of the first start. Later starts reuse memory that the process already holds.
  private var memory: String {
    guard let first = largeStarts.first else { return "" }
    return "; at most \(first.memoryBytes >> 20) MiB of memory, \(first.pageBytes >> 20) MiB of it pages"
  }

  private func remark(_ what: String, _ killed: KilledNode, _ starts: [Start]) -> String {
    "\(killed.rows) \(what), \(killed.logBytes >> 20) MiB of log: "
      + String(
        format: "read and applied in %.2f s, the rest applied in %.2f s, %.2f s of CPU",
        starts.map(\.openSeconds).median, starts.map(\.applySeconds).median, starts.map(\.cpuSeconds).median)
  }
}
