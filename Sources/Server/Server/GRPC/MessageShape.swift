import FSEncoding
import FSSchema
import FSTables

/// Maps a JSON object from the node to a message of Docs/filestore.proto. Members are listed in field order, starting
/// at field 1. An array becomes a repeated field. Null and unlisted members are omitted.
struct MessageShape: ExpressibleByDictionaryLiteral, Sendable {
  enum Field: Sendable {
    case string, unsigned, bool
    case message(MessageShape)
    /// A column's type, and a value of that type.
    case columnType, value
  }

  private let fields: [(name: String, field: Field)]

  init(dictionaryLiteral fields: (String, Field)...) { self.fields = fields }

  func message(_ object: JSONPart) -> ProtoWriter {
    var message = ProtoWriter()
    var type: ColumnType? { object["type"]?.string.flatMap(ColumnType.init(name:)) }
    for (name, json) in object.members where !json.isNull {
      guard let index = fields.firstIndex(where: { $0.name == name }) else { continue }
      let number = index + 1
      var all: [JSONPart] { json.text.first == UInt8(ascii: "[") ? json.elements : [json] }
      switch fields[index].field {
      case .string: for text in all.compactMap(\.string) { message.add(number, text) }
      case .unsigned: for one in all { message.add(number, unsigned: one.unsigned ?? 0) }
      case .bool: message.add(number, bool: json.text.equals("true"))
      case .message(let shape): for one in all { message.add(number, shape.message(one)) }
      case .columnType: message.add(number, unsigned: UInt64(type?.rawValue ?? 0))
      case .value: if let value = type.flatMap(json.value) { message.add(number, ProtoValue.message(value)) }
      }
    }
    return message
  }

  static let table: Self = [
    "name": .string, "columns": .message(["name": .string, "type": .columnType, "nullable": .bool, "default": .value]),
    "primary_key": .string, "partition": .string, "shards": .unsigned, "replicas": .unsigned, "auto_split": .bool,
    "colocation": .string, "expiry_column": .string, "expiry_interval": .string, "expiry_paused": .bool,
  ]
  static let tableList: Self = ["tables": .message(table)]

  static let bookmark: Self = ["name": .string, "table": .string, "cursor": .unsigned, "owner": .string]
  /// The member has its name of release 1.1 (`BookmarkNames`).
  static let bookmarkList: Self = ["subscriptions": .message(bookmark), "retained_bytes": .unsigned]

  static let lease: Self = [
    "id": .unsigned, "owner": .string, "state": .string, "ttl_ms": .unsigned, "remaining_ms": .unsigned,
    "epoch": .unsigned, "waits_for": .string,
  ]
  static let leaseList: Self = ["leases": .message(lease), "next": .unsigned]

  static let transactionStatus: Self = ["state": .string, "timestamp": .unsigned]

  static let clusterStatus: Self = [
    "name": .string, "id": .string, "version": .string, "health": .string, "failures_tolerated": .unsigned,
    "limits": .string, "leader": .string, "generation": .unsigned, "role": .string,
    "replication": .message(["state": .string, "replicated_timestamp": .unsigned, "lag_ms": .unsigned]),
  ]

  static let nodeList: Self = ["nodes": .message(node)]
  private static let node: Self = [
    "id": .string, "address": .string, "member": .string, "version": .string, "state": .string,
    "replicas": .message(replica),
  ]
  private static let replica: Self = [
    "shard": .unsigned, "table": .string, "role": .string, "term": .unsigned, "leader": .string,
    "commit_index": .unsigned, "applied_index": .unsigned, "state_hash": .string, "rows": .unsigned,
  ]

  static let shardMap: Self = [
    "epoch": .unsigned, "shards": .message(shard), "nodes": .message(["id": .string, "address": .string]),
  ]
  private static let shard: Self = [
    "id": .unsigned, "table": .string, "start": .string, "end": .string, "leader": .string,
    "replicas": .message(["node": .string, "role": .string]), "epoch": .unsigned, "colocation": .string,
    "start_key": .string, "end_key": .string,
  ]

  static let job: Self = [
    "id": .unsigned, "kind": .string, "state": .string, "shards": .unsigned, "nodes": .string, "reason": .string,
    "waits_for": .string, "table": .string,
  ]
  static let jobList: Self = [
    "jobs": .message(job), "balanced": .bool, "passed_over": .message(["node": .string, "state": .string]),
  ]
  static let eventList: Self = ["events": .message(job)]

  static let error: Self = [
    "code": .string, "retry": .string, "request_id": .string, "leader": .string, "leader_address": .string,
    "table": .string, "key": .string, "operation": .unsigned, "current_etag": .unsigned, "epoch": .unsigned,
    "retry_after_seconds": .unsigned, "shard": .message(["id": .unsigned, "start": .string, "end": .string]),
  ]
}
