import FSRing

/// Compares engines that have a quarter of their rows in memory: first the store against the raw device (fio on the
/// same file), then RocksDB and LMDB with the same rows.
struct PagedComparison {
  static let depth = 32
  /// Pages get three quarters of the memory. The rest is for the page table and everything else.
  private static let share = (3, 4)
  private static let hotRows = 1_000
  private static let hotPerSecond = 20_000

  let rows: NumberedRows
  let memory: ByteCount
  let directory: String
  let seconds: Double
  let machine: Machine

  private var pages = 0
  private var ours: [PagedReads.Result] = []
  private var device: [Fio.Result] = []
  private var rocksdb: [Double] = []
  private var lmdb: [Double] = []

  init(rows: Int, memory: ByteCount, directory: String, seconds: Double, machine: Machine) {
    self.rows = NumberedRows(count: rows)
    (self.memory, self.directory, self.seconds, self.machine) = (memory, directory, seconds, machine)
  }

  /// Returns the number of rows whose keys and values total four times `memory`.
  static func rows(for memory: ByteCount) -> Int { 4 * memory.value / NumberedRows.byteCount(rows: 1) }

  private var pageMemory: Int { memory.value / Self.share.1 * Self.share.0 }

  /// Whether a control group enforces the memory limit. LMDB reads through the page cache, so only the kernel can limit
  /// its memory.
  private var isLimited: Bool { MemoryLimit.current.controlGroup.map { $0 <= memory.value } ?? false }

  mutating func run(rounds: Int) throws(BenchError) {
    let (fio, rocks, lightning) = (try Fio(), try RocksDBLibrary(), try LMDBLibrary())
    try measureOurs(fio, rounds)
    rocksdb = try measure(rounds) { comparison throws(BenchError) in
      try RocksDBEngine(
        library: rocks, under: comparison.directory, .init(cacheBytes: comparison.pageMemory, isPaged: true))
    }
    guard isLimited else { return }
    lmdb = try measure(rounds) { comparison throws(BenchError) in
      try PagedLMDB(library: lightning, under: comparison.directory, rows: comparison.rows.count)
    }
  }

  // MARK: - Measuring: load, warm up, then run the rounds

  private mutating func measureOurs(_ fio: Fio, _ rounds: Int) throws(BenchError) {
    let target = try PagedStore(under: directory, rows: rows, memoryBytes: pageMemory)
    let plan = PagedReads.Plan(
      depth: Self.depth, hotRows: min(Self.hotRows, rows.count), hotPerSecond: Self.hotPerSecond)
    let reads = try PagedReads(target, plan: plan)
    pages = target.pages
    _ = try reads.run(seconds: seconds)
    for _ in 0..<rounds {
      ours.append(try machine.measure { () throws(BenchError) in try reads.run(seconds: seconds) })
      device.append(
        try machine.measure { () throws(BenchError) in
          try fio.run(
            .randomRead, file: target.file.file.path, blockBytes: PagedStore.pageBytes, depth: Self.depth,
            seconds: seconds)
        })
    }
  }

  private func measure(
    _ rounds: Int, _ make: (PagedComparison) throws(BenchError) -> any BlockingEngine
  ) throws(BenchError) -> [Double] {
    let engine = try make(self)
    try engine.load(rows)
    let reads = ThreadedReads(engine, rows: rows)
    _ = try reads.run(threads: Self.depth, seconds: seconds)
    var rates: [Double] = []
    for _ in 0..<rounds {
      rates.append(
        try machine.measure { () throws(BenchError) in try reads.run(threads: Self.depth, seconds: seconds) })
    }
    return rates
  }

  // MARK: - Results

  var measurements: [BenchMeasurement] {
    let references = [("fio", device.map(\.perSecond)), ("rocksdb", rocksdb), ("lmdb", lmdb)]
    let reads = references.filter { !$0.1.isEmpty }.map { name, rates in
      BenchMeasurement(
        name: "memory/read/\(name)", value: ours.map(\.perSecond).median, unit: .perSecond,
        reference: .init(name: name, value: rates.median))
    }
    return reads
      + [hot("p50") { $0.percentile(0.5) }, hot("p99") { $0.percentile(0.99) }, hot("p99.9") { $0.percentile(0.999) }]
  }

  private func hot(_ name: String, _ value: (Latencies) -> Double) -> BenchMeasurement {
    BenchMeasurement(name: "memory/hot-read/\(name)/latency", value: ours.map { value($0.hot) }.median, unit: .seconds)
  }

  var remarks: [String] {
    let arrived = ours.map(\.pagesPerSecond).median
    let hits = ours.map { 100 * Double($0.hotHits) / Double(max(1, $0.hot.count)) }.median
    let limit = "LMDB was not measured: this process is not limited to \(memory), so the page cache would favor it"
    return [
      "\(rows.count) rows on \(pages) pages of 16 KiB, \(memory) of memory, \(Self.depth) reads at a time",
      "\(Int(arrived)) pages/s read from disk; "
        + "\(Self.hotPerSecond) reads/s of \(Self.hotRows) hot rows concurrently, \(Int(hits)) % of them from memory",
      "fio alone: P99 \(Int(device.map(\.p99).median * 1e6)) µs, using \(Fio.hasHugePages ? "huge" : "ordinary") pages",
    ] + (lmdb.isEmpty ? [limit] : [])
  }
}
