import FSEncoding
import FSSchema
import FSTables

/// The isolation levels. Each forbids the anomalies that PostgreSQL's level of the same name forbids.
package enum Isolation: String, CaseIterable, Sendable {
  case readCommitted = "read-committed"
  case repeatableRead = "repeatable-read"
  case serializable
}

/// A client's call about a transaction.
package struct TransactionCall: Equatable, Sendable {
  package enum Action: Equatable, Sendable {
    /// Starts a transaction that the receiving node coordinates. `now` is used only to report when it expires.
    case begin(Isolation, isReadOnly: Bool, now: DateTime)
    /// Starts a transaction like `begin`, and runs its first statement like `Step.execute`.
    case beginWith(Operation, lock: LockMode?, Isolation, isReadOnly: Bool)
    /// Lists the receiving node's transactions and lock waits.
    case list
    /// A call about the transaction with this ID, which goes to its coordinator.
    case on(TransactionID, Step)
  }

  package enum Step: Equatable, Sendable {
    /// Runs a get, scan, lookup or write of rows. A read can lock the rows that it returns.
    case execute(Operation, lock: LockMode?)
    case commit
    case rollback
    case status
    case savepoint(String)
    case rollBackTo(savepoint: String)
    case release(savepoint: String)
  }

  /// The authenticated user. A transaction accepts calls only from the user who began it.
  package var user: String
  package var action: Action
  /// Whether the transaction is committed if the statement of `Step.execute` succeeds.
  package var commitsAfterStatement = false

  package init(user: String, _ action: Action) { (self.user, self.action) = (user, action) }

  /// The row operation that the call runs, if it runs one.
  package var statement: Operation? {
    switch action {
    case .on(_, .execute(let operation, _)), .beginWith(let operation, _, _, _): operation
    default: nil
    }
  }

  /// The lock that the statement takes on the rows that it reads.
  package var lock: LockMode? {
    switch action {
    case .on(_, .execute(_, let lock)), .beginWith(_, let lock, _, _): lock
    default: nil
    }
  }

  var isWrite: Bool {
    switch action {
    case .on(_, .execute(let operation, _)), .beginWith(let operation, _, _, _):
      operation.isWrite || commitsAfterStatement
    case .list, .on(_, .status): false
    default: true
    }
  }

  fileprivate static let lastStatementTag: UInt8 = 8

  func encode(into writer: inout ByteWriter) {
    guard case .on(let id, let step) = action else { preconditionFailure("local calls are never forwarded") }
    writer.writeSized(user)
    id.encode(into: &writer)
    switch step {
    case .execute(let operation, let lock):
      writer.write(commitsAfterStatement ? Self.lastStatementTag : 1)
      writer.write(lock?.rawValue ?? 0)
      operation.encode(into: &writer)
    case .commit: writer.write(UInt8(2))
    case .rollback: writer.write(UInt8(3))
    case .status: writer.write(UInt8(4))
    case .savepoint(let name): writer.write(5, savepoint: name)
    case .rollBackTo(let name): writer.write(6, savepoint: name)
    case .release(let name): writer.write(7, savepoint: name)
    }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    user = try reader.readText(limit: PeerLimits.textBytesMax)
    let id = try TransactionID(from: &reader)
    let tag = try reader.read(UInt8.self)
    action = .on(id, try Step(tag: tag, from: &reader))
    commitsAfterStatement = tag == Self.lastStatementTag
  }
}

extension TransactionCall.Step {
  fileprivate init(tag: UInt8, from reader: inout ByteReader) throws(DecodeError) {
    switch tag {
    case 1, TransactionCall.lastStatementTag:
      let mode: UInt8 = try reader.read()
      let (lock, operation) = (LockMode(rawValue: mode), try Operation(from: &reader, isInner: true))
      guard mode == 0 || lock != nil, operation.supportsSnapshots || operation.isRowWrite else {
        throw .invalid("operation cannot run in a transaction")
      }
      self = .execute(operation, lock: lock)
    case 2: self = .commit
    case 3: self = .rollback
    case 4: self = .status
    case 5: self = .savepoint(try reader.readText(limit: TableLimits.nameBytesMax))
    case 6: self = .rollBackTo(savepoint: try reader.readText(limit: TableLimits.nameBytesMax))
    case 7: self = .release(savepoint: try reader.readText(limit: TableLimits.nameBytesMax))
    default: throw .invalid("unknown transaction call")
    }
  }
}

extension ByteWriter {
  fileprivate mutating func write(_ tag: UInt8, savepoint: String) {
    write(tag)
    writeSized(savepoint)
  }
}
