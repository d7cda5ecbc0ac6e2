import FSEncoding
import FSSQLTypes

/// What `pg_stat_replication` shows of a replication connection.
package struct SenderStatus: Sendable {
  package enum Phase: String, Sendable { case startup, catchup, streaming }

  package var phase = Phase.startup
  /// The highest LSN that was sent, and the positions in the consumer's last report. Zero stands for none.
  package var sent = LogSequenceNumber.zero
  package var written = LogSequenceNumber.zero
  package var flushed = LogSequenceNumber.zero
  package var applied = LogSequenceNumber.zero
  /// When that report arrived, in microseconds since 1970.
  package var replyTime: Int64?

  package init() {}

  func add(to json: inout JSONObjectWriter) {
    json.add("sender_state", phase.rawValue)
    json.add("reply_time", integer: replyTime)
    let positions: [(String, LogSequenceNumber)] = [
      ("sent_lsn", sent), ("write_lsn", written), ("flush_lsn", flushed), ("replay_lsn", applied),
    ]
    for (name, lsn) in positions where lsn != .zero { json.add(name, lsn.text) }
  }
}
