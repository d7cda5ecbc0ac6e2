import FSAPI
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSTables

/// What a slot returns. A transaction has a `begin`, at most one `truncate`, any number of changes, and a `commit`. Their LSNs
/// increase, and are the same for every slot and each time.
enum DecodedEvent {
  case begin(DecodedTransaction)
  case truncate([DecodedTruncation], lsn: LogSequenceNumber)
  case change(DecodedChange)
  case commit(DecodedTransaction)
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
}

/// A table that a transaction has emptied, with the options of its last TRUNCATE.
struct DecodedTruncation {
  let table: TableDescriptor
  let options: TruncateOptions
}

/// The net effect of a transaction on one row.
struct DecodedChange {
  enum Kind { case insert, update, delete }

  let lsn: LogSequenceNumber
  let kind: Kind
  /// It has both rows also if this is only one half of an update.
  let stored: RowChange
  let layout: TableLayout
  let slot: String
  let node: NodeClient
  let statement: StatementContext

  /// Never a partitioned table or a materialized view.
  var table: TableDescriptor { layout.table }

  /// Decodes the rows, with a value for each of the table's columns. Throws 53200, or 55000 if a large value is gone.
  func rows() throws -> (old: [Datum]?, new: [Datum]?) {
    node.noteValue(bytes: max(stored.before?.count ?? 0, stored.after?.count ?? 0))
    do {
      let rows = try FeedValues(node, statement).rows(of: stored, in: layout, snapshot: nil)
      return (kind == .insert ? nil : rows[0], kind == .delete ? nil : rows[1])
    } catch let problem as Problem {
      throw problem.code == .cursorTooOld ? SlotLoss().error(for: slot) : SQLError(problem)
    }
  }
}
