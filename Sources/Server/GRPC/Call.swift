import FSAPI
import FSEncoding
import FSNode
import FSPrimitives
import FSSchema
import FSTables

/// A gRPC call that waits for the node. Converts the node's reply to the response message.
struct Call {
  let method: CallMethod
  /// The deadline from `grpc-timeout`.
  var deadline: Instant?
  var table = ""
  /// The table that had this name on this node when the call arrived.
  var tableID: TableID?
  var types = RowTypes()
  /// Whether the call is waiting for its table's description.
  var awaitsTypes = false

  func message(_ reply: Reply) throws(Problem) -> ProtoWriter {
    try reply.body.withBytes { (body) throws(Problem) in
      let json = JSONPart(body)
      switch method {
      case .get: return try row(json, reply)
      case .put, .update: return written(etag: reply.etag?.rawValue, status: UInt64(reply.status))
      case .lookup: return try found(json, reply)
      case .batch: return results(json)
      case .scan: return try page(body, reply)
      case .createTable, .getTable: return MessageShape.table.message(json)
      case .listTables: return MessageShape.tableList.message(json)
      case .status: return MessageShape.clusterStatus.message(json)
      case .nodes: return MessageShape.nodeList.message(json)
      case .shards: return MessageShape.shardMap.message(json)
      case .jobs: return MessageShape.jobList.message(json)
      case .events: return MessageShape.eventList.message(json)
      case .getJob, .cancelJob, .drain: return MessageShape.job.message(json)
      case .begin: return transaction(json)
      case .commit, .rollback, .transactionStatus: return MessageShape.transactionStatus.message(json)
      case .delete, .dropTable, .transferLeadership, .savepoint, .rollbackToSavepoint, .releaseSavepoint:
        return ProtoWriter()
      }
    }
  }

  private func transaction(_ json: JSONPart) -> ProtoWriter {
    var message = ProtoWriter()
    if let id = json["id"]?.string { message.add(1, id) }
    if case .timestamp(let time)? = json["expires"]?.value(.timestamp) { message.add(2, signed: time.microseconds) }
    return message
  }

  private func row(_ json: JSONPart, _ reply: Reply) throws(Problem) -> ProtoWriter {
    var message = ProtoWriter()
    message.add(1, try types.message(row: json))
    if let etag = reply.etag { message.add(2, unsigned: etag.rawValue) }
    return message
  }

  private func written(etag: UInt64?, status: UInt64?) -> ProtoWriter {
    var message = ProtoWriter()
    if let etag { message.add(1, unsigned: etag) }
    if status == 201 { message.add(2, bool: true) }
    return message
  }

  private func results(_ json: JSONPart) -> ProtoWriter {
    var message = ProtoWriter()
    for result in json["results"]?.elements ?? [] {
      message.add(1, written(etag: result["etag"]?.unsigned, status: result["status"]?.unsigned))
    }
    return message
  }

  private func found(_ json: JSONPart, _ reply: Reply) throws(Problem) -> ProtoWriter {
    var message = ProtoWriter()
    for row in json["rows"]?.elements ?? [] {
      var result = ProtoWriter()
      if !row.isNull { result.add(1, try types.message(row: row)) }
      message.add(1, result)
    }
    if let snapshot = reply.snapshot { message.add(2, unsigned: snapshot.rawValue) }
    return message
  }

  private func page(_ lines: UnsafeRawBufferPointer, _ reply: Reply) throws(Problem) -> ProtoWriter {
    var message = ProtoWriter()
    for line in lines.split(separator: 10) {
      message.add(1, try types.message(row: JSONPart(UnsafeRawBufferPointer(rebasing: line))))
    }
    if let snapshot = reply.snapshot { message.add(2, unsigned: snapshot.rawValue) }
    if let cursor = reply.cursor { message.add(3, bytes: cursor) }
    return message
  }
}
