import FSAPI
import FSSchema
import FSTables

extension Problem {
  init(_ conflict: Conflict, _ catalog: Catalog) {
    let (table, key) = catalog.describe(conflict.key)
    let row = (SchemaEpoch.isSchemaKey(conflict.key) ? "" : "row \(key ?? "") of ") + "table \(table ?? "")"
    let other =
      conflict.other.map { "transaction \($0)" } ?? conflict.committedAt.map {
        "the transaction that committed at \($0)"
      }
      ?? "a concurrent transaction"
    switch conflict.reason {
    case .changed:
      self.init(
        .serializationFailure, "The transaction depends on \(row), which \(other) has changed. \(Self.runAgain)")
    case .beingChanged:
      self.init(
        .serializationFailure, "The transaction depends on \(row), which \(other) is changing. \(Self.runAgain)")
    case .lockLost: self = .lostLock(on: row, .shardChanged)
    case .lockTaken: self = .lostLock(on: row, .taken)
    case .lockExpired: self = .lostLock(on: row, .expired)
    case .reclaimTooLate: self = .lostLock(on: row, .reclaimedTooLate)
    case .tableChanged:
      self.init(
        .serializationFailure,
        "The transaction has written \(row), and the table was then altered or locked. \(Self.runAgain)")
    case .deadlock:
      self.init(
        .deadlock, "The transaction waited for \(other), which holds \(row), in a cycle of waits. Run it again.")
    case .aborted:
      self = .expired("was aborted by another node, which could not reach its coordinator")
      return
    case .locked:
      self = .rowLocked
      return
    case .snapshotTooOld:
      self.init(.snapshotTooOld, "Table \(table ?? "") no longer has the transaction's snapshot. \(Self.runAgain)")
      self.table = table
      return
    }
    (self.table, self.key) = (table, key)
  }

  /// Whether a transaction cannot continue after a statement has failed with this problem.
  var endsTransaction: Bool { [.serializationFailure, .deadlock, .transactionExpired, .snapshotTooOld].contains(code) }

  static func expired(_ why: String) -> Problem { Problem(.transactionExpired, "The transaction \(why). \(runAgain)") }

  package static func transactionTooLarge(_ limit: String) -> Problem {
    Problem(.tooLarge, "A transaction can \(limit). It was rolled back: divide the work into several transactions.")
  }

  /// The error for every call in a transaction that was aborted because of this problem. A transient failure must not
  /// keep its code, or the client would repeat the call instead of the transaction.
  var asRollback: Problem {
    guard !endsTransaction, code != .tooLarge else { return self }
    if code == .tableNotFound {
      // The table may only have got other storage. If it is gone, the next attempt finds that out.
      var problem = Problem(.serializationFailure, "A table was dropped or rewritten concurrently. \(Self.runAgain)")
      problem.table = table
      return problem
    }
    let cause = code == .diskFull || retry == .never ? " \(detail)" : ""
    var problem = Problem(
      retry == .never ? code : .serializationFailure,
      "\(Self.failedRequestPrefix)`\(code.name)`.\(cause) \(Self.runAgain)")
    problem.table = table
    return problem
  }

  static let rowLocked = Problem(.conflict, "Another transaction has locked the row.")
  static let commitInDoubt = Problem(
    .outcomeUnknown, "The shard that decides the transaction did not respond. Repeat the commit to learn the outcome.")
  package static let unexpectedResponse = Problem(
    .internalError, "A shard's response was not understood. Please report this with the request id.")
}

extension Catalog {
  /// Returns the table's name and the key in path form for a state key, as far as they are known and valid.
  package func describe(_ stateKey: [UInt8]) -> (table: String?, key: String?) {
    guard let table = table(StateKey.table(of: stateKey)) else { return (nil, nil) }
    var path: [UInt8] = []
    let isValid = Array(stateKey.dropFirst(StateKey.rowPrefixBytes)).withBytes { key in
      guard table.isValidKey(key) else { return false }
      table.appendPath(key: key, to: &path)
      return true
    }
    return (table.name, isValid ? String(decoding: path, as: UTF8.self) : nil)
  }
}
