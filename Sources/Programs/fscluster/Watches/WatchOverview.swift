import FSAdmin
import FileStoreClient

/// The watches and change feeds of all nodes, from `GET /v1/nodes/{node}/watches` (Docs/API/Watches.md).
struct WatchOverview: Encodable {
  /// The watches or feeds that differ only in their keys.
  struct Group: Codable {
    /// The response omits it, and `add` fills it in.
    var node: String?
    /// `watch` or `feed`.
    var kind: String
    var user: String
    var address: String
    var database: String?
    var schema: String?
    var table: String?
    var bookmark: String?
    var count: Int
    var blocked: Int
    var ageMilliseconds: UInt64

    enum CodingKeys: String, CodingKey {
      case node, kind, user, address, database, schema, table, bookmark, count, blocked
      case ageMilliseconds = "age_ms"
    }

    /// For example `orders`, `shop.public.items`, `shop.public.*` or `bookmark search`.
    var subject: String {
      if let bookmark { return "bookmark \(bookmark)" }
      let parts: [String?] = [database, schema ?? (database == nil ? nil : "public"), table ?? "*"]
      return parts.compactMap { $0 }.joined(separator: ".")
    }
  }

  /// The response of one node.
  struct Report: Decodable {
    var watches: [Group]
    var omitted: Int
  }

  struct Unreachable: Encodable {
    var node: String
    var reason: String
  }

  /// By node, and then the largest first.
  private(set) var watches: [Group] = []
  /// The watches and feeds that are not in `watches`, because a node reports only its largest groups.
  private(set) var omitted = 0
  private(set) var unreachable: [Unreachable] = []

  init() {}

  /// Requests the report of every node. Throws if the user may not read them.
  init(_ cluster: Cluster) throws(CommandError) {
    for node in try cluster.decode(NodeList.self, "/v1/nodes").nodes {
      let path = "/v1/nodes/\(node.id)/watches"
      var request = ClientRequest(.get, path)
      // One attempt, so that a stopped node costs no time.
      request.retries = false
      request.timeoutMilliseconds = 5000
      let response: ClientResponse
      do throws(CommandError) { response = try cluster.response(to: request) } catch {
        unreachable.append(Unreachable(node: node.id, reason: error.message))
        continue
      }
      guard let problem = response.problem else {
        add(try Cluster.decode(Report.self, response.body, of: path), of: node.id)
        continue
      }
      guard problem.code != "forbidden" else { throw Cluster.error(problem) }
      guard problem.code != "not-found" else {
        throw .failed("the node that received the request cannot list watches", next: "Upgrade it to release 1.3.")
      }
      unreachable.append(Unreachable(node: node.id, reason: problem.detail))
    }
  }

  mutating func add(_ report: Report, of node: String) {
    for var group in report.watches {
      group.node = node
      watches.append(group)
    }
    omitted += report.omitted
  }

  var lines: [String] {
    var rows = [["node", "kind", "user", "address", "table", "open", "blocked", "oldest"]]
    for group in watches {
      let age = Pretty.seconds(Double(group.ageMilliseconds) / 1000)
      let names: [String] = [group.node ?? "-", group.kind, group.user, group.address, group.subject]
      rows.append(names + [Pretty.count(group.count), Pretty.count(group.blocked), age])
    }
    var lines: [String] = watches.isEmpty ? ["No open watches or change feeds."] : Pretty.table(rows, right: [5, 6, 7])
    if omitted > 0 { lines.append("\(Pretty.count(omitted)) more in smaller groups are not listed.") }
    return lines + unreachable.map { "The watches of \($0.node) are missing: \($0.reason)" }
  }
}
