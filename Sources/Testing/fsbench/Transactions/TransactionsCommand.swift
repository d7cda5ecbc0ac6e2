import ArgumentParser
import FileStoreClient

/// `fsbench tx`: compares transactions on a running FileStore cluster with etcd, PostgreSQL and single-row writes.
struct TransactionsCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "tx", abstract: "Transactions on a running cluster, compared with etcd and PostgreSQL.",
    discussion: """
      Each client has its own connection to the leader. Every workload increments counters, and a run fails unless \
      their sum rises by the number of commits. The names of FileStore's three tables start with --table. \
      `Tests/Benchmarks/run transactions` starts all three systems and runs this command.

      tx/one-shard is the commit rate of 16 clients that increment random rows and retry after a conflict. FileStore \
      runs serializable transactions, which a GET begins and a PUT commits. \
      etcd gets a linearizable KV/Range, and then a KV/Txn \
      that compares mod_revision. tx/one-shard/conditional sends FileStore the same two calls as etcd: GET, and then \
      PUT with if-match.

      tx/two-shard/latency is one client's median latency of the commit call, after the transaction has inserted one \
      row into each of two shards. The shards have different leaders, and the first leader is the coordinator. The \
      reference is a PUT into the first shard outside a transaction.

      tx/hot-row is the commit rate of 64 clients that increment the same row at read committed, and lock the row when \
      they read it. An abort fails the run. PostgreSQL gets BEGIN, SELECT FOR UPDATE, UPDATE and COMMIT from pgbench \
      as prepared statements. Its table fsbench_counters is replaced.
      """)

  @OptionGroup var report: ReportOptions
  @OptionGroup(title: "FileStore") var cluster: FileStoreOptions
  @Option(help: ArgumentHelp("etcd's leader, http://HOST:PORT.", valueName: "url")) var etcd: String?
  @Option(help: ArgumentHelp("PostgreSQL's primary, as a libpq connection string.", valueName: "url"))
  var postgres: String?
  @Option(help: ArgumentHelp("Rounds that alternate between FileStore and the references.", valueName: "count"))
  var rounds = 3
  @Option(help: ArgumentHelp("Length of one run, in whole seconds.", valueName: "seconds")) var seconds = 3
  @Option(help: ArgumentHelp("Number of counters.", valueName: "count")) var rows = 10_000

  private var etcdEndpoint: Endpoint? { etcd.flatMap { Endpoint($0) } }

  func validate() throws {
    if etcd != nil, etcdEndpoint?.isSecure != false { throw ValidationError("--etcd must be http://HOST:PORT.") }
    guard (1...100).contains(rounds) else { throw ValidationError("--rounds must be between 1 and 100.") }
    guard (1...60).contains(seconds) else { throw ValidationError("--seconds must be between 1 and 60.") }
    guard (1...20_000).contains(rows) else { throw ValidationError("--rows must be between 1 and 20000.") }
  }

  func run() throws {
    try reportingErrors { () throws(BenchError) in
      let machine = Machine()
      let settings = CounterSettings(rows: UInt64(rows), seconds: seconds)
      let comparison = TransactionComparison(
        fileStore: try FileStoreCounters(try cluster.place(), tls: try cluster.makeTLS(), settings: settings),
        etcd: try etcdEndpoint.map { (leader) throws(BenchError) in try EtcdCounters(leader, settings: settings) },
        postgres: try postgres.map { (primary) throws(BenchError) in try PostgresCounters(primary, settings: settings) }
      )
      let measurements = try comparison.measure(rounds: rounds, on: machine)
      try Report(options: report, prefix: "tx/", machine: machine).print(measurements, remarks: [])
    }
  }
}
