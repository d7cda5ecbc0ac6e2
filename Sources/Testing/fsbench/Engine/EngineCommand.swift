import ArgumentParser

/// `fsbench engine`: compares the in-memory store with LMDB and RocksDB on one thread, with the same rows in the same
/// order. Also compares logged inserts with RocksDB. With `--memory`, compares reads of a data set larger than memory
/// with the raw device.
struct EngineCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "engine", abstract: "Insert, read and scan rows, compared with LMDB and RocksDB.",
    discussion: """
      Uses one thread, random 16-byte keys and 100-byte values. engine/insert, engine/read and engine/scan are rates \
      per CPU second, with all rows in memory. LMDB runs without sync and with 1000 rows per transaction. RocksDB is \
      compacted and reads from a warm block cache as large as FileStore's page memory.

      engine/insert-logged is a wall-clock rate, because it waits for the disk. Each group of 256 rows is durable \
      before the next one starts: FileStore uses one journal write and RocksDB a synced WriteBatch. FileStore writes \
      no checkpoint during the run; RocksDB flushes and compacts on two background threads.

      With --memory, the rows take four times the given memory and all rates use the wall clock. memory/read reads \
      random rows on one thread, 32 at a time, bypassing the page cache. Its reference is fio with random 16 KiB reads \
      of the same file at the same depth. memory/hot-read concurrently reads 1 000 hot rows 20 000 times per second \
      with a Zipf distribution; latency is measured from the scheduled time. RocksDB and LMDB read the same rows with \
      32 threads. LMDB is measured only if a control group limits the process to the given memory.
      """)

  @OptionGroup var report: ReportOptions
  @OptionGroup var repetition: RoundsOptions
  @Option(
    help: ArgumentHelp("Number of rows, e.g. 2500, 500K or 10M (default: 1M; four times --memory).", valueName: "count")
  )
  var rows: RowCount?
  @Option(help: ArgumentHelp("Read from disk, with this much memory, e.g. 512MiB or 1GiB.", valueName: "size"))
  var memory: ByteCount?
  @Option(help: ArgumentHelp("Length of one measurement with --memory.", valueName: "seconds")) var seconds = 10.0
  @Option(
    help: ArgumentHelp(
      "On-disk directory for temporary logs and RocksDB files. LMDB uses /dev/shm if available.",
      valueName: "dir"))
  var directory = "."

  func validate() throws {
    guard (1000...100_000_000).contains(rowCount) else {
      throw ValidationError("--rows must be between 1000 and 100M.")
    }
    guard memory.map({ (8 << 20...16 << 30).contains($0.value) }) ?? true else {
      throw ValidationError("--memory must be between 8MiB and 16GiB.")
    }
    guard (0.1...60).contains(seconds) else { throw ValidationError("--seconds must be between 0.1 and 60.") }
  }

  private var rowCount: Int { rows?.value ?? memory.map { PagedComparison.rows(for: $0) } ?? 1_000_000 }

  func run() throws {
    try reportingErrors { () throws(BenchError) in
      let (machine, places) = (Machine(), try EngineDirectories(disk: directory))
      if let memory { try readFromDisk(memory, places, machine) } else { try compare(places, machine) }
    }
  }

  private func compare(_ places: EngineDirectories, _ machine: Machine) throws(BenchError) {
    var comparison = try EngineComparison(rows: Rows(count: rowCount, seed: 16), places: places, machine: machine)
    for _ in 0..<repetition.rounds { try comparison.round() }
    try Report(options: report, prefix: "engine/", machine: machine)
      .print(comparison.measurements, remarks: comparison.remarks)
  }

  private func readFromDisk(_ memory: ByteCount, _ places: EngineDirectories, _ machine: Machine) throws(BenchError) {
    var comparison = PagedComparison(
      rows: rowCount, memory: memory, directory: places.disk, seconds: seconds, machine: machine)
    try comparison.run(rounds: repetition.rounds)
    try Report(options: report, prefix: "memory/", machine: machine)
      .print(comparison.measurements, remarks: comparison.remarks)
  }
}
