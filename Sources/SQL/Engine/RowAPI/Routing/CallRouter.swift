import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes
import FSTables

/// Sends a client that has asked for `fs-route: direct` to the leader of its call's first row (Docs/Decisions/0176).
///
/// Any session can serve any call. So whatever cannot be parsed or found stays here, and the call itself reports the error.
struct CallRouter {
  private enum Key {
    case path([UInt8])
    case json([UInt8])
    case encoded([UInt8])
    /// These two can only select a partition.
    case insertedRow([UInt8])
    indirect case bounds(ScanQuery)
  }

  private let call: RowCall

  init(_ call: RowCall) { self.call = call }

  /// Returns the leader's lane if that is another lane of this node. Throws `wrong-node`.
  func check() throws -> LaneID? {
    guard let (table, key) = Self.firstRow(of: call.request.operation) else { return nil }
    var found = call.withCachedCatalog { _ in route(to: table, at: key) }
    switch found {
    case .node?, nil:
      // A node that redirected by an old catalog would never run a call that updates it.
      found = try call.transaction(readsOnlyLockedRows: true) { _ in route(to: table, at: key) }
    default: break
    }
    switch found {
    case .node(let leader, let shard)?: throw Problem.redirection(of: call.request.operation, to: leader, shard: shard)
    case .lane(let lane)?: return lane
    default: return nil
    }
  }

  /// Returns nil if the catalog or the directory lacks the table, or if the call does not select one leaf of a partitioned table.
  private func route(to name: String, at key: Key?) -> ShardRoute? {
    guard var table = call.find(name) else { return nil }
    var leaf: RowPartition?
    if table.isPartitioned {
      guard let found = try? key.flatMap({ try partition(of: $0, in: call.table(name)) }), found.isLeaf else {
        return nil
      }
      leaf = found
      // The privileges are those of the named table, and the shards those of the leaf.
      table.storage = found.descriptor.storage
    }
    guard let stored = call.node.directory.table(named: table.storage) else { return nil }
    let locator = ShardLocator(call.node)
    var route = locator.route(to: stored, at: nil)
    if route == .dependsOnKey, let key {
      route = locator.route(to: stored, at: try? stateKey(key, in: call.table(name), leaf))
    }
    guard route != .here else { return .here }
    let principal = call.access.principal(in: call.policy)
    if locator.showsKeys(of: table, in: call.database, to: principal) { return route }
    guard locator.showsShards(of: table, in: call.database, to: principal) else { return .here }
    // The leaders of a list or a range would show its bounds, which are values of keys.
    let levels = leaf.map { call.currentTransaction.stored.ancestors(of: $0.descriptor) } ?? []
    guard levels.allSatisfy({ $0.partitionKey?.strategy == .hash }) else { return .here }
    // The shard may be split at a key before the node looks up its range.
    if case .node(let leader, _) = route { return .node(leader, shard: nil) }
    return route
  }

  private func stateKey(_ key: Key, in table: RowTable, _ leaf: RowPartition?) throws -> [UInt8]? {
    try values(of: key, in: table).flatMap { try (leaf?.layout ?? table.layout()).uniqueKey($0) }
  }

  private func values(of key: Key, in table: RowTable) throws -> [Datum]? {
    switch key {
    case .path(let path): try table.key(path: path)
    case .json(let json): try table.key(json: json[...])
    case .encoded(let encoded): try table.key(encoded: encoded)
    case .insertedRow, .bounds: nil
    }
  }

  private func partition(of key: Key, in table: RowTable) throws -> RowPartition? {
    let routes = try call.routes(of: table)
    switch key {
    case .path, .json, .encoded: return try values(of: key, in: table).map(routes.partition(for:))
    case .insertedRow(let json):
      // Converting the other values could run the check of a domain, and the call has not been authorized yet.
      let members = json.withBytes { JSONPart($0).members.map { (name: $0.name, json: Array($0.value.text)) } }
      return try routes.partition { number, _ in
        let column = table.descriptor.columns[table.keyPositions[number]]
        guard !column.type.hasDomains, let member = members.first(where: { $0.name === column.name }) else {
          return nil
        }
        let value = try member.json.withBytes { try table.datum(json: $0, at: table.keyPositions[number]) }
        return value.isNull ? nil : value
      }
    case .bounds(let query):
      let (index, types) = try RowReads.order(of: query, in: table, call)
      let leaves = try PartitionScan(query, index: index, types: types, routes, call.statement).leaves
      return leaves.count == 1 ? try routes.partition(leaves[0].descriptor) : nil
    }
  }

  /// Returns nil for a call that has no leader, such as a follower read.
  private static func firstRow(of operation: Operation) -> (table: String, key: Key?)? {
    switch operation {
    case .get(let path, _), .put(let path, _, _), .patch(let path, _, _), .delete(let path, _):
      return (path.table, .path(path.key))
    case .snapshot(_, let inner), .idempotent(_, let inner): return firstRow(of: inner)
    case .scan(let query): return (query.table, .bounds(query))
    case .write(let write): return (write.first.table.name, .encoded(write.first.key))
    case .compute(let write):
      let table = write.steps[0].table
      switch write.steps[0].action {
      case .plain(_, .path(let key)), .increment(.path(let key), _): return (table, .path(key))
      case .plain(_, .json(let key)), .increment(.json(let key), _): return (table, .json(key))
      case .insert: return (table, .insertedRow(write.steps[0].row))
      case .deleteRange(let bounds, _): return (table, .bounds(bounds))
      }
    case .read(let read):
      switch read.target {
      case .row(let key): return (read.table.name, .encoded(key))
      case .rows(let keys): return (read.table.name, keys.first.map(Key.encoded))
      case .page(let scan): return (read.table.name, .bounds(ScanQuery(scan, table: read.table.name)))
      }
    case .batch(let body):
      guard let first = body.withBytes({ BatchReader.firstOperation(in: $0) }) else { return nil }
      return (first.table, .json(Array(body[first.key])))
    case .lookup(let body):
      return body.withBytes { json -> (String, Key?)? in
        guard let lookup = try? LookupRequest(json) else { return nil }
        return (lookup.table, lookup.firstKey(in: json).map { .json(Array($0)) })
      }
    default: return nil
    }
  }
}
