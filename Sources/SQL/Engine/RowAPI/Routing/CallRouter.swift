import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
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

  /// Returns nil if the catalog or the directory lacks the table.
  private func route(to name: String, at key: Key?) -> ShardRoute? {
    guard let table = call.find(name), let stored = call.node.directory.table(named: table.storage) else { return nil }
    let locator = ShardLocator(call.node)
    var route = locator.route(to: stored, at: nil)
    if route == .dependsOnKey, let key {
      route = locator.route(to: stored, at: try? stateKey(key, in: call.table(name)))
    }
    guard route != .here else { return .here }
    let principal = call.access.principal(in: call.policy)
    if locator.showsKeys(of: table, in: call.database, to: principal) { return route }
    guard locator.showsShards(of: table, in: call.database, to: principal) else { return .here }
    // The shard may be split at a key before the node looks up its range.
    if case .node(let leader, _) = route { return .node(leader, shard: nil) }
    return route
  }

  private func stateKey(_ key: Key, in table: RowTable) throws -> [UInt8]? {
    let values =
      switch key {
      case .path(let path): try table.key(path: path)
      case .json(let json): try table.key(json: json[...])
      case .encoded(let encoded): try table.key(encoded: encoded)
      }
    return try table.layout().uniqueKey(values)
  }

  /// Returns nil for a call that has no leader, such as a follower read. A scan, an insert and the deletion of a range have no key.
  private static func firstRow(of operation: Operation) -> (table: String, key: Key?)? {
    switch operation {
    case .get(let path, _), .put(let path, _, _), .patch(let path, _, _), .delete(let path, _):
      return (path.table, .path(path.key))
    case .snapshot(_, let inner), .idempotent(_, let inner): return firstRow(of: inner)
    case .scan(let query): return (query.table, nil)
    case .write(let write): return (write.first.table.name, .encoded(write.first.key))
    case .compute(let write):
      let table = write.steps[0].table
      switch write.steps[0].action {
      case .plain(_, .path(let key)), .increment(.path(let key), _): return (table, .path(key))
      case .plain(_, .json(let key)), .increment(.json(let key), _): return (table, .json(key))
      case .insert, .deleteRange: return (table, nil)
      }
    case .read(let read):
      switch read.target {
      case .row(let key): return (read.table.name, .encoded(key))
      case .rows(let keys): return (read.table.name, keys.first.map(Key.encoded))
      case .page: return (read.table.name, nil)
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
