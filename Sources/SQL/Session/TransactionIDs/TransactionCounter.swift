import FSSQLCatalog
import FSSQLTypes
import FSTables

/// The counter of a database from which transactions take their IDs, and sessions their blocks of `ctid`s (Docs/Decisions/0148).
///
/// It works like a sequence without a cache: a number is unique, and exceeds all that were taken before the call.
package struct TransactionCounter {
  private let key: [UInt8]
  private let node: NodeClient

  package init(_ transaction: SQLTransaction) throws {
    if try transaction.existingCatalogTable() == nil { try transaction.node.requireCatalog(of: transaction.database) }
    key = try transaction.catalogTable().key(.transactionCounter)
    node = transaction.node
  }

  /// Returns a new number whose lower 32 bits are an ordinary `xid`.
  func take() throws -> Int64 {
    while true {
      let number = try take(count: 1)
      if UInt32(truncatingIfNeeded: number) > TransactionTypes.frozenID { return number }
    }
  }

  /// Takes `count` consecutive numbers, and returns the first.
  func take(count: Int) throws -> Int64 {
    let first = Int64(TransactionTypes.frozenID) + 1
    guard let rule = SequenceRule(first: first, increment: 1, minimum: 3, maximum: .max, cycles: false) else {
      preconditionFailure("the rule is valid")
    }
    var values = try Sequences.send(.take(rule, count: count), to: key, node)
    guard values.count == count, let number = values.removeFirst(following: rule) else { throw SQLError.invalidCatalog }
    return number
  }

  /// Returns a number above all that have been taken. No later one is lower.
  package func next() throws -> Int64 {
    (try Sequences.send(.read, to: key, node).counter?.value ?? Int64(TransactionTypes.frozenID)) + 1
  }
}
