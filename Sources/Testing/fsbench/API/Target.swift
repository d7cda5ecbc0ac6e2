import ArgumentParser
import FileStoreClient
import Foundation

/// The options that select the cluster and the row.
struct TargetOptions: ParsableArguments {
  @Option(help: ArgumentHelp("A node, http(s)://HOST:PORT (default: the first of FS_ENDPOINTS).", valueName: "url"))
  var endpoint: String?
  @Option(help: ArgumentHelp("Certificate of the CA of the nodes (default: FS_CA).", valueName: "file")) var ca: String?
  @Option(help: ArgumentHelp("A token (default: FS_TOKEN). Visible in `ps` while h2load runs.", valueName: "token"))
  var token: String?
  @Option(help: ArgumentHelp("Path of an existing row.", valueName: "path"))
  var row = "/v1/tables/packages/rows/bash"
}

/// The leader of the cluster and the row that it returns.
struct Target {
  let table: String
  let place: TableLeader
  let authority: String?
  let token: String
  let path: String
  let row: [UInt8]

  init(
    _ options: TargetOptions, environment: [String: String] = ProcessInfo.processInfo.environment
  ) throws(BenchError) {
    let listed = options.endpoint ?? environment["FS_ENDPOINTS"] ?? ""
    let endpoints = listed.split(separator: ",").compactMap { Endpoint($0) }
    guard !endpoints.isEmpty, let token = options.token ?? environment["FS_TOKEN"] else {
      throw .usage("no cluster specified; use --endpoint and --token, or FS_ENDPOINTS and FS_TOKEN (with FS_CA)")
    }
    self.token = token
    path = options.row
    do throws(ClientError) {
      authority = options.ca ?? environment["FS_CA"]
      let client = try Client(
        ClientConfiguration(endpoints: endpoints, authority: authority, identity: .token(token)))
      // /v1/tables/NAME/rows/KEY
      let parts = options.row.split(separator: "/")
      guard parts.count == 5, parts[1] == "tables" else {
        throw .configuration("\(options.row) is not a valid row path")
      }
      table = String(parts[2])
      place = try LeaderFinder(client: client).leader(of: table)
      let response = try client.send(ClientRequest(.get, options.row))
      row = response.body
      guard response.status == 200 else { throw .unknown("\(options.row): status \(response.status)") }
    } catch { throw .usage("\(error)") }
  }

  var leader: Endpoint { place.endpoint }
  var uri: String { "\(leader)\(path)" }

  var read: H2load.Request { H2load.Request(uri: uri, headers: ["authorization: Bearer \(token)"]) }

  /// Returns a request that writes the row unchanged, so that only its etag changes.
  func write(bodyFile: String) -> H2load.Request {
    var request = read
    request.headers += [":method: PUT", "content-type: application/json"]
    request.body = bodyFile
    return request
  }
}
