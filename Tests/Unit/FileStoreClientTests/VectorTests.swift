import FSEncoding
import FSPrimitives
import Foundation
import Testing

@testable import FileStoreClient

/// The test vectors that all clients check (Docs/API/Writing-a-client.md).
@Suite struct VectorTests {
  private struct Vectors: Decodable {
    struct Hash: Decodable { var input, hash: String }
    struct TypedKey: Decodable {
      var types: [String]
      var partition, path, encoded: String
    }
    struct KeyValueKey: Decodable {
      var keyEncoding: [String]
      var path, encoded: String
      var whole: Bool
    }
    struct PartitionHashVector: Decodable {
      var types: [String]
      var path, hash: String
    }
    struct PartitionedTable: Decodable {
      struct Key: Decodable {
        var path: String
        var leaf: Int?
      }
      var table: String
      var partitioning: Partitioning
      var keys: [Key]
    }
    struct Redirect: Decodable {
      var bounds, boundsAfter: [Data]
      var shard: Routes.RedirectedRange
      var position: Int
    }
    struct Problem: Codable {
      var status: Int
      var code, retry: String

      func response() throws -> ClientResponse {
        ClientResponse(status: status, body: Array(try JSONEncoder().encode(self)))
      }
    }
    struct Retry: Decodable {
      var failure: String?
      var problem: Problem?
      var withoutKey, withKey: Bool
    }
    struct FinalError: Decodable {
      var problem: Problem
      var alone, afterLost: String
    }

    var hashes: [Hash]
    var typedKeys: [TypedKey]
    var keyValueKeys: [KeyValueKey]
    var partitionHashes: [PartitionHashVector]
    var partitionedTables: [PartitionedTable]
    var redirects: [Redirect]
    var retries: [Retry]
    var errors: [FinalError]
  }

  private let vectors: Vectors
  private let write = ClientRequest(.put, "/v1/tables/t/rows/1")

  init() throws {
    // Relative to the root of the repository, because `#filePath` names a copy in the kept build.
    let json = try Data(contentsOf: URL.currentDirectory().appending(path: "Docs/API/client-vectors.json"))
    let decoder = JSONDecoder()
    decoder.keyDecodingStrategy = .convertFromSnakeCase
    vectors = try decoder.decode(Vectors.self, from: json)
  }

