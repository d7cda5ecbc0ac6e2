import FSAPI
import FSPrimitives
import FSTables

/// The transactions that a node coordinates, and the requests that wait for locks in the shards that it leads. It has no keys.
package struct TransactionActivity {
  package struct Active {
    package let id: TransactionID
    /// Nil for a transaction of the row API.
    package let session: SessionID?
    package let user: String
    package let isolation: Isolation
    /// `running`, `idle` or `committing`.
    package let state: String
    package let age: Nanoseconds
    package let locks: Int
    package let writtenBytes: Int
  }

  package struct Wait {
    /// Nil for a request outside a transaction.
    package let transaction: TransactionID?
    package let table: String?
    package let holders: [TransactionID]
    package let time: Nanoseconds
  }

  /// Oldest first.
  package let transactions: [Active]
  package let waits: [Wait]

  /// Each list ends after this many elements.
  private static let countMax = 10_000

  init(of source: Transactions, sessions: SessionService, _ lane: Lane) {
    let owners = sessions.owners
    let active = source.coordinator.transactions.prefix(Self.countMax).map {
      Active(
        id: $0.id, session: owners[$0.id], user: $0.user, isolation: $0.isolation,
        state: $0.isCommitting ? "committing" : $0.isBusy ? "running" : "idle", age: lane.now - $0.beganAt,
        locks: $0.buffer.count, writtenBytes: $0.writtenBytes)
    }
    let rowWaits = source.participant.waits.prefix(Self.countMax).map {
      Wait(
        transaction: $0.transaction, table: lane.catalog.table(StateKey.table(of: $0.key))?.name, holders: $0.holders,
        time: lane.now - $0.since)
    }
    // A contended advisory lock is listed like a transaction, so that each wait leads to a session.
    let tickets = source.monitor.contendedTickets.prefix(Self.countMax)
    let ticketHolders = tickets.map {
      Active(
        id: $0.id, session: $0.session, user: $0.request.user, isolation: .readCommitted,
        state: $0.isGranted ? "idle" : "running", age: lane.now - $0.since, locks: $0.isGranted ? 1 : 0, writtenBytes: 0
      )
    }
    let ticketWaits = tickets.filter { !$0.isGranted }.map {
      Wait(
        transaction: $0.id, table: lane.catalog.table(StateKey.table(of: $0.key))?.name, holders: $0.blockers,
        time: lane.now - $0.since)
    }
    transactions = active + ticketHolders
    waits = rowWaits + ticketWaits
  }
}
