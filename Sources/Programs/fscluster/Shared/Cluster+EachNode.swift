import FSAdmin
import FileStoreClient

// Requests to particular nodes, for the commands that must work without a quorum.

extension Cluster {
  /// Sends a request once to each of these endpoints in parallel, so that silent nodes cost one timeout together.
  func get(_ path: String, from indexes: Range<Int>, milliseconds: UInt32) throws(CommandError) -> [Result<
    ClientResponse, ClientError
  >] {
    var outcomes: [Int: Result<ClientResponse, ClientError>] = [:]
    for index in indexes {
      client.submit(Self.once(ClientRequest(.get, path), at: index, milliseconds: milliseconds)) {
        outcomes[index] = $0
      }
    }
    do throws(ClientError) {
      while outcomes.count < indexes.count { try client.turn() }
    } catch { throw .failed("\(error)") }
    return indexes.compactMap { outcomes[$0] }
  }

  /// Returns a request that goes to one endpoint, and is not retried.
  static func once(_ request: ClientRequest, at endpoint: Int, milliseconds: UInt32) -> ClientRequest {
    var request = request
    (request.endpoint, request.retries) = (endpoint, false)
    (request.timeoutMilliseconds, request.attemptMilliseconds) = (milliseconds, milliseconds)
    return request
  }

  /// The scheme comes from the configuration, so that no response can make the client send its token in plain text.
  func endpoint(advertisedAs address: String) -> Endpoint? {
    let isSecure = client.configuration.endpoints.contains(where: \.isSecure)
    return Endpoint(address).map { Endpoint(isSecure: isSecure, host: $0.host, port: $0.port) }
  }
}
