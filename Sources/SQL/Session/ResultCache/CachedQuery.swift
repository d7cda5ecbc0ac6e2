import FSAPI
import FSEncoding
import FSSQLCatalog
import FSSQLExecutor
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes

/// One execution of a query that can use the result cache. It finds a valid entry, or collects the rows for a new one.
package final class CachedQuery: ResultCollector {
  private let key: ResultCache.Key
  private let session: SessionState
  private let cache: ResultCache
  private let storage: StorageTransaction
  private let footprint = ReadFootprint()
  /// Nil once the result is too large, or has been added to the cache.
  private var rows: Batch? = Batch(nulls: 0, in: [])
  private var byteCount: Int

  /// Keys are compared under the cache's lock, so they must be small.
  private static let keyBytesMax = 32 << 10

  /// Returns nil if the statement must not use the cache. A serializable transaction has to make its reads in order to validate
  /// them.
  package static func make(
    _ statement: PreparedStatement, _ plan: StatementPlan, parameters: [Datum], _ session: SessionState
  ) -> CachedQuery? {
    guard plan.isCacheable, session.settings.current.usesResultCache, case let transaction = session.transaction,
      !transaction.storage.hasWritten, transaction.definitions.changes?.droppedStorage.isEmpty != false,
      session.temporary.schema == nil,
      transaction.storage.isolation != .serializable, transaction.definitions.adopted == nil, !transaction.readsPast,
      case let size = parameters.reduce(512 + statement.text.count, { $0 + $1.byteCount }), size <= keyBytesMax
    else { return nil }
    let values = OuterValues(values: parameters)
    var scope = session.planningScope().bytesWithUsers
    // A role can get other policies without a change of the catalog.
    for selection in plan.policySelections {
      scope.appendLittleEndian(selection.policies?.count ?? -1)
      for oid in selection.policies ?? [] { scope.appendLittleEndian(oid) }
    }
    let seed = scope.withBytes {
      stableHash($0, seed: UInt64(truncatingIfNeeded: values.hashValue &+ statement.position))
    }
    let key = ResultCache.Key(
      digest: statement.text.withBytes { stableHash($0, seed: seed) }, text: statement.text,
      position: statement.position, parameterTypes: statement.parameterTypes, parameters: values, scope: scope)
    return CachedQuery(key, byteCount: size, session)
  }

  private init(_ key: ResultCache.Key, byteCount: Int, _ session: SessionState) {
    self.key = key
    self.byteCount = byteCount
    self.session = session
    cache = session.node.engine.resultCache
    storage = session.transaction.storage
  }

  /// Returns the result if the cache has it for the statement's snapshot. Otherwise the query must be executed next.
  package func find() throws -> StoredResultReader? {
    if let entry = cache.entry(for: key, session), try storage.isUnchanged(entry.extent) {
      cache.count(isHit: true)
      // The rows outlive their entry if the client fetches them slowly.
      let memory = MemoryReservation(session.memory)
      try memory.add(entry.byteCount)
      return StoredResultReader(entry.rows, memory, session.statement)
    }
    cache.count(isHit: false)
    storage.footprint = footprint
    return nil
  }

  /// Takes the next rows of the result, or nil at its end.
  package func collect(_ batch: Batch?) {
    guard rows != nil else { return }
    guard let batch else { return finish() }
    byteCount += batch.byteCount
    // Several columns of a result can have the same id.
    let numbered = Batch(columns: Array(batch.vectors.indices), vectors: batch.vectors, count: batch.count)
    if byteCount <= cache.entryBytesMax { rows?.append(numbered) } else { rows = nil }
  }

  private func finish() {
    // If another statement has begun in the meantime, the footprint lacks the later reads.
    guard let rows = rows.take(), storage.footprint === footprint, let extent = footprint.extent else { return }
    cache.add(ResultCache.Entry(rows: rows, extent: extent, byteCount: byteCount + extent.byteCount), for: key, session)
  }
}
