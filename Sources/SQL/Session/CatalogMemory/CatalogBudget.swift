// The memory of catalogs (Docs/Decisions/0160).
//
//     CatalogBudget     one for the node: the limits, and a `DatabaseMemory` for each database
//     LaneCatalogs      one for each lane: the latest versions, of which the unused ones are evicted
//     CatalogGrowth     one for each transaction that writes definitions: what they add
//     PolicyUsage       one for each version of the access policy: the size of roles, privileges and settings
//
// # Invariants
//
// 1. The size of a catalog never prevents loading it or dropping an object, also in a database that is over its limit.
// 2. Only the memory of a database itself, or of the other databases of its owner, can make one of its statements fail.

import FSSQLCatalog
import FSSQLTypes

/// The memory that the catalogs of all databases, with all their versions, may take on one node.
package final class CatalogBudget: Sendable {
  private struct Lane {
    weak var catalogs: LaneCatalogs?
  }

  private struct State {
    /// Iterated only where the order does not matter.
    var databases: [OID: DatabaseMemory] = [:]
    var lanes: [Lane] = []
  }

  /// In bytes, as are all sizes here.
  package let limit: Int
  private let laneCount: Int
  private let meter = CatalogMeter()
  private let state = SessionMutex(State())

  /// Each of the `lanes` has its own copy of a catalog.
  package init(bytes: Int = 256 << 20, lanes: Int = 1) {
    limit = bytes
    laneCount = lanes
  }

  /// The limits on one version of a database's definitions, on its statistics, and on the cluster's access policy.
  package var definitionBytesMax: Int { limit / laneCount / 2 }
  var statisticsBytesMax: Int { limit / laneCount / 4 }
  package var policyBytesMax: Int { limit / laneCount / 4 }

  /// The memory of all decoded catalogs now. It can exceed `limit`.
  package var byteCount: Int { meter.byteCount }

  func add(_ catalogs: LaneCatalogs) { state.withLock { $0.lanes.append(Lane(catalogs: catalogs)) } }

  func memory(of database: DatabaseDescriptor) -> DatabaseMemory {
    state.withLock { state in
      if let known = state.databases[database.oid], known.database.token == database.token { return known }
      let memory = DatabaseMemory(database, within: meter)
      state.databases[database.oid] = memory
      return memory
    }
  }

  func forget(dropped database: DatabaseDescriptor) { state.withLock { $0.databases[database.oid] = nil } }

  /// Evicts catalogs that no session is using, until the rest is within the limit.
  func evictUnused() {
    guard byteCount > limit else { return }
    for catalogs in state.withLock({ $0.lanes.compactMap { $0.catalogs } }) {
      catalogs.evictUnused { byteCount > limit }
    }
  }

  /// The reason for which a database needs more memory.
  enum Demand {
    case definition
    /// A version is being loaded, which has this size so far.
    case load(bytes: Int)
  }

  /// Throws 53200 if the node is over its budget because of the old versions of this database's catalog, or because of the other
  /// databases of its owner. Definitions are rejected earlier than loads, so that their author gets the error and readers do not.
  func admit(_ demand: Demand, of memory: DatabaseMemory, in node: NodeClient) throws {
    guard byteCount > limit else { return }
    node.leaveLane()
    evictUnused()
    guard byteCount > limit, !node.memory.isSuperuser() || demand.isDefinition else { return }
    var versionBytes = max(definitionBytesMax + statisticsBytesMax, memory.largestVersionBytes)
    var versionsMax = laneCount + 1
    if case .load(let bytes) = demand {
      // Every new connection needs the default database's catalog.
      guard memory.database.oid != DatabaseDescriptor.standard.oid else { return }
      versionBytes = max(versionBytes, bytes)
      versionsMax += 1
    }
    guard memory.meter.byteCount <= versionsMax * versionBytes else {
      throw SQLError.catalogMemory(
        "Sessions retain \(memory.meter.byteCount >> 20) MiB of the versions of this database's catalog.",
        remedy: "End the sessions that have been idle or in a transaction since before the last schema changes")
    }
    try checkOtherDatabases(ofOwnerOf: memory, node.engine.policy)
  }

  private func checkOtherDatabases(ofOwnerOf memory: DatabaseMemory, _ policy: AccessPolicy) throws {
    let owner = policy.owner(of: Securable(memory.database))
    guard policy.role(named: owner)?.isSuperuser != true else { return }
    var bytes = 0
    for other in state.withLock({ Array($0.databases.values) }) where other !== memory && other.meter.byteCount > 0 {
      if policy.owner(of: Securable(other.database)) == owner { bytes += other.meter.byteCount }
    }
    guard bytes > limit else { return }
    throw SQLError.catalogMemory(
      "The catalogs of the other databases of role \(owner) take \(bytes >> 20) MiB on this node.",
      remedy: "Close the connections to some of them")
  }
}

extension CatalogBudget.Demand {
  fileprivate var isDefinition: Bool { if case .definition = self { true } else { false } }
}
