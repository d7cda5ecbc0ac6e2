import FSAdmin
import FSEncoding
import FSSchema
import FileStoreClient

/// A row of `fs_tables`.
struct CatalogTable {
  var name: Name
  var id: UInt64
  var description: String
  /// `ready`, or a phase of being dropped.
  var state: String
}

// The requests that backup and restore need.

extension Cluster {
  /// The rows in a page of a scan. A node sends a page within one turn of a lane, so a large page delays other clients.
  private static let pageRowCount = 1000

  /// Returns the next page of a scan, or nil if the table does not exist. `bounds` is empty, or parameters that each start with `&`.
  func page(of table: String, snapshot: UInt64?, cursor: String?, bounds: String = "") throws(CommandError) -> [UInt8]?
  {
    let query = "?limit=\(Self.pageRowCount)" + (cursor.map { "&cursor=" + URLText.encoded($0) } ?? bounds)
    let headers = [.storageSchema] + (snapshot.map { [Header("fs-read", "snapshot=\($0)")] } ?? [])
    return try call(.get, URLText.tablePath(table) + "/rows" + query, headers: headers, tolerated: ["table-not-found"])?
      .body
  }

  /// Returns the users' tables, including those that are being dropped, in the order of their names.
  func catalogTables(at snapshot: UInt64? = nil) throws(CommandError) -> [CatalogTable] {
    var (tables, cursor) = ([CatalogTable](), String?.none)
    repeat {
      try (page(of: "fs_tables", snapshot: snapshot, cursor: cursor) ?? []).withBytes { (body) throws(CommandError) in
        let page = try RowPage(body)
        for row in page.rows { tables.append(try Self.catalogTable(row)) }
        cursor = page.cursor
      }
    } while cursor != nil
    return tables.filter { !$0.name.isReserved }
  }

  func storedNames() throws(CommandError) -> [Name] { try catalogTables().filter { $0.state == "ready" }.map(\.name) }

  /// Returns whether the cluster has no stored table, apart from what its dropped tables have left: an empty catalog, markers and retained storage.
  package func isEmpty() throws(CommandError) -> Bool {
    guard try storedNamesInUse().allSatisfy(\.outlivesTables) else { return false }
    return try metadataRows(of: KeyValueTable.catalogName).objects == [.publicSchema]
  }

  /// Drops the remaining stored tables if the cluster `isEmpty`.
  package func dropRemainsOfTables() throws(CommandError) {
    let names = try storedNames().filter(\.outlivesTables)
    guard try isEmpty() else { return }
    try dropRetainedStorage()
    for name in names { try dropStoredTable(name.text) }
  }

  /// Returns `{"tables":[…]}` with the stored tables. If there are too many for one response, it reads them page by page.
  package func storedTableListing() throws(CommandError) -> [UInt8] {
    var request = ClientRequest(.get, "/v1/tables")
    request.headers = [.storageSchema]
    let listing = try response(to: request)
    guard let problem = listing.problem else { return listing.body }
    guard problem.code == "too-large" else { throw Cluster.error(problem) }
    let descriptions = try catalogTables().filter { $0.state == "ready" }.map(\.description)
    return Array(#"{"tables":[\#(descriptions.joined(separator: ","))]}"#.utf8)
  }

  /// Drops any table, also one of those in which SQL stores its data. The table need not exist.
  func dropStoredTable(_ name: String) throws(CommandError) {
    try call(.delete, "/v1/restore/tables/" + URLText.encoded(name), tolerated: ["table-not-found"])
  }

  /// Returns the id of the table that has this name now.
  func tableID(_ name: String) throws(CommandError) -> UInt64? {
    let path = "/v1/tables/fs_tables/row?key=" + Percent.encode(BackupArchive.json(name))
    return try call(.get, path, tolerated: ["row-not-found"])?.body.withBytes { (row) throws(CommandError) in
      let table = try Self.catalogTable(JSONPart(row))
      return table.state == "ready" ? table.id : nil
    }
  }

  private static func catalogTable(_ row: JSONPart) throws(CommandError) -> CatalogTable {
    guard let name = row["name"]?.string, let id = row["id"]?.unsigned, let description = row["description"]?.text,
      let state = row["state"]?.string
    else { throw .failed("cannot parse a row of fs_tables", next: "The server may be running a different version.") }
    return CatalogTable(
      name: Name(name), id: id, description: String(decoding: description, as: UTF8.self), state: state)
  }

  /// Returns whether any configured node that responds encrypts its data.
  func isEncrypted() throws(CommandError) -> Bool {
    let pages = client.configuration.endpoints.indices.compactMap { endpoint in
      var request = ClientRequest(.get, "/metrics")
      (request.endpoint, request.retries, request.timeoutMilliseconds) = (endpoint, false, 10_000)
      return (try? send(request)).map { String(decoding: $0.body, as: UTF8.self) }
    }
    guard !pages.isEmpty else { throw .failed("cannot read /metrics, which shows whether the cluster is encrypted") }
    return pages.contains { $0.contains("\nfilestore_encrypted 1") }
  }

  /// Returns the approximate number of rows in all tables, or nil if it is unknown.
  func estimatedRows() -> Int? {
    let replicas = (try? decode(NodeList.self, "/v1/nodes"))?.nodes.flatMap(\.replicas) ?? []
    let rows = replicas.filter { $0.role == "leader" && $0.table != nil }.compactMap(\.rows).reduce(0, +)
    return rows > 0 ? Int(rows) : nil
  }
}

extension Name {
  fileprivate var outlivesTables: Bool { text == KeyValueTable.catalogName || isFenceMarker }
}

extension TableDescription {
  /// Parses a description from the catalog or from a manifest.
  init(backedUp json: String) throws(CommandError) {
    do { self = try Self.parse(Array(json.utf8)) } catch {
      throw .failed("cannot parse a table's description: \(error)", next: "Use the fscluster of the cluster's version.")
    }
  }
}
