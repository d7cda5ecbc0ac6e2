import FSAPI
import FSSQLCatalog
import FSTables
import Synchronization

/// A client's write as one batch on stored tables.
package final class DirectWrite {
  /// What a change of the batch stands for.
  struct Origin {
    /// The client's operation, or nil for the check of a descriptor.
    let kind: OperationKind?
    let target: DirectTarget
  }

  package enum Result {
    case replied(Reply)
    /// Nothing was executed, because a row has changed since it was read. The write may be offered again.
    case outdated
    /// Nothing was executed, and `TableService` must serve the write.
    case declined
  }

  /// It must be executed in the scope `storage`.
  package let batch: TypedWrite
  /// Distinct hashes of the keys of patched rows. Of two concurrent writes that patch the same row, one becomes outdated.
  package let patchedRows: [UInt64]
  private let origins: [Origin]

  init(_ changes: [TypedWrite.Change], origins: [Origin], patchedRows: [UInt64]) {
    precondition(changes.count == origins.count, "each change has an origin")
    batch = TypedWrite(batch: changes)
    self.origins = origins
    self.patchedRows = patchedRows
  }

  /// Translates the node's reply to the batch, and counts the written rows. `operation` is the client's, without its scope.
  package func finish(_ operation: Operation, with reply: Reply) -> Result {
    if var problem = reply.problem {
      guard problem.retry == .unknown else {
        guard problem.code == .conditionFailed, let failed = problem.operation, origins.indices.contains(failed) else {
          return .declined
        }
        let hasReadRow =
          origins[failed].kind == .patch || operation.kind != nil && batch.changes[failed].condition != .ifInline
        return hasReadRow ? .outdated : .declined
      }
      problem.table = operation.table
      problem.key = operation.keyText
      problem.operation = nil
      return .replied(Reply(problem))
    }
    var outcomes = reply.batchOutcomes
    guard outcomes.count == origins.count else { return .replied(Reply(RowWrites.unexpectedResult)) }
    var count = 0
    for position in origins.indices {
      guard let kind = origins[position].kind else { continue }
      outcomes[count] = Self.count(outcomes[position], of: kind, in: origins[position].target.usage)
      count += 1
    }
    guard operation.kind == nil else { return .replied(Reply(outcomes[0], toSingle: operation)) }
    outcomes.removeLast(outcomes.count - count)
    return .replied(Reply(outcome: .batch, body: CommandResult.batch(outcomes).encoded()))
  }

  /// Returns the outcome that the client sees.
  private static func count(_ outcome: RowOutcome, of kind: OperationKind, in usage: UsageCounters) -> RowOutcome {
    switch outcome {
    case .created: usage.inserts.wrappingAdd(1, ordering: .relaxed)
    case .deleted: usage.deletes.wrappingAdd(1, ordering: .relaxed)
    case .replaced(let version):
      usage.updates.wrappingAdd(1, ordering: .relaxed)
      if case .patch = kind { return .patched(version) }
    default: break
    }
    return outcome
  }
}
