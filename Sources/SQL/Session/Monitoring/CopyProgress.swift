import FSEncoding
import FSSQLTypes

/// Shows a running COPY in `pg_stat_progress_copy`, from `begin` to `end`.
package struct CopyProgress {
  package struct State: Sendable {
    let isInput: Bool
    /// 0 for a query.
    let table: OID
    var bytes = 0
    var rows = 0

    /// Adds the members that are named after the view's columns.
    func add(to json: inout JSONObjectWriter) {
      json.add("command", isInput ? "COPY FROM" : "COPY TO")
      json.add("relid", integer: table)
      json.add("bytes_processed", integer: bytes)
      json.add("tuples_processed", integer: rows)
    }
  }

  private let activity: SessionActivity

  package init(in activity: SessionActivity) { self.activity = activity }

  /// `table` is nil for a query.
  package func begin(isInput: Bool, table: OID?) {
    activity.state.withLock { $0.copy = State(isInput: isInput, table: table ?? 0) }
  }

  /// Reports the totals so far.
  package func update(bytes: Int, rows: Int) {
    activity.state.withLock { state in
      state.copy?.bytes = bytes
      state.copy?.rows = rows
    }
  }

  package func end() { activity.state.withLock { $0.copy = nil } }
}
