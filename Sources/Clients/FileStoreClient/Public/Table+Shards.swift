import FoundationEssentials

// Calls about rows in several shards. The cached shard map only saves network hops: a node that receives another shard's
// keys fetches those rows for a read, and runs a transaction for a write.

extension FileStore.Table {
  /// Returns up to 10 000 rows in the order of `keys`, with nil for each missing row. All rows are read at one timestamp,
  /// except in a follower read of several shards.
  public func lookup(_ keys: [some FileStoreKey], columns: [String]? = nil) async throws(FileStoreError) -> [Row?] {
    guard !keys.isEmpty else { return [] }
    let keys = keys.map(\.fileStoreKey)
    let body = try RowCoding.encode(Lookup(table: name, keys: keys.map(\.inBody), columns: columns))
    var request = ClientRequest(.post, "/v1/lookup", body: body, isSafeToRetry: true)
    request.firstKey = keys.first
    let rows = try RowCoding.decode(Found.self, await send("lookup", request).body).rows
    guard rows.count == keys.count else { throw .coding("the response has \(rows.count) rows for \(keys.count) keys") }
    return rows
  }

  /// Applies operations to rows in any shards, for bulk loading and cleanup. The operations are grouped by the client's
  /// cached shard map. Each group is one ordered, atomic `batch` that succeeds or fails **independently of the others**.
  ///
  /// - Returns: For each operation, the row's version as in `batch`, or the error of its group. A problem's `operation`
  ///   is an index into `operations`.
  public func batchByShard(_ operations: [Operation]) async -> [Result<FileStore.Version?, FileStoreError>] {
    await batchByShard(operations, Array(operations.indices), by: await store.ranges(of: name), mayRegroup: true)
  }

  private func batchByShard(_ all: [Operation], _ chosen: [Int], by ranges: KeyRanges, mayRegroup: Bool) async
    -> [Result<FileStore.Version?, FileStoreError>]
  {
    await inParallel(ranges.parts(of: chosen.map { all[$0].key?.fileStoreKey }), count: chosen.count) { part in
      let positions = part.map { chosen[$0] }
      let outcomes = await results(of: positions) { () async throws(FileStoreError) in
        try await batch(positions.map { all[$0] })
      }
      // A client without a shard map has sent everything as one batch.
      guard mayRegroup, case .failure(let error)? = outcomes.first, error.problem?.code == "too-large",
        let newer = try? await fetchRanges()
      else { return outcomes }
      return await batchByShard(all, positions, by: newer, mayRegroup: false)
    }
  }

  private func fetchRanges() async throws -> KeyRanges {
    let map = try await store.send(
      "shards", ClientRequest(.get, "/v1/shards?table=" + name.percentEncoded), timeout: timeout)
    var ranges = KeyRanges()
    ranges.take(try Routes.Map.decode(map.body))
    guard ranges.needsDescription else { return ranges }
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
}

/// Returns one result per position: its value, or the error of the whole call.
private func results<T>(of positions: [Int], _ call: () async throws(FileStoreError) -> [T]) async -> [Result<
  T, FileStoreError
>] {
  do throws(FileStoreError) {
    let values = try await call()
    guard values.count == positions.count else { throw .outcomeUnknown("the response could not be parsed") }
    return values.map { .success($0) }
  } catch { return Array(repeating: .failure(error.placed(among: positions)), count: positions.count) }
}

/// Runs `call` on all parts concurrently. `parts` partition `0..<count`, and `call` returns one value per position in
/// its part.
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
  /// Groups the positions of the keys by shard. Keys whose shard is unknown form one group.
  fileprivate func parts(of keys: [FileStore.Key?]) -> [[Int]] {
    Array(Dictionary(grouping: keys.indices) { keys[$0].flatMap { position(of: Array($0.inPath.utf8)) } }.values)
  }
}

extension FileStoreError {
  /// Maps the failed operation's index in a partial batch back to its index in the caller's operations.
  fileprivate func placed(among positions: [Int]) -> FileStoreError {
    guard var problem, let operation = problem.operation, positions.indices.contains(operation) else { return self }
    problem.operation = positions[operation]
    if case .conditionFailed = self { return .conditionFailed(problem) }
    return .rejected(problem)
  }
}
