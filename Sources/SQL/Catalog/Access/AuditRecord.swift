import FSSQLTypes
import FSSchema

/// One event in the audit log. It is stored as JSON (Docs/Internals/Formats-sql.md).
package struct AuditRecord: Codable, Sendable {
  package enum Event: String, Codable, Sendable {
    case login, denied
    case loginFailed = "login-failed"
    case privilegeChange = "privilege-change"
    case schemaChange = "schema-change"
    case clusterOperation = "cluster-operation"
    case tableAccess = "table-access"
    /// Stands for records that a node's queue had to discard.
    case overflow
  }

  /// The position in the log, from 1. Nil until the record is chained.
  package var sequence: UInt64?
  /// The node's wall-clock time, in the form of RFC 3339.
  package var time: String
  package var node: String
  package var user: String
  /// The role that was set with SET ROLE or SET SESSION AUTHORIZATION.
  package var role: String?
  package let event: Event
  package var action: String
  package var database: String?
  package var object: String?
  package var statement: String?
  /// The client's IP address.
  package var address: String?

  package static let textBytesMax = 8_192

  /// `time` is in microseconds since 1970.
  package init(_ event: Event, _ action: String, user: String, node: String, time: Int64) {
    var text: [UInt8] = []
    DateTime(microseconds: time).appendText(to: &text)
    self.time = String(utf8: text)
    self.node = node
    self.event = event
    self.user = user.truncated(toBytes: 256)
    self.action = action.truncated(toBytes: 1_024)
  }

  /// Returns the record that precedes this one if some records were discarded.
  package func overflow(of count: Int) -> AuditRecord {
    var record = AuditRecord(.overflow, "discarded \(count) records", user: "", node: node, time: 0)
    record.time = time
    return record
  }
}

/// A record in a node's local queue.
package struct QueuedAuditRecord: Codable, Sendable {
  /// Identifies the process that made the record. Its records have ascending numbers.
  package var origin: UInt64
  package var number: UInt64
  package var record: AuditRecord

  package init(_ record: AuditRecord, origin: UInt64, number: UInt64) {
    self.record = record
    self.origin = origin
    self.number = number
  }

  /// Returns nil unless the bytes are a result of `line`.
  package init?(line: [UInt8]) { try? self.init(json: line) }

  /// JSON without a line break.
  package var line: [UInt8] { json }
}
