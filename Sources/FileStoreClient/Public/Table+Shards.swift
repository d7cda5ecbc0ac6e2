import Foundation

// Calls about many rows go to each shard's leader at once. What the client believes of the shards only saves hops: a node that gets keys
// of another shard gathers their rows, and refuses to write them.

extension FileStore.Table {
  /// Up to 10 000 rows, those of each shard as they were at one moment, in the order of `keys`; nil for each that is not there.
  public func lookup(_ keys: [some FileStoreKey], columns: [String]? = nil) async throws(FileStoreError) -> [Row?] {
    let keys = keys.map(\.fileStoreKey)
    var rows: [Row?] = []
    let found = await inParallel(await store.ranges(of: name).parts(of: keys), count: keys.count) { part in
      await results(of: part) { () async throws(FileStoreError) in
        try await lookup(part: part.map { keys[$0] }, columns)
      }
    }
    for result in found { rows.append(try result.get()) }
    return rows
  }

  /// Operations on rows of any shards: those of one shard are one `batch`, all or nothing and in their order, **whatever becomes of the
  /// others**. For loading and cleaning up.
  /// - Returns: for each operation the row's version, as `batch` does, or why its shard's batch failed. The `operation` of a problem counts
  ///   among all of them.
  public func batchByShard(_ operations: [Operation]) async -> [Result<FileStore.Version?, FileStoreError>] {
    await batchByShard(
      operations, Array(operations.indices), by: await store.ranges(of: name), triesLeft: Self.regroupingsMax)
  }

  private static var regroupingsMax: Int { 4 }

  private func batchByShard(_ all: [Operation], _ chosen: [Int], by ranges: KeyRanges, triesLeft: Int) async
    -> [Result<FileStore.Version?, FileStoreError>]
  {
    await inParallel(ranges.parts(of: chosen.map { all[$0].key.fileStoreKey }), count: chosen.count) { part in
      let positions = part.map { chosen[$0] }
      let outcomes = await results(of: positions) { () async throws(FileStoreError) in
        try await batch(positions.map { all[$0] })
      }
      guard triesLeft > 0, case .failure(let error)? = outcomes.first else { return outcomes }
      if triesLeft == Self.regroupingsMax {
        // A client that knows no shards yet has sent all as one.
        guard ["cross-shard", "too-large"].contains(error.problem?.code) else { return outcomes }
      } else {
        // A shard knows of its split a moment before the map does.
        guard error.problem?.code == "cross-shard" else { return outcomes }
        try? await Task.sleep(for: .milliseconds(250))
      }
      guard let newer = try? await presentRanges() else { return outcomes }
      return await batchByShard(all, positions, by: newer, triesLeft: triesLeft - 1)
    }
  }

  private func presentRanges() async throws -> KeyRanges {
    let map = try await store.send(
      "shards", ClientRequest(.get, "/v1/shards?table=" + name.percentEncoded), timeout: timeout)
    var ranges = KeyRanges()
    ranges.cuts = try JSONDecoder().decode(Routes.Map.self, from: Data(map.body)).shards.dropFirst().map {
      Array($0.start)
    }
    ranges.describe(
      try await store.send("table", ClientRequest(.get, "/v1/tables/" + name.percentEncoded), timeout: timeout).body)
    return ranges
  }

  private struct Lookup: Encodable {
    var table: String
    var keys: [AnyValue]
    var columns: [String]?
  }

  private struct Found: Decodable { var rows: [Row?] }

  private func lookup(part keys: [FileStore.Key], _ columns: [String]?) async throws(FileStoreError) -> [Row?] {
    let body = try RowCoding.encode(Lookup(table: name, keys: keys.map(\.inBody), columns: columns))
    var request = ClientRequest(.post, "/v1/lookup", body: body, mayRepeat: true)
    request.firstKey = keys.first
    return try RowCoding.decode(Found.self, await send("lookup", request).body).rows
  }
}

/// One for each of these positions: its value, or the error of them all.
private func results<T>(of positions: [Int], _ call: () async throws(FileStoreError) -> [T]) async -> [Result<
  T, FileStoreError
>] {
  do throws(FileStoreError) {
    let values = try await call()
    guard values.count == positions.count else { throw .outcomeUnknown("the answer is not understood") }
    return values.map { .success($0) }
  } catch { return Array(repeating: .failure(error.placed(among: positions)), count: positions.count) }
}

/// `parts` divide the positions below `count` among them; `call` gives a value for each position of its part.
private func inParallel<T: Sendable>(_ parts: [[Int]], count: Int, _ call: @escaping @Sendable ([Int]) async -> [T])
  async -> [T]
{
  if parts.count == 1 { return await call(parts[0]) }
  return await withTaskGroup(of: ([Int], [T]).self) { group in
    for part in parts { group.addTask { (part, await call(part)) } }
    var values = [T?](repeating: nil, count: count)
    for await (part, found) in group {
      for (position, value) in zip(part, found) { values[position] = value }
    }
    return values.compactMap { $0 }
  }
}

extension KeyRanges {
  /// The positions of the keys, by shard. Those that cannot be placed stay together.
  fileprivate func parts(of keys: [FileStore.Key]) -> [[Int]] {
    Array(Dictionary(grouping: keys.indices) { position(of: Array(keys[$0].inPath.utf8)) }.values)
  }
}

extension FileStoreError {
  /// Of a request that had only these of the caller's operations.
  fileprivate func placed(among positions: [Int]) -> FileStoreError {
    guard var problem, let operation = problem.operation, positions.indices.contains(operation) else { return self }
    problem.operation = positions[operation]
    if case .conditionFailed = self { return .conditionFailed(problem) }
    return .refused(problem)
  }
}
