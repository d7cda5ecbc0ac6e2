import FSAPI
import FSEncoding
import FSPrimitives
import FSSchema
import FSTables

/// A gRPC call that waits for the node. Converts the node's reply to the response message.
struct Call {
  let method: CallMethod
  /// The deadline from `grpc-timeout`.
  var deadline: Instant?
  /// The descriptions that were fetched from the leader, because this node's own were missing or may be out of date.
  var fetched: [Name: Table] = [:]
  /// Whether the call is waiting for another such description.
  var awaitsTable = false
  /// See `RowRequest`.
  var selections: [RowSelection] = []
  var rows: [(table: Table, key: [UInt8])] = []

  func message(_ reply: Reply) throws(Problem) -> ProtoWriter {
    try reply.body.withBytes { (body) throws(Problem) in
      let json = JSONPart(body)
      switch method {
      case .get, .lookup, .multiLookup, .scan:
        guard let rows = ResultFormat.rows(in: body) else { throw .unreadableRows }
        return try message(rows[...], reply)
      case .put, .update: return written(etag: reply.etag, isCreated: reply.outcome == .created)
      case .batch where reply.outcome == .batch: return results(reply.batchOutcomes)
      case .batch: return ComputedResponse.batch(json, tables: rows.map { $0.table })
      case .increment, .insert, .deleteRange: return ComputedResponse.single(reply, json, method, table: rows[0].table)
      case .createTable, .getTable: return MessageShape.table.message(json)
      case .listTables: return MessageShape.tableList.message(json)
      case .status: return MessageShape.clusterStatus.message(json)
      case .nodes: return MessageShape.nodeList.message(json)
      case .shards: return MessageShape.shardMap.message(json)
      case .jobs: return MessageShape.jobList.message(json)
      case .events: return MessageShape.eventList.message(json)
      case .getJob, .cancelJob, .drain: return MessageShape.job.message(json)
      case .createBookmark, .getBookmark, .acknowledge: return MessageShape.bookmark.message(json)
      case .listBookmarks: return MessageShape.bookmarkList.message(json)
      case .grantLease, .renewLease, .getLease: return MessageShape.lease.message(json)
      case .listLeases: return MessageShape.leaseList.message(json)
      case .watch, .watchKeys: preconditionFailure("the events of a feed are translated one by one")
      case .execute: preconditionFailure("a statement's session encodes its result")
      case .begin: return transaction(json)
      case .commit, .rollback, .transactionStatus: return MessageShape.transactionStatus.message(json)
      case .delete, .dropTable, .transferLeadership, .savepoint, .rollbackToSavepoint, .releaseSavepoint,
        .dropBookmark, .revokeLease:
        return ProtoWriter()
      }
    }
  }

  /// Returns a page of a scan as a framed message.
  func page(_ reply: Reply, at now: Instant) throws(Problem) -> [UInt8] {
    if let deadline, deadline <= now { throw .callExpired }
    return CallFraming.framed(try message(reply))
  }

  private func transaction(_ json: JSONPart) -> ProtoWriter {
    var message = ProtoWriter()
    if let id = json["id"]?.string { message.add(1, id) }
    if case .timestamp(let time)? = json["expires"]?.value(.timestamp) { message.add(2, signed: time.microseconds) }
    return message
  }

  /// Adds the table and the key of the row that an error concerns.
  func describingRow(of problem: Problem) -> Problem {
    guard let position = method == .batch ? problem.operation : problem.table == nil ? nil : 0,
      rows.indices.contains(position), problem.key == nil, !rows[position].key.isEmpty
    else { return problem }
    var (problem, path) = (problem, [UInt8]())
    rows[position].key.withBytes { rows[position].table.appendPath(key: $0, to: &path) }
    (problem.table, problem.key) = (rows[position].table.name, String(decoding: path, as: UTF8.self))
    return problem
  }

  private func written(etag: Timestamp?, isCreated: Bool) -> ProtoWriter {
    var message = ProtoWriter()
    if let etag, etag > .zero { message.add(1, unsigned: etag.rawValue) }
    if isCreated { message.add(2, bool: true) }
    return message
  }

  private func results(_ outcomes: [RowOutcome]) -> ProtoWriter {
    var message = ProtoWriter()
    for outcome in outcomes {
      message.add(1, written(etag: outcome.etag, isCreated: Reply.Outcome(outcome) == .created))
    }
    return message
  }

  /// Returns the response of a read.
  private func message(_ rows: ArraySlice<UnsafeRawBufferPointer>, _ reply: Reply) throws(Problem) -> ProtoWriter {
    var (message, rest) = (ProtoWriter(), rows)
    switch method {
    case .lookup: message = try found(rows, selections[0])
    case .multiLookup:
      for selection in selections {
        message.add(1, try found(rest.prefix(selection.keyCount), selection))
        rest = rest.dropFirst(selection.keyCount)
      }
    default:
      for bytes in rows {
        guard let row = try selections[0].message(bytes) else { throw .unreadableRows }
        message.add(1, row)
      }
    }
    if let number = method == .get ? reply.etag : reply.snapshot { message.add(2, unsigned: number.rawValue) }
    if let cursor = reply.cursor { message.add(3, bytes: cursor) }
    return message
  }

  private func found(_ rows: ArraySlice<UnsafeRawBufferPointer>, _ selection: RowSelection) throws(Problem)
    -> ProtoWriter
  {
    guard rows.count == selection.keyCount else { throw .unreadableRows }
    var message = ProtoWriter()
    for bytes in rows {
      var result = ProtoWriter()
      if let row = try selection.message(bytes) { result.add(1, row) }
      message.add(1, result)
    }
    return message
  }
}
