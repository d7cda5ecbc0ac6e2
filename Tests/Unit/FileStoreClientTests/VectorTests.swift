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
