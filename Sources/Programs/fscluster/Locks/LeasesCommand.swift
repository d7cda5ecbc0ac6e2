import ArgumentParser
import FSAdmin
import FileStoreClient

/// A lease as the cluster describes it (Docs/API/Leases.md).
struct ListedLease: Codable {
  var id: String
  var owner: String
  var state: String
  var timeToLiveMilliseconds: UInt64
  var remainingMilliseconds: UInt64
  /// Why the rows of an ended lease cannot be deleted.
  var waitsFor: String?

  enum CodingKeys: String, CodingKey {
    case id, owner, state
    case timeToLiveMilliseconds = "ttl_ms"
    case remainingMilliseconds = "remaining_ms"
    case waitsFor = "waits_for"
  }

  static func seconds(_ milliseconds: UInt64) -> String { "\(milliseconds / 1000).\(milliseconds % 1000 / 100) s" }
}

/// The leases that the user may see, in the order of their IDs.
struct LeaseList {
  private struct Page: Decodable {
    var leases: [ListedLease]
    var next: String?
  }

  let leases: [ListedLease]
  /// False if the user lacks `pg_monitor`, and so sees only its own leases.
  let isComplete: Bool

  init(_ cluster: Cluster) throws(CommandError) {
    let path = "/v1/leases"
    let all = try cluster.call(.get, path + "?all=true", tolerated: ["forbidden"])
    var page: Page
    if let all {
      page = try Cluster.decode(Page.self, all.body, of: path)
    } else {
      page = try cluster.decode(Page.self, path)
    }
    var found = page.leases
    while let next = page.next {
      page = try cluster.decode(Page.self, "\(path)?after=\(next)" + (all == nil ? "" : "&all=true"))
      found += page.leases
    }
    leases = found
    isComplete = all != nil
  }
}

/// `fscluster leases`: lists and revokes the leases of clients.
struct LeasesCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "leases", abstract: "List or revoke the leases of clients.", subcommands: [List.self, Revoke.self],
    defaultSubcommand: List.self)

  /// `fscluster leases list`
  struct List: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "list", abstract: "List the leases of all roles, or without pg_monitor your own.")

    @Flag(help: "Print the result as JSON.") var json = false
    @OptionGroup var connection: ConnectionOptions

    func run() throws(CommandError) {
      let list = try LeaseList(Cluster(connection.clientConfiguration()))
      if !list.isComplete { Console.note("Only your own leases are listed. Those of other roles need pg_monitor.") }
      guard !json else { return Console.out(Console.json(["leases": list.leases])) }
      guard !list.leases.isEmpty else { return Console.out("No leases.") }
      let rows: [[String]] = list.leases.map { lease in
        let times = [lease.timeToLiveMilliseconds, lease.remainingMilliseconds].map(ListedLease.seconds)
        return [lease.id, lease.owner, lease.state] + times + [lease.waitsFor ?? ""]
      }
      let header = ["id", "owner", "state", "ttl", "remaining", "waits for"]
      Pretty.table([header] + rows, right: [3, 4]).forEach(Console.out)
    }
  }

  /// `fscluster leases revoke ID`
  struct Revoke: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "End a lease, and delete its rows.",
      discussion: """
        This releases a lock at once. Its holder learns of that only at its next renewal, so stop the holder first. \
        The lease of another role needs fs_admin.
        """)

    @Argument(help: "The lease's ID.") var id: UInt64
    @OptionGroup var connection: ConnectionOptions

    func run() throws(CommandError) {
      let cluster = try Cluster(connection.clientConfiguration())
      let path = "/v1/leases/\(id)"
      var response = try cluster.response(to: ClientRequest(.delete, path + "?all=true", isSafeToRetry: true))
      if response.problem?.code == "forbidden" {
        response = try cluster.response(to: ClientRequest(.delete, path, isSafeToRetry: true))
      }
      if let problem = response.problem {
        var error = Cluster.error(problem)
        guard problem.code == "lease-not-found" else { throw error }
        error.outcome = .notFound
        // Otherwise an earlier attempt has revoked it.
        guard response.mayHaveExecutedBefore else { throw error }
      }
      Console.out("revoked \(id)")
    }
  }
}
