import ArgumentParser

/// # fsbench: benchmarks each layer against a reference, on the same machine and in the same run
///
/// **Purpose.** An absolute number says more about the machine than about the program. Each command therefore measures
/// one layer together with a reference that does the same work, and reports the ratio:
///
/// | Layer | Reference |
/// |---|---|
/// | disk, log | fio |
/// | storage engine | LMDB, RocksDB |
/// | recovery | LMDB |
/// | page frames | malloc |
/// | API | nghttpd |
/// | random keys on a cluster | etcd |
/// | transactions | etcd, PostgreSQL, a single-row write |
/// | standby, restore | the same writes without a link, an import |
/// | goodput under overload | the same cluster at its peak |
/// | several lanes | one lane |
/// | checkpoints | the same run between checkpoints |
/// | encryption | an unencrypted cluster |
///
/// - Disk/, Log/, Engine/, Memory/ and Recovery/: the commands that measure one layer.
/// - API/, Keys/, Tables/, Transactions/, Checkpoint/, Cores/, Encryption/, Overload/, Failover/ and Datacenters/: the
///   commands that measure a cluster.
/// - Load/: the load generator.
/// - Support/: measurements, reports and child processes.
///
/// **Method.** A command runs several *rounds* that alternate between FileStore and the reference, so that a slow
/// period affects both. A measurement is the median of its rounds. On a virtual machine, a round with more than 5 % CPU
/// steal (from /proc/stat) is retried, and the report counts the retries. The report also shows the load average,
/// because results from a busy machine mean little.
///
/// **Output.** `--json` prints one object per line with the name, value and unit. If there is a reference, the object
/// also has its value and the ratio FileStore / reference: above 1 is good for rates, and below 1 is good for times.
/// `--check` compares the results with Docs/Thresholds.json and exits with 1 if a threshold is missed. If a reference
/// is not installed, the command names its Debian package and exits with 2.
///
/// **Limitations.** Only `fsbench dc` and `fsbench cores` start clusters. The commands `etcd`, `encryption` and
/// `transactions` of `Tests/Benchmarks/run` start them and then run fsbench, and `fsbench failover` delegates to
/// `ChaosTests`. The load runs on one thread.
@main
struct Fsbench: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "fsbench", abstract: "Benchmark each layer of FileStore against a reference on this machine.",
    subcommands: [
      DiskCommand.self, LogCommand.self, EngineCommand.self, RecoveryCommand.self, APICommand.self, KeysCommand.self,
      CheckpointCommand.self, EncryptionCommand.self, MemoryCommand.self, TablesCommand.self, FailoverCommand.self,
      TransactionsCommand.self, DatacenterCommand.self, OverloadCommand.self, CoresCommand.self,
    ])
}
