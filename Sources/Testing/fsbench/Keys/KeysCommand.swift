import ArgumentParser

/// `fsbench keys`: compares random-key loads on running FileStore and etcd clusters. Unlike a single key, random keys
/// touch different pages with each request and exercise deep trees and full checkpoints.
struct KeysCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "keys", abstract: "Writes and reads of random keys of a running cluster, compared with etcd.",
    discussion: """
      First loads all keys into both systems in key order, with 500 rows per request (/v1/batch) and 128 puts per \
      transaction (KV/Txn, etcd's limit). Each round then writes (PUT; gRPC KV/Put) and reads (linearizable GET; \
      KV/Range) with every shape. Keys are uniformly random and identical for both systems, and values have 100 bytes. \
      A run fails unless every read returns the expected value, the system's own counters rise by the number of \
      requests and, for writes, the disks were flushed often enough.

      2 000 000 keys (about 300 MB per replica) far exceed the CPU caches and still load within minutes. A FileStore \
      node needs more than its default 256MiB for pages (setting memory; a checkpoint starts when three eighths are \
      dirty). For many rounds, etcd needs more than its default 2 GiB (--quota-backend-bytes).

      Restart the etcd nodes between --fill-only and --filled, as `Tests/Benchmarks/run etcd` does. On every read, \
      etcd 3.4 copies a buffer sized for the most writes it has ever had between two commits. Loading enlarges this \
      buffer and makes reads several times slower.

      keys/write/CxM and keys/read/CxM are rates. …/latency is the mean latency, also given as …/latency/p50, p99, \
      p99.9 and max. …/cpu is the CPU time of the system's processes per request. With --rate, requests arrive at a \
      fixed rate and latency is measured from their arrival. http:// is unencrypted, and https:// uses TLS 1.3.

      With --half-load, each round ends with reads that arrive at half of the best rate that each system has reached \
      in that round: half-load/read, with the same latencies.
      """)

  @OptionGroup var report: ReportOptions
  @OptionGroup var repetition: RoundsOptions
  @OptionGroup(title: "Systems") var systems: KeysSystemsOptions
  @OptionGroup(title: "Load") var load: KeysLoadOptions
  @Flag(help: "Also measure reads at half of each system's peak rate.") var halfLoad = false

  func validate() throws {
    if halfLoad, load.rate != nil { throw ValidationError("--half-load finds its own rate; omit --rate.") }
  }

  func run() throws {
    try reportingErrors { () throws(BenchError) in
      let machine = Machine()
      let tls = try systems.makeTLS()
      var settings = load.settings
      settings.includesHalfLoad = halfLoad
      let comparison = KeysComparison(try systems.make(tls: tls), tls: tls, settings: settings, machine: machine)
      if !load.filled { try comparison.fill() }
      try comparison.checkFilled()
      if load.fillOnly { return }
      for _ in 0..<repetition.rounds { try comparison.round() }
      try Report(options: report, prefix: "keys/", machine: machine).print(comparison.measurements, remarks: [])
    }
  }
}
