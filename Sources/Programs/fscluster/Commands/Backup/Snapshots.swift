import ArgumentParser
import FSAdmin

/// `fscluster snapshots`: manages pinned snapshots, which keep a timestamp readable regardless of its age.
struct Snapshots: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Pin a version of all tables for consistent reads.",
    discussion: "A read with `fs-read: snapshot=N` sees the rows as of snapshot N.",
    subcommands: [List.self, Pin.self, Release.self], defaultSubcommand: List.self)

  /// `fscluster snapshots list`
  struct List: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "list", abstract: "List pinned snapshots, and the space used by old row versions.")

    @Flag(help: "Print the result as JSON.") var json = false
    @OptionGroup var connection: ConnectionOptions

    func run() throws(CommandError) {
      let found = try Cluster(connection.clientConfiguration()).decode(PinnedSnapshots.self, "/v1/snapshots")
      json ? Console.out(Console.json(found)) : found.lines.forEach(Console.out)
    }
  }

  /// `fscluster snapshots pin [--for 1h]`
  struct Pin: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Pin a snapshot of all tables and print its number.")

    @Option(name: .customLong("for"), help: ArgumentHelp("How long, at most 168h.", valueName: "time")) var time = "1h"
    @Flag(help: "Print the result as JSON.") var json = false
    @OptionGroup var connection: ConnectionOptions

    func run() throws(CommandError) {
      let pinned = try PinnedSnapshot.pin(Cluster(connection.clientConfiguration()), for: time)
      Console.out(json ? Console.json(pinned) : pinned.snapshot)
    }
  }

  /// `fscluster snapshots release N`
  struct Release: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Release a snapshot, so that its old row versions can be garbage collected.")

    @Argument(help: "The snapshot's number.") var snapshot: UInt64
    @OptionGroup var connection: ConnectionOptions

    func run() throws(CommandError) {
      try PinnedSnapshot.release("\(snapshot)", Cluster(connection.clientConfiguration()))
      Console.out("released \(snapshot)")
    }
  }
}

/// `GET /v1/snapshots`
struct PinnedSnapshots: Codable, Equatable {
  /// The pinned snapshots, oldest first.
  var snapshots: [PinnedSnapshot]
  /// The number of old row versions that are retained, for a snapshot or for `history-retention`.
  var retainedVersions: UInt64
  var retainedBytes: UInt64

  enum CodingKeys: String, CodingKey {
    case snapshots
    case retainedVersions = "retained_versions"
    case retainedBytes = "retained_bytes"
  }

  var lines: [String] {
    let sum = "\(Pretty.count(Int(retainedVersions), "old row version")) retained: \(Pretty.bytes(retainedBytes))"
    guard !snapshots.isEmpty else { return ["No pinned snapshots.", sum] }
    var table = [["snapshot", "owner", "age", "expires in"]]
    for one in snapshots {
      let times = [one.ageSeconds, one.expiresInSeconds].map { Pretty.seconds(Double($0)) }
      table.append([one.snapshot, one.owner] + times)
    }
    return Pretty.table(table, right: [0, 2, 3]) + ["", sum]
  }
}
