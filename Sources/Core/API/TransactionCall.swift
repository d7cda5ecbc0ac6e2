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
    /// Lists the receiving node's transactions and lock waits.
    case list
    /// A call about the transaction with this ID, which goes to its coordinator.
    case on(TransactionID, Step)
  }

  package enum Step: Equatable, Sendable {
    /// Runs a get, scan, lookup, put, patch, delete or batch. A read can lock the rows that it returns.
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

  package init(user: String, _ action: Action) { (self.user, self.action) = (user, action) }

  /// The row operation that the call runs, if it runs one.
  package var statement: Operation? { if case .on(_, .execute(let operation, _)) = action { operation } else { nil } }

  var isWrite: Bool {
    switch action {
    case .on(_, .execute(let operation, _)): operation.isWrite
    case .list, .on(_, .status): false
    default: true
    }
  }

  func encode(into writer: inout ByteWriter) {
    guard case .on(let id, let step) = action else { preconditionFailure("local calls are never forwarded") }
    writer.writeSized(user)
    id.encode(into: &writer)
    switch step {
    case .execute(let operation, let lock):
      writer.write(UInt8(1))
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
    action = .on(try TransactionID(from: &reader), try Step(from: &reader))
  }
}

extension TransactionCall.Step {
  fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
    switch try reader.read(UInt8.self) {
    case 1:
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
