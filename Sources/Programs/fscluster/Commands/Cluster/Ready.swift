import ArgumentParser
import FSAdmin
import FileStoreClient

/// `fscluster ready URL`: a readiness probe for machines and containers that have no HTTP client.
struct Ready: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Check whether one node is ready to serve.",
    discussion: """
      Exits with 1 if the node is not ready.

      Requests /readyz once, and waits up to 3 s. It needs no credentials.
      """)

  @Argument(help: "The node, as https://HOST:PORT.") var url: String
  @Option(help: ArgumentHelp("The node CA's certificate (default: FS_CA).", valueName: "file"), completion: .file())
  var ca: String?

  func run() throws(CommandError) {
    guard let endpoint = Endpoint(url) else {
      throw .usage("`\(url)` is not a valid endpoint", next: "Use https://HOST:PORT.")
    }
    let authority = ca ?? ClusterEnvironment().authority
    guard authority != nil || !endpoint.isSecure else {
      throw .usage("no CA certificate specified", next: "Pass --ca FILE or set FS_CA (DIR/ca/nodes.pem).")
    }
    var request = ClientRequest(.get, "/readyz")
    request.retries = false
    request.timeoutMilliseconds = 3000
    let cluster = try Cluster(ClientConfiguration(endpoints: [endpoint], authority: authority, identity: .none))
    if let problem = try cluster.response(to: request).problem {
      throw .failed("\(url) is not ready", next: problem.detail)
    }
    Console.out("ready")
  }
}
