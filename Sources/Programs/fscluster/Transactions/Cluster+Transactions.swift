import FSAdmin
import FileStoreClient

extension Cluster {
  private static let transactionsPath = "/v1/transactions"

  /// Requests the transactions of every node in the cluster's directory. A node that fails is listed as unreachable.
  func transactions() throws(CommandError) -> TransactionOverview {
    var responses: [NodeTransactions] = []
    var unreachable: [TransactionOverview.Unreachable] = []
    for node in try decode(NodeList.self, "/v1/nodes").nodes {
      do throws(CommandError) { responses.append(try transactions(of: node)) } catch {
        unreachable.append(TransactionOverview.Unreachable(node: node.id, reason: error.message))
      }
    }
    return TransactionOverview(responses, unreachable: unreachable)
  }

  private func transactions(of node: NodeList.Node) throws(CommandError) -> NodeTransactions {
    guard let address = Endpoint(node.address) else { throw .failed("`\(node.address)` is not a valid address") }
    var configuration = client.configuration
    // The scheme comes from the configuration, so that no response can make the client send its token in plain text.
    let isSecure = configuration.endpoints.contains(where: \.isSecure)
    configuration.endpoints = [Endpoint(isSecure: isSecure, host: address.host, port: address.port)]
    var request = ClientRequest(.get, Self.transactionsPath)
    // One attempt, so that a stopped node costs no time.
    request.retries = false
    request.timeoutMilliseconds = 5000
    let body = try Cluster(configuration).send(request).body
    return try Cluster.decode(NodeTransactions.self, body, of: Self.transactionsPath)
  }
}
