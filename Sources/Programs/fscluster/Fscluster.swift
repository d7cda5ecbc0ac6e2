import ArgumentParser
import FSAdmin
import FSPrimitives

/// `fscluster`: creates local clusters, starts and stops their nodes, administers clusters, and imports, exports,
/// backs up and restores data.
///
/// **How it works.** Most commands have a file each. Commands that work on a directory (`init`, `start`, `stop`,
/// `restart`, `format`, `inspect`, `verify`, `dump`, `keys`) need no running node. The others are ordinary API clients
/// that use `FileStoreClient`. `join`, `remove` and `replace` do both (see `Members`).
///
/// - Commands/: the commands' arguments and steps, by subject.
/// - Shared/: the options and environment variables that locate a cluster, and the suggestions for an unknown command.
/// - Cluster/: a cluster's directory, and the processes of its nodes.
/// - Development/: the cluster of `filestored --dev`.
/// - Members/ and Kubernetes/: joining and removing nodes, by hand or from a pod.
/// - Access/, Audit/, Certificates/, Compliance/ and Keys/: the parts of the security commands.
/// - Rows/, Export/, Shards/ and Transactions/: the parts of the commands that work on data.
/// - Status/ and Diagnostics/: the status report, and the commands `doctor`, `top`, `profile` and `debug-bundle`.
/// - Check/: the command `check`, and its stored result.
/// - Sizes/: the command `sizes`.
/// - Rehearsal/: the command `backup rehearse`, and its scratch node.
/// - Rewrites/: the commands that start an online rewrite.
/// - Locks/: the commands `lock`, `locks` and `leases`.
/// - Watches/: the command `watches`.
/// - Settings/: the commands for the cluster settings.
/// - Datacenters/ and Upgrades/: the commands for a standby, a witness and a rolling upgrade.
///
/// **Conventions.** Results go to standard output, and everything else to standard error. The exit code is 0 for
/// success, 1 for failure, 2 for a usage or environment error that changed nothing, and higher for the other cases of
/// `CommandError.Outcome`. Errors include a hint about what to do next.
@main
struct Fscluster: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "fscluster",
    abstract: "Create, run and administer FileStore clusters.",
    discussion: """
      Commands locate the cluster from, in order: --directory; --endpoints, --ca and --token; FS_ENDPOINTS, \
      FS_CA and FS_TOKEN; FS_DIRECTORY; or ./filestore. Commands that work on the cluster's files, such as start and \
      stop, need its directory. FS_USER and FS_PASSWORD can replace FS_TOKEN.

      Exit codes: 0 success, 1 failure, 2 usage or environment error (nothing was changed), 3 the cluster is degraded, \
      4 not found, 5 a condition failed.
      """,
    version: releaseVersion,
    groupedSubcommands: [
      CommandGroup(
        name: "Cluster",
        subcommands: [
          Init.self, Start.self, Stop.self, Restart.self, Status.self, Ready.self, SettingsCommand.self, Upgrade.self,
        ]),
      CommandGroup(
        name: "Data",
        subcommands: [
          SQLCommand.self, TablesCommand.self, GetCommand.self, PutCommand.self, InsertCommand.self,
          IncrementCommand.self, DeleteCommand.self, DeleteRangeCommand.self, ScanCommand.self,
        ]),
      CommandGroup(name: "Import and export", subcommands: [Import.self, Export.self, Migrate.self]),
      CommandGroup(
        name: "Change feed and lock",
        subcommands: [
          WatchCommand.self, WatchesCommand.self, Bookmarks.self, Bookmarks.Deprecated.self, LockCommand.self,
          LocksCommand.self, LeasesCommand.self, LockGuard.self,
        ]),
      CommandGroup(
        name: "Backup and recovery",
        subcommands: [
          BackupCommand.self, RestoreCommand.self, Snapshots.self, DatacenterCommand.self, Recover.self,
          ClockCommand.self,
        ]),
      CommandGroup(
        name: "Diagnostic",
        subcommands: [
          DoctorCommand.self, TopCommand.self, TransactionsCommand.self, SizesCommand.self, CheckCommand.self,
          ProfileCommand.self, DebugBundleCommand.self,
        ]),
      CommandGroup(
        name: "Security",
        subcommands: [
          Users.self, Roles.self, Grant.self, Revoke.self, Token.self, Certs.self, Keys.self, AuditCommand.self,
          Compliance.self,
        ]),
      CommandGroup(
        name: "Membership", subcommands: [MembersCommand.self, Join.self, Remove.self, Replace.self, Drain.self]),
      CommandGroup(
        name: "Shard",
        subcommands: [
          Shards.self, Replicas.self, Leader.self, Split.self, Merge.self, Detach.self, Move.self, Jobs.self,
        ]),
      CommandGroup(
        name: "Online rewrite",
        subcommands: [
          RewriteCommand.self, DistributeCommand.self, UndistributeCommand.self, SplitGroupCommand.self,
          IsolateCommand.self,
        ]),
      CommandGroup(name: "Stopped node", subcommands: [Inspect.self, Verify.self, Dump.self, FormatCommand.self]),
      CommandGroup(name: "Other", subcommands: [Kubernetes.self, CompletionCommand.self, DevelopmentCommand.self]),
    ])

  static func main() {
    do {
      try checkArgumentEncoding()
      try CommandNames.check(Array(CommandLine.arguments.dropFirst()))
      var command = try parseAsRoot()
      try command.run()
      try Console.checkOutput()
    } catch let error as CommandError {
      Console.write(Array(error.text.utf8), to: 2)
      exit(withCode: error.outcome.rawValue)
    } catch {
      finish(error)
    }
  }

  /// Swift replaces invalid UTF-8 in arguments with U+FFFD, which would silently select another key or file.
  private static func checkArgumentEncoding() throws(CommandError) {
    for index in 1..<max(1, Int(CommandLine.argc)) {
      guard let argument = CommandLine.unsafeArgv[index], String(validatingCString: argument) == nil else { continue }
      throw .usage("argument \(index) is not valid UTF-8")
    }
  }

  /// Prints help or the version to standard output and exits with 0, or prints a usage error and exits with 2.
  private static func finish(_ error: any Error) -> Never {
    let text = fullMessage(for: error)
    guard exitCode(for: error) != .success else {
      Console.out(text)
      exit(withCode: 0)
    }
    Console.note(text)
    exit(withCode: CommandError.Outcome.usage.rawValue)
  }

  private static func exit(withCode code: Int32) -> Never { Fscluster.exit(withError: ExitCode(code)) }
}
