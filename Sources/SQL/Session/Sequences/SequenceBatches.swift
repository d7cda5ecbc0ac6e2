import FSAPI
import FSSQLTypes
import FSTables

/// The values that a client's statement has taken in advance from sequences whose leaders it has to ask (Docs/Decisions/0194).
///
/// A trigger or a loop calls `nextval` for one value at a time. Each request of the statement takes four times as many values as the
/// previous one, and the unused ones go back to the leader at its end:
///
///     nextval     1 │ 2  3  4  5 │ 6  7  8 … end of the statement
///     request     1 │ 4 values   │ 16 values         give back 13
///
/// A value must not precede one that another session is known to have taken. A batch therefore belongs to an `Epoch`, which ends whenever
/// the statement may have synchronized with another session. The next batch has one value again.
///
/// Invariant: there is no batch between two statements.
final class SequenceBatches {
  struct Epoch: Equatable {
    /// Changes when the transaction's locks may have been released, as by a commit.
    let period: UInt64
    /// See `NodeClient.synchronizations`.
    let synchronizations: UInt64
  }

  private struct Batch {
    /// The state key of the counter.
    let key: [UInt8]
    let rule: SequenceRule
    let epoch: Epoch
    let id: UInt64
    let size: Int
    /// Those that have not been used.
    var values: SequenceValues

    var unused: UnusedValues? { values.count > 0 ? UnusedValues(batch: id, count: values.count) : nil }
  }

  /// Set while a statement runs that will call `giveBackAll` before it replies to the client.
  var isEnabled = false
  private var batches: [Batch] = []

  private static let factor = 4
  private static let sizeMax = 1_024
  /// Further sequences of the statement are asked for each value.
  private static let batchesMax = 32

  var isEmpty: Bool { batches.isEmpty }

  private func position(of key: [UInt8]) -> Int? { batches.firstIndex { $0.key == key } }

  /// Whether the next values of this counter must be taken with `request`.
  func contains(_ key: [UInt8]) -> Bool { !batches.isEmpty && position(of: key) != nil }

  /// Whether `request` may be called for a further counter.
  var canAdd: Bool { isEnabled && batches.count < Self.batchesMax }

  /// Returns the next value of a batch, or nil if there is none that may still be used.
  func takeOne(of key: [UInt8], by rule: SequenceRule, in epoch: Epoch) -> SequenceValues? {
    guard let position = position(of: key), batches[position].epoch == epoch, batches[position].rule == rule else {
      return nil
    }
    let counter = batches[position].values.counter
    return batches[position].values.removeFirst(following: rule).map { _ in SequenceValues(after: counter, count: 1) }
  }

  /// Takes `count` values from the leader, or all that are left, and replaces the counter's batch.
  func request(_ count: Int, of key: [UInt8], by rule: SequenceRule, in epoch: Epoch, _ node: NodeClient)
    throws -> SequenceValues
  {
    let previous = position(of: key).map { batches.remove(at: $0) }
    var size = count
    if count == 1, let previous, previous.epoch == epoch, previous.rule == rule, let last = previous.values.counter {
      // Other sessions must not find the sequence exhausted because of values that are never used.
      let spareMax = (rule.minimum...rule.maximum).contains(last.value) ? rule.stepsToLimit(from: last.value) / 16 : 0
      size = 1 + Int(min(UInt64(min(Self.factor * previous.size, Self.sizeMax) - 1), spareMax))
    }
    // Only a batch with spare values is ever named again.
    let id = size > count ? node.host.random() : 0
    let taken = try Sequences.send(.takeBatch(rule, count: size, id: id, returning: previous?.unused), to: key, node)
    guard taken.count > 0, let used = rule.advance(taken.counter, by: min(count, taken.count)) else { return taken }
    let rest = SequenceValues(after: used.counter, count: taken.count - used.count)
    batches.append(Batch(key: key, rule: rule, epoch: epoch, id: id, size: count == 1 ? size : 1, values: rest))
    return SequenceValues(after: taken.counter, count: used.count)
  }

  /// Returns the unused values to their leaders. A failure only leaves a gap.
  func giveBackAll(_ node: NodeClient) {
    for batch in exchange(&batches, with: []) {
      if let unused = batch.unused { _ = try? node.perform(.sequence(batch.key, .giveBack(unused))) }
    }
  }
}
