import FSAPI
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes
import FSTables

/// What a slot returns. A transaction has a `begin`, any number of truncations, changes and messages, and a `commit`. A message that is
/// not transactional is between two transactions. The LSNs increase, and are the same for every slot and each time.
enum DecodedEvent {
  case begin(DecodedTransaction)
  /// The rest of the transaction has this catalog, until the next such event.
  case catalog(CatalogSnapshot)
  case truncate([DecodedTruncation], lsn: LogSequenceNumber)
  case change(DecodedChange)
  case message(DecodedMessage)
  case commit(DecodedTransaction)

  /// Whether the next event, if there is one, belongs to another commit.
  var endsCommit: Bool {
    switch self {
    case .commit: true
    case .message(let message): !message.isTransactional
    case .begin, .catalog, .truncate, .change: false
    }
  }
}

/// A message of `pg_logical_emit_message`.
struct DecodedMessage {
  /// Without a transaction, this is an end LSN: confirming it passes the message.
  let lsn: LogSequenceNumber
  let isTransactional: Bool
  let prefix: String
  let content: [UInt8]
}

struct DecodedTransaction {
  let beginLSN: LogSequenceNumber
  let commitLSN: LogSequenceNumber
  let endLSN: LogSequenceNumber
  /// Derived from the commit timestamp, and unrelated to `txid_current`.
  let xid: UInt32
  /// The time of the commit in microseconds since 2000, up to about a second late.
  let time: Int64
  /// The catalog as this transaction has left it.
  let catalog: CatalogSnapshot
  /// Differs from that of the reader's previous transaction if `catalog` does.
  let catalogGeneration: Int
  /// The tables that this transaction has restored. No slot has their rows.
  let restored: [TableDescriptor]

  /// Throws `SlotLoss` if the consumer would miss the rows of a restored table.
  func checkRestoredTables(isSent: (TableDescriptor) throws -> Bool) throws {
    guard let table = try restored.first(where: isSent) else { return }
    throw SlotLoss(cause: "Table \"\(table.name)\" was restored from a backup.")
  }
}

/// A table that a transaction has emptied, with the options of the TRUNCATE.
struct DecodedTruncation {
  let table: TableDescriptor
  let options: TruncateOptions

  /// A generated partition is only ever emptied with its distributed table, which stands for it.
  var isVisible: Bool { !table.isGeneratedPartition }
}

/// The change of one row. If the transaction has not recorded its changes, this is its net effect.
struct DecodedChange {
  enum Kind { case insert, update, delete }

  let lsn: LogSequenceNumber
  let kind: Kind
  /// It has both rows also if this is only one half of an update.
  let stored: RowChange
  /// Set for an update of the primary key. `stored` has the new key.
  var oldKey: [UInt8]?
  /// Set for a recorded change of a table that the transaction has rewritten. The table's net effects include it, so it is only for a
  /// consumer that does not get those.
  var isSuperseded = false
  let layout: TableLayout
  let slot: String
  let node: NodeClient
  let statement: StatementContext

  /// Never a partitioned table or a materialized view.
  var table: TableDescriptor { layout.table }

  /// Both halves of a split update count as updates, so that no publication has only one of them.
  var event: TriggerEvent { stored.before == nil ? .insert : stored.after == nil ? .delete : .update }

  /// Decodes the rows, with a value for each of the table's columns. Throws 53200, or 55000 if a large value is gone.
  func rows() throws -> (old: [Datum]?, new: [Datum]?) {
    node.noteValue(bytes: max(stored.before?.count ?? 0, stored.after?.count ?? 0))
    do {
      let rows = try FeedValues(node, statement).rows(of: stored, in: layout, snapshot: nil, oldKey: oldKey)
      return (kind == .insert ? nil : rows[0], kind == .delete ? nil : rows[1])
    } catch let problem as Problem {
      throw problem.code == .cursorTooOld ? SlotLoss().error(for: slot) : SQLError(problem)
    }
  }
}
