import FSEncoding
import FSSealing
import FoundationEssentials

/// A position in the audit log. Its hash depends on all records up to that position.
struct AuditCheckpoint: Codable, Equatable {
  static let empty = AuditCheckpoint(sequence: 0, hash: String(repeating: "0", count: 64))

  var sequence: UInt64
  /// 64 lower-case hexadecimal digits.
  var hash: String
}

/// A stored record, as `GET /v1/audit` returns it.
struct AuditEntry: Decodable, Equatable {
  /// The position at which the record is stored.
  var sequence: UInt64
  /// The JSON text that was hashed.
  var record: String
  var hash: String
}

/// The oldest record of a log that has been pruned. It had expired too, unless someone has removed records early.
struct AuditStart: Encodable, Equatable {
  var sequence: UInt64
  /// RFC 3339. Nil until the record is verified.
  var time: String?
}

/// The first sign of tampering in an audit log.
struct AuditTampering: Error, Encodable, Equatable {
  enum Kind: String, Encodable { case changed, removed, reordered, truncated, rewritten, pruned }

  var kind: Kind
  /// The first record that is affected. For `rewritten`, it is the checkpoint's, and any earlier one may be affected.
  var sequence: UInt64
  var description: String
}

/// Verifies the hash chain of the audit log (Docs/Operating/Audit.md), one record at a time.
///
/// A record's hash is SHA-256 of the previous hash and the record's text. The hash has no key, so a user who can write to
/// the log can compute a new chain. Only a checkpoint that was stored elsewhere reveals that.
struct AuditChain {
  private struct Numbered: Decodable {
    var sequence: UInt64
    var time: String?
  }

  private let checkpoint: AuditCheckpoint?
  private let decoder = JSONDecoder()
  /// The last record that was verified.
  private(set) var end = AuditCheckpoint.empty
  /// Nil unless older records have been pruned.
  private(set) var start: AuditStart?

  init(checkpoint: AuditCheckpoint?) { self.checkpoint = checkpoint }

  /// Continues after the last pruned record, unless that has been verified. The checkpoint must not be older.
  mutating func skip(through pruned: AuditCheckpoint) throws(AuditTampering) {
    guard pruned.sequence > end.sequence, pruned.sequence < Int64.max else { return }
    if let checkpoint, (1..<pruned.sequence).contains(checkpoint.sequence) {
      throw AuditTampering(
        kind: .pruned, sequence: checkpoint.sequence + 1,
        description: "the records up to \(pruned.sequence) were pruned, so nothing links the log to the checkpoint")
    }
    try advance(to: pruned)
    start = AuditStart(sequence: pruned.sequence + 1)
  }

  /// Verifies the next stored record.
  mutating func append(_ entry: AuditEntry) throws(AuditTampering) {
    let sequence = end.sequence + 1
    func tampering(_ kind: AuditTampering.Kind, _ description: String) -> AuditTampering {
      AuditTampering(kind: kind, sequence: sequence, description: description)
    }
    guard entry.sequence <= sequence else {
      throw tampering(.removed, "\(Self.records(sequence, through: entry.sequence - 1)) removed")
    }
    let text = Array(entry.record.utf8)
    guard let record = try? decoder.decode(Numbered.self, from: Data(text)) else {
      throw tampering(.changed, "record \(sequence) was changed: it cannot be parsed")
    }
    let claimed = record.sequence
    guard claimed == sequence, entry.sequence == sequence else {
      throw tampering(.reordered, "the records were reordered: record \(claimed) is in the place of record \(sequence)")
    }
    let hash = Hex.encode(sha256((Hex.decode(end.hash.utf8) ?? []) + text))
    guard hash == entry.hash else {
      // If the previous record was changed together with its own hash, this is the first link that does not hold.
      throw tampering(.changed, "record \(sequence) or the one before it was changed: the hash does not match")
    }
    try advance(to: AuditCheckpoint(sequence: sequence, hash: hash))
    if start?.sequence == sequence { start?.time = record.time }
  }

  private mutating func advance(to position: AuditCheckpoint) throws(AuditTampering) {
    let sequence = position.sequence
    if let checkpoint, checkpoint.sequence == sequence, checkpoint != position {
      throw AuditTampering(
        kind: .rewritten, sequence: sequence,
        description: "the log was rewritten at or before record \(sequence), or the checkpoint is from another cluster")
    }
    end = position
  }

  /// Checks that no record is missing at the end. `head` is the last record according to the cluster.
  func finish(head: AuditCheckpoint) throws(AuditTampering) {
    // Pruning always leaves a record.
    let last = max(head.sequence, checkpoint?.sequence ?? 0, start?.sequence ?? 0)
    guard last <= end.sequence else {
      let description = "the log was truncated: \(Self.records(end.sequence + 1, through: last)) removed"
      throw AuditTampering(kind: .truncated, sequence: end.sequence + 1, description: description)
    }
    guard head == end else {
      let description = "the head of the log does not match its last record, \(end.sequence)"
      throw AuditTampering(kind: .changed, sequence: min(head.sequence + 1, end.sequence), description: description)
    }
  }

  private static func records(_ first: UInt64, through last: UInt64) -> String {
    first == last ? "record \(first) was" : "records \(first) to \(last) were"
  }
}
