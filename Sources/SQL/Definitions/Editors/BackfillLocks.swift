import FSAPI
import FSSQLSession
import FSSQLStorage
import FSTables

/// How a step of a concurrent index build or of an online rewrite locks, so that it never makes a writer deadlock.
struct BackfillLocks {
  private let session: SessionState

  /// Deadlock detection ignores such a short wait, and so never aborts the writer because of it.
  private static let briefTimeout = "20ms"

  init(_ session: SessionState) { self.session = session }

  /// Runs `body`, which gets 55P03 if it has to wait for a writer more than briefly. After an error, the transaction must be rolled back.
  func waitingBriefly<Result>(_ body: () throws -> Result) throws -> Result {
    let timeout = try session.show("lock_timeout").value
    try session.set("lock_timeout", to: Self.briefTimeout, isLocal: true)
    let result = try body()
    try session.set("lock_timeout", to: timeout, isLocal: true)
    return result
  }

  /// Locks rows for share, and returns the latest versions of those that still exist. It waits only for a single row, and so holds no
  /// other one meanwhile. Throws 55P03.
  func lock(_ rows: [KeyedRow]) throws -> [KeyedRow] {
    let keys = rows.map(\.key)
    let latest = try session.transaction.storage.lock(keys, SessionLock(.share, waits: keys.count == 1))
    return zip(keys, latest).compactMap { key, row in row.map { KeyedRow(key: key, row: $0) } }
  }
}

extension BackfillPace {
  /// Creates the pace for the rows of a table. A load commits in two phases, which does not pay for a small table.
  ///
  /// - Parameter hasInvertedIndex: Whether a row has many entries.
  init(for layout: TableLayout, hasInvertedIndex: Bool, _ session: SessionState) throws {
    let least = min(session.statement.loadSettings.rowsMin, LoadSettings().rowsMin)
    let page = try session.transaction.storage.execute([.scan(layout.wholeRange, limit: 3 * least, .never)])[0].page
    self.init(loadSizes: least...(hasInvertedIndex ? 4 : 32) * least, onlyLocks: page.rest == nil)
  }
}
