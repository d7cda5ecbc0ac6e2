import ArgumentParser
import Foundation

/// `fsbench recovery`: measures startup time after a crash.
struct RecoveryCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "recovery", abstract: "Benchmark crash recovery against LMDB.",
    discussion: """
      Generates the data of killed single-node clusters, then starts a node on each: the node verifies and locks the \
      data directory, reads the log and applies every command. Keys are random.

      recovery/log-1GiB is the time to recover 1 GiB of log with 1 KiB rows and no checkpoint. recovery/rows-100/lmdb \
      is the rate for 100-byte rows, compared with LMDB inserting the same rows (no sync, 1000 per transaction). Both \
      exclude the election timeout and the creation of a new segment. recovery/store-5GiB is the total time from \
      startup to the first read response, with 5 GiB of checkpointed rows and 10 MiB of log.
      """)

  @OptionGroup var report: ReportOptions
  @OptionGroup var repetition: RoundsOptions
  @Option(help: ArgumentHelp("Directory for temporary data.", valueName: "dir")) var directory = "."
  @Option(help: ArgumentHelp("Size of the log with rows of 1 KiB.", valueName: "MiB")) var log: UInt64 = 1024
  @Option(help: ArgumentHelp("Number of 100-byte rows.", valueName: "count")) var rows = 1_000_000
  @Option(help: ArgumentHelp("Size of the rows in the large store.", valueName: "MiB")) var store = 5120
  @Option(
    name: .customLong("lmdb-directory"),
    help: ArgumentHelp("Directory for LMDB's temporary file (default: /dev/shm, in memory).", valueName: "dir"))
  var lmdbDirectory: String?

  func validate() throws {
    guard (1...65_536).contains(log) else { throw ValidationError("--log must be between 1 and 65536.") }
    guard (1000...100_000_000).contains(rows) else {
      throw ValidationError("--rows must be between 1000 and 100000000.")
    }
    guard (1...65_536).contains(store) else { throw ValidationError("--store must be between 1 and 65536.") }
  }

  func run() throws {
    try reportingErrors { () throws(BenchError) in
      let machine = Machine()
      let library = try LMDBLibrary()
      let place = lmdbDirectory ?? (access("/dev/shm", W_OK) == 0 ? "/dev/shm" : directory)
      let comparison = try RecoveryComparison(logMiB: log, rows: rows, storeMiB: store, directory: directory)
      for _ in 0..<repetition.rounds { try comparison.round(machine, library, place) }
      try Report(options: report, prefix: "recovery/", machine: machine)
        .print(comparison.measurements, remarks: comparison.remarks)
    }
  }
}
