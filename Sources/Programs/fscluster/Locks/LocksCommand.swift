import ArgumentParser
import FSAdmin
import FSSchema
import FileStoreClient

/// `fscluster locks`: lists the holders and the waiters in a table of locks.
struct LocksCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "locks", abstract: "List the locks of clients, with their holders and waiters.",
    discussion:
      "These are the locks of `fscluster lock` and the client libraries. `fscluster transactions` shows row locks.")

  /// A holder or a waiter.
  private struct Party: Encodable {
    var lease: String
    var value: String
    /// `active` or `ended` as for its lease, `missing` without a lease, or `unknown` if the user may not see that.
    var state: String
    var owner: String?
  }

  private struct Lock: Encodable {
    var name: String
    var holder: Party?
    /// In the order in which they will be served.
    var waiters: [Party] = []

    var rows: [[String]] {
      var places: [(place: String, party: Party)] = waiters.enumerated().map { ("waiter \($0.offset + 1)", $0.element) }
      if let holder { places.insert(("holder", holder), at: 0) }
      return places.map { [name, $0.place, $0.party.lease, $0.party.state, $0.party.owner ?? "", $0.party.value] }
    }
  }

  @Option(help: "The table of locks.") var table = FileStore.Lock.defaultTable
  @Flag(help: "Print the result as JSON.") var json = false
  @OptionGroup var scope: ScopeOptions
  @OptionGroup var connection: ConnectionOptions

  func run() throws(CommandError) {
    // The rows are read first. A lease that is missing afterwards has ended, whereas one that is missing before may be new.
    let entries = try entries(Cluster(scope.applied(to: connection.clientConfiguration())))
    let locks = Self.locks(entries, try LeaseList(Cluster(connection.clientConfiguration())))
    guard !json else { return Console.out(Console.json(["locks": locks])) }
    guard !locks.isEmpty else { return Console.out("No locks.") }
    let header = ["lock", "place", "lease", "state", "owner", "value"]
    Pretty.table([header] + locks.flatMap(\.rows)).forEach(Console.out)
  }

  /// Returns the rows in key order. The default table does not exist before the first acquisition.
  private func entries(_ cluster: Cluster) throws(CommandError) -> [FileStore.Lock.Entry] {
    let path = "/v1/tables/\(URLText.encoded(table))/rows"
    let tolerated = table == FileStore.Lock.defaultTable ? ["table-not-found"] : []
    guard let first = try cluster.call(.get, path, tolerated: tolerated) else { return [] }
    var page = try Cluster.decode(LockRow.Page.self, first.body, of: path)
    var entries = page.rows
    while let cursor = page.cursor {
      page = try cluster.decode(LockRow.Page.self, path + "?cursor=" + URLText.encoded(cursor))
      entries += page.rows
    }
    return entries
  }

  /// Returns the locks in the order of their names.
  private static func locks(_ entries: [FileStore.Lock.Entry], _ list: LeaseList) -> [Lock] {
    let leases = Dictionary(list.leases.map { ($0.id, $0) }) { first, _ in first }
    // Names are compared byte by byte.
    var locks: [[UInt8]: Lock] = [:]
    for entry in entries {
      let lease = leases[entry.lease]
      let state = lease?.state ?? (list.isComplete ? "missing" : "unknown")
      let party = Party(lease: entry.lease, value: entry.value, state: state, owner: lease?.owner)
      let awaited = LockQueue.lock(ofKey: entry.name)
      let name = awaited ?? entry.name
      let key = Array(name.utf8)
      var lock = locks.removeValue(forKey: key) ?? Lock(name: name)
      // The holder's row comes first, and the holder also keeps its place in the queue.
      if awaited == nil {
        lock.holder = party
      } else if party.lease != lock.holder?.lease {
        lock.waiters.append(party)
      }
      locks[key] = lock
    }
    return locks.sorted { $0.key.lexicographicallyPrecedes($1.key) }.map(\.value)
  }
}