  private func bytes(_ hex: String) throws -> [UInt8] { try #require(Hex.decode(Array(hex.utf8))) }

  @Test func hashesMatch() throws {
    for vector in vectors.hashes {
      let hash = try bytes(vector.input).withUnsafeBytes { stableHash($0) }
      #expect(hash == UInt64(vector.hash, radix: 16), "\(vector)")
    }
  }

  @Test func typedKeysMatch() throws {
    for vector in vectors.typedKeys {
      let columns = vector.types.enumerated().map { #"{"name":"k\#($0.offset)","type":"\#($0.element)"}"# }
      let names = vector.types.indices.map { #""k\#($0)""# }
      let description =
        #"{"name":"t","partition":"\#(vector.partition)","columns":[\#(columns.joined(separator: ","))],"#
        + #""primary_key":[\#(names.joined(separator: ","))]}"#
      var ranges = KeyRanges()
      ranges.describe(Array(description.utf8))
      // The second shard has only this key.
      let encoded = try bytes(vector.encoded)
      ranges.cuts = [encoded, encoded + [0]]
      #expect(ranges.position(of: Array(vector.path.utf8)) == 1, "\(vector)")
    }
  }

  @Test func keyValueKeysMatch() throws {
    for vector in vectors.keyValueKeys {
      let key = KeyValueEncoding(vector.keyEncoding).encode(path: Array(vector.path.utf8))
      let encoded = try bytes(vector.encoded)
      #expect(key?.bytes == encoded && key?.isWhole == vector.whole, "\(vector)")
    }
  }

  @Test func partitionHashesMatch() throws {
    for vector in vectors.partitionHashes {
      let parts = Array(vector.path.utf8).split(separator: UInt8(ascii: ","), omittingEmptySubsequences: false)
      let values = zip(parts, vector.types).compactMap { part, type in
        part.withUnsafeBytes(Percent.decode).flatMap { PartitionValue($0, of: type) }
      }
      #expect(PartitionHash.hash(of: values) == UInt64(vector.hash, radix: 16), "\(vector)")
    }
  }

  @Test func keysHaveTheLeavesThatPostgreSQLChose() {
    for vector in vectors.partitionedTables {
      let leaves = vector.keys.map { vector.partitioning.leaf(of: Array($0.path.utf8)) }
      #expect(leaves == vector.keys.map(\.leaf), "\(vector.table)")
    }
  }

  @Test func aSplitLeafHasItsOwnBoundsAndARedirectChangesOnlyTheShardOfItsKey() throws {
    let five = Data([0x81, 5])
    let map = Routes.Map(
      shards: [
        .init(id: 1, leader: "a", leaf: 0), .init(id: 2, end: five, leader: "b", leaf: 1, leafKeyEncoding: ["int64"]),
        .init(id: 3, start: five, leader: "a", leaf: 1),
      ], nodes: ["a", "b"].map { .init(id: $0, address: "https://\($0):1") },
      partitioning: try #require(vectors.partitionedTables.first { $0.table == "numbers" }).partitioning)
    var routes = Routes([Endpoint(host: "a", port: 1)])
    func routings() -> [Routes.Routing] {
      ["-6", "4", "5", "100"].map { routes.routing(to: "t", shard: routes.shard(of: "t", key: Array($0.utf8))) }
    }
    _ = routes.beginMap(of: "t", .zero)
    routes.take(map, of: "t", requestedAt: .zero)
    #expect(routings() == [.leader(0), .leader(1), .leader(0), .forwarded])
    let carved = routes.take(Routes.RedirectedRange(start: Data(), end: Data()), of: "t")
    #expect(carved == nil)
    _ = routes.updateLeader("t", shard: 2, leader: "c:1", .zero + .seconds(1))
    routes.take(map, of: "t", requestedAt: .zero)
    #expect(routings() == [.leader(0), .leader(1), .leader(2), .forwarded])
    routes.take(Routes.Map(shards: [.init(leader: "b")], nodes: map.nodes), of: "t", requestedAt: .zero)
    #expect(routings() == Array(repeating: .leader(1), count: 4))
  }

  @Test func theRangeOfARedirectBecomesAShard() {
    for vector in vectors.redirects {
      var routes = Routes([Endpoint(host: "a", port: 1)])
      _ = routes.beginMap(of: "t", .zero)
      let shards = zip([Data()] + vector.bounds, vector.bounds + [Data()]).map { Routes.Map.Shard(start: $0, end: $1) }
      routes.take(Routes.Map(shards: shards, nodes: []), of: "t", requestedAt: .zero)
      let position = routes.take(vector.shard, of: "t")
      #expect(position == vector.position, "\(vector)")
      #expect(routes.ranges(of: "t").cuts == vector.boundsAfter.map { Array($0) }, "\(vector)")
    }
  }

  @Test func aWriteIsRetriedOnlyIfThatIsSafe() throws {
    for vector in vectors.retries {
      let failure: AttemptOutcome = vector.failure == "lost" ? .lost("") : .notSent("")
      let outcome = try vector.problem.map { AttemptOutcome.responded(try $0.response()) } ?? failure
      for (hasKey, isRetried) in [(false, vector.withoutKey), (true, vector.withKey)] {
        var request = write
        request.usesIdempotencyKey = hasKey
        var random = SeededRandom(seed: 7)
        let decision = RetryPolicy().decide(outcome, of: request, attempt: 1, left: .seconds(30), random: &random)
        #expect((decision != .deliver) == isRetried, "\(vector)")
      }
    }
  }

  @Test func theLastErrorAccountsForEarlierAttempts() throws {
    for vector in vectors.errors {
      for (wasLost, expected) in [(false, vector.alone), (true, vector.afterLost)] {
        var response = try vector.problem.response()
        response.mayHaveExecutedBefore = wasLost
        let kind =
          switch FileStoreError(response, to: write) {
          case .rejected?, .conditionFailed?: "rejected"
          case .unavailable?: "unavailable"
          case .outcomeUnknown?: "unknown"
          default: "other"
          }
        #expect(kind == expected, "\(vector)")
      }
    }
  }
}
