import FileStoreClient

/// One entry of `GET /v1/snapshots`, and the response to `POST /v1/snapshots`.
package struct PinnedSnapshot: Codable, Equatable {
  package var snapshot: String
  package var owner: String
  package var ageSeconds: UInt64
  package var expiresInSeconds: UInt64

  enum CodingKeys: String, CodingKey {
    case snapshot, owner
    case ageSeconds = "age_seconds"
    case expiresInSeconds = "expires_in_seconds"
  }

  package static func pin(_ cluster: Cluster, for time: String) throws(CommandError) -> PinnedSnapshot {
    struct Body: Encodable { var keep: String }
    // Safe to retry: a duplicate snapshot simply expires.
    var request = ClientRequest(
      .post, "/v1/snapshots", body: Array(Console.json(Body(keep: time)).utf8), isSafeToRetry: true)
    request.headers = [Header("content-type", "application/json")]
    return try Cluster.decode(PinnedSnapshot.self, cluster.send(request).body, of: "/v1/snapshots")
  }

  package static func release(_ snapshot: String, _ cluster: Cluster) throws(CommandError) {
    _ = try cluster.send(ClientRequest(.delete, "/v1/snapshots/\(snapshot)"))
  }
}
