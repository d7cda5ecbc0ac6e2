import ArgumentParser
import FSTransport
import FileStoreClient
import Foundation

/// The options that select the FileStore cluster.
struct FileStoreOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "A FileStore node, http(s)://HOST:PORT, used to find the leader (default: the first of FS_ENDPOINTS).",
      valueName: "url"))
  var filestore: String?
  @Option(help: ArgumentHelp("The table, created if missing. Its rows are not deleted.", valueName: "name"))
  var table = "fsbench_keys"
  @Option(help: ArgumentHelp("A file that holds a token (default: FS_TOKEN).", valueName: "file")) var tokenFile:
    String?
  @Option(help: ArgumentHelp("Certificate of the CA of the nodes, for https:// (default: FS_CA).", valueName: "file"))
  var ca: String?

  static let needsAuthority = BenchError.usage("https:// needs --ca, or FS_CA")

  private var environment: [String: String] { ProcessInfo.processInfo.environment }
  private var authority: String? { ca ?? environment["FS_CA"] }

  /// Returns the TLS context, or nil if no CA is configured. HTTPS endpoints are then unreachable.
  func makeTLS() throws(BenchError) -> TLSContext? { try clientTLS(authority) }

  func place() throws(BenchError) -> FileStoreAddress {
    let first = filestore ?? environment["FS_ENDPOINTS"].map { String($0.prefix { $0 != "," }) } ?? ""
    guard let endpoint = Endpoint(first), let token = try readToken() else {
      throw .usage("no cluster specified; use --filestore and --token-file, or FS_ENDPOINTS and FS_TOKEN (with FS_CA)")
    }
    if endpoint.isSecure, authority == nil { throw Self.needsAuthority }
    return FileStoreAddress(endpoint: endpoint, authority: authority, token: token, table: table)
  }

  private func readToken() throws(BenchError) -> String? {
    guard let tokenFile else { return environment["FS_TOKEN"] }
    guard let text = try? String(contentsOfFile: tokenFile, encoding: .utf8) else {
      throw .usage("\(tokenFile) cannot be read")
    }
    return text.trimmingCharacters(in: .whitespacesAndNewlines)
  }
}

/// The connection parameters of a cluster. Each thread opens its own connection.
struct FileStoreAddress: Sendable {
  var endpoint: Endpoint
  var authority: String?
  var token: String
  var table: String

  func makeTLS() throws(BenchError) -> TLSContext? { try clientTLS(authority) }

  func open(processes: [Int32] = [], as name: String = "FileStore") throws(BenchError) -> FileStoreSystem {
    try FileStoreSystem(
      endpoint, authority: authority, token: token, table: table, processes: processes, name: name)
  }
}

private func clientTLS(_ authority: String?) throws(BenchError) -> TLSContext? {
  guard let authority else { return nil }
  do throws(TLSError) { return try TLSContext(client: .init(nodeAuthority: .file(authority))) } catch {
    throw .usage("\(error)")
  }
}
