import ArgumentParser
import FSServer
import FSServerSQL
import Glibc
import Logging

/// Runs one node. Settings come from the file, the environment and flags; later sources take precedence.
@main
struct Filestored: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "filestored", abstract: "Runs one node of a FileStore cluster.",
    discussion: """
      Settings are read from the configuration file, the environment (FILESTORED_DISK_LIMIT for disk-limit) and \
      flags; later sources take precedence. `fscluster init` writes a file for each node. SIGTERM shuts the node \
      down gracefully; a second SIGTERM stops it immediately. SIGHUP reloads certificates and keys, and reopens \
      the log.

      To try FileStore, run `filestored --dev`. It needs no configuration.
      """,
    version: Boot.version)

  @Option(help: "Path of the YAML configuration file.") var config: String?
  @Flag(help: "Validate the configuration, print the effective settings and exit.") var check = false
  @Flag(
    help: """
      Run a cluster of one node for development, and print its password. --data is then the directory for all its files \
      (default: ./filestore-dev), and --address is 127.0.0.1:7101 by default.
      """)
  var dev = false

  @Option(help: "Name of the cluster.") var cluster: String?
  @Option(help: "Name of this node: n1, n2, …") var node: String?
  @Option(help: "This node's address, the default of --listen and --advertise: HOST:PORT.") var address: String?
  @Option(help: "Address to listen on, such as 0.0.0.0:7101.") var listen: String?
  @Option(help: "Address that other nodes and clients connect to: HOST:PORT.") var advertise: String?
  @Option(help: "Data directory.") var data: String?
  @Option(help: "Directory with nodes.pem and clients.pem.") var ca: String?
  @Option(help: "This node's certificate.") var certificate: String?
  @Option(help: "This node's private key.") var key: String?
  @Option(help: "All nodes: n1=HOST:PORT,n2=HOST:PORT,…") var peers: String?
  @Option(help: "Number of event loop threads. The default is the number of available CPUs.") var cores: String?
  @Option(help: "Pin threads to cores: on or off.") var pin: String?
  @Option(help: "Where SQL sessions run: auto, or spread over the lanes.") var sessionLanes: String?
  @Option(help: "Memory budget of the whole process, such as 4GiB.") var memory: String?
  @Option(help: "Memory for the definitions and statistics of all SQL databases, such as 256MiB.")
  var catalogMemory: String?
  @Option(help: "Maximum number of client connections.") var connections: String?
  @Option(help: "Serve reads under leases, which need a clock that never stops: on or off.") var leases: String?
  @Option(help: "Election timeout, such as 2s. It overrides a shorter one of the cluster.") var electionTimeout: String?
  @Option(help: "How long the event loop polls before sleeping under load, such as 200us, or off.")
  var busyPoll: String?
  @Option(help: "How long old row versions are retained, such as 15m.") var historyRetention: String?
  @Option(help: "How many dropped or replaced tables and indexes are kept for that time.") var retiredTables: String?
  @Option(help: "How long a change feed can be resumed, such as 5m.") var changeRetention: String?
  @Option(help: "The changes that one shard retains at most, such as 1GiB.") var changeRetentionSize: String?
  @Option(help: "Roll back a transaction after this time without a request, such as 60s.") var transactionIdleTimeout:
    String?
  @Option(help: "Roll back a transaction that has been open for this long, such as 1h.") var transactionTimeout: String?
  @Option(help: "Maximum size of the rows that one transaction writes, such as 1GiB.") var transactionSize: String?
  @Option(help: "Period in which all data on disk is read and verified, such as 168h, or off.")
  var scrubEvery: String?
  @Option(help: "Rate limit for copying replicas while no write waits for them, such as 32MiB/s.") var catchUpRate:
    String?
  @Option(help: "Maximum size of each lane's log, such as 256MiB, or auto.") var logLimit: String?
  @Option(help: "Raw device for the page file and the log, prepared by `fscluster format`.") var device: String?
  @Option(help: "Maximum disk usage, such as 50GiB.") var diskLimit: String?
  @Option(help: "File with the master key for encryption at rest.") var encryptionKeyFile: String?
  @Option(help: "Join an encrypted cluster without a master key: on or off.") var allowPlaintext: String?
  @Option(help: "This node's datacenter. Replicas are spread across datacenters first.") var datacenter: String?
  @Option(help: "Prefer this node as shard leader: on or off.") var preferLeading: String?
  @Option(help: "This node's failure zone. Replicas are spread across zones.") var zone: String?
  @Option(help: "Split, merge and rebalance shards automatically: on or off.") var balance: String?
  @Option(help: "Size up to which an SQL database stays in one shard, such as 100GiB, or auto.")
  var databaseShardSize: String?
  @Option(help: "How long a node may be unreachable before its replicas are rebuilt elsewhere, such as 5m.")
  var deadAfter: String?
  @Option(help: "URL of an OTLP/HTTP receiver for traces, such as http://localhost:4318.") var otlpEndpoint: String?
  @Option(help: "File with the CA certificates of an https receiver for traces.") var otlpCa: String?
  @Option(help: "Directory with the files that a subscription may name.") var subscriptionFiles: String?
  @Option(help: "Directory with the control files and scripts of extensions.") var extensionDirectory: String?
  @Option(help: "Fraction of the requests without a traceparent that are traced, from 0 to 1.") var traceSample: String?
  @Option(help: "Fault injection, for tests: on or off.") var faults: String?
  @Option(help: "Disable TLS (loopback addresses only): on or off.") var insecure: String?
  @Option(help: "Log level (debug, info, warning, error), or LEVEL:FILE.") var log: String?
  @Option(help: "Log format: text or json.") var logFormat: String?
  @Option(help: "Log the SQL statements that take at least this long, such as 250ms, or off.")
  var slowStatement: String?
  @Option(help: "Refresh the statistics of SQL tables automatically: on or off.") var autoAnalyze: String?
  @Option(help: "End an SQL session that is idle in a transaction for this long, such as 5m, or off.")
  var idleInTransactionSessionTimeout: String?
  @Option(help: "End an SQL session that is idle outside a transaction for this long, such as 8h, or off.")
  var idleSessionTimeout: String?

  func validate() throws {
    if dev, config != nil || check { throw ValidationError("--dev cannot be combined with --config or --check.") }
  }

  func run() throws {
    if dev { throw ExitCode(DevelopmentMode(flags: flags).run()) }
    let code = runNode(config: config, flags: flags, checkOnly: check, sql: SharedSessionState.self)
    if code != 0 { throw ExitCode(code) }
  }

  private var flags: [(Setting, String)] {
    let given: [(Setting, String?)] = [
      (.cluster, cluster), (.node, node), (.address, address), (.data, data), (.ca, ca), (.certificate, certificate),
      (.key, key), (.peers, peers), (.cores, cores), (.pin, pin), (.sessionLanes, sessionLanes), (.memory, memory),
      (.catalogMemory, catalogMemory), (.retiredTables, retiredTables),
      (.leases, leases), (.busyPoll, busyPoll), (.historyRetention, historyRetention), (.scrubEvery, scrubEvery),
      (.changeRetention, changeRetention), (.changeRetentionSize, changeRetentionSize), (.device, device),
      (.diskLimit, diskLimit), (.encryptionKeyFile, encryptionKeyFile), (.faults, faults), (.insecure, insecure),
      (.datacenter, datacenter), (.zone, zone), (.preferLeading, preferLeading), (.balance, balance), (.log, log),
      (.catchUpRate, catchUpRate), (.logLimit, logLimit), (.deadAfter, deadAfter), (.listen, listen),
      (.advertise, advertise),
      (.connections, connections), (.logFormat, logFormat), (.transactionIdleTimeout, transactionIdleTimeout),
      (.otlpEndpoint, otlpEndpoint), (.otlpCA, otlpCa), (.traceSample, traceSample),
      (.subscriptionFiles, subscriptionFiles), (.extensionDirectory, extensionDirectory),
      (.databaseShardSize, databaseShardSize),
      (.transactionTimeout, transactionTimeout), (.transactionSize, transactionSize), (.slowStatement, slowStatement),
      (.autoAnalyze, autoAnalyze), (.idleInTransactionSessionTimeout, idleInTransactionSessionTimeout),
      (.idleSessionTimeout, idleSessionTimeout), (.allowPlaintext, allowPlaintext), (.electionTimeout, electionTimeout),
    ]
    return given.compactMap { setting, text in text.map { (setting, $0) } }
  }
}
