import FSAPI
import FSEncoding
import FSSchema
import FSTables

// The events of a change feed as lines of JSON and as gRPC messages.

extension RowChange {
  /// The operation as Debezium names it, and its number in Docs/filestore.proto.
  fileprivate var operation: (letter: StaticString, number: UInt64) {
    before == nil ? ("c", 1) : after == nil ? ("d", 3) : ("u", 2)
  }
}

extension FeedEvent {
  /// Returns events as lines, or as framed gRPC messages. `bytes` is an estimate of their size.
  static func encode(_ events: [FeedEvent], asMessages: Bool, bytes: Int = 0) throws(Problem) -> [UInt8] {
    var body: [UInt8] = []
    body.reserveCapacity(bytes)
    for event in events {
      if asMessages { body += CallFraming.framed(try event.message()) } else { event.appendLine(to: &body) }
    }
    return body
  }

  /// Appends one line of NDJSON.
  func appendLine(to out: inout [UInt8]) {
    switch self {
    case .created(let table, let mark): Self.appendSchema("create", table, mark, to: &out)
    case .dropped(let table, let mark): Self.appendSchema("drop", table, mark, to: &out)
    case .change(let change, let table, let time):
      Self.appendRow(change.operation.letter, change, table, time, to: &out)
    case .row(let change, let table, let time): Self.appendRow("r", change, table, time, to: &out)
    case .checkpoint(let mark): Self.appendEnd(#"{"resolved":""#, mark, to: &out)
    case .sql(let change):
      change.appendStart(to: &out)
      Self.appendEnd(#","timestamp":""#, change.mark, to: &out)
    }
  }

  private static func appendSchema(_ action: StaticString, _ table: Table, _ mark: TimeMark, to out: inout [UInt8]) {
    appendStart(#"{"schema":""#, action, table, to: &out)
    append(#","description":"#, to: &out)
    table.description.appendJSON(to: &out)
    appendEnd(#","timestamp":""#, mark, to: &out)
  }

  private static func appendRow(
    _ letter: StaticString, _ change: RowChange, _ table: Table, _ time: DateTime, to out: inout [UInt8]
  ) {
    appendStart(#"{"op":""#, letter, table, to: &out)
    change.key.withBytes { key in
      func add(_ name: StaticString, _ row: [UInt8]?) {
        append(name, to: &out)
        guard let row else { return append("null", to: &out) }
        row.withBytes { table.appendJSON(key: key, row: $0, columns: nil, to: &out) }
      }
      append(#","key":"#, to: &out)
      table.appendJSON(key: key, to: &out)
      add(#","before":"#, change.before)
      add(#","after":"#, change.after)
    }
    appendEnd(#","timestamp":""#, TimeMark(change.timestamp, time), to: &out)
  }

  private static func appendStart(_ head: StaticString, _ kind: StaticString, _ table: Table, to out: inout [UInt8]) {
    append(head, to: &out)
    append(kind, to: &out)
    append(#"","table":"#, to: &out)
    appendJSONString(table.name, to: &out)
  }

  private static func appendEnd(_ head: StaticString, _ mark: TimeMark, to out: inout [UInt8]) {
    append(head, to: &out)
    appendDecimalDigits(mark.timestamp.rawValue, to: &out)
    append(#"","time":""#, to: &out)
    mark.time.appendText(to: &out)
    append("\"}\n", to: &out)
  }

  // MARK: gRPC

  /// Returns the message `ChangeEvent`.
  func message() throws(Problem) -> ProtoWriter {
    var (message, mark) = (ProtoWriter(), TimeMark(.zero, DateTime(microseconds: 0)))
    switch self {
    case .change(let change, let table, let time), .row(let change, let table, let time):
      let operation = if case .row = self { UInt64(4) } else { change.operation.number }
      message.add(3, try Self.message(operation, change, table))
      mark = TimeMark(change.timestamp, time)
    case .created(let table, let at), .dropped(let table, let at):
      var json: [UInt8] = []
      table.description.appendJSON(to: &json)
      let field = if case .created = self { 4 } else { 5 }
      message.add(field, json.withBytes { MessageShape.table.message(JSONPart($0)) })
      mark = at
    case .checkpoint(let at):
      message.add(6, ProtoWriter())
      mark = at
    case .sql(let change): (message, mark) = (change.message(), change.mark)
    }
    message.add(1, unsigned: mark.timestamp.rawValue)
    message.add(2, signed: mark.time.microseconds)
    return message
  }

  private static func message(_ operation: UInt64, _ change: RowChange, _ table: Table) throws(Problem) -> ProtoWriter {
    var (message, key) = (ProtoWriter(), ProtoWriter())
    message.add(1, unsigned: operation)
    message.add(2, table.name)
    for value in change.key.withBytes({ table.values(key: $0) }) { key.add(1, ProtoValue.message(value)) }
    message.add(3, key)
    let selection = RowSelection(table: table, columns: Array(table.description.columns.indices))
    for case (let field, let row?) in [(4, change.before), (5, change.after)] {
      var result: [UInt8] = []
      withBytes(change.key, row) { table.appendResult(key: $0, row: $1, columns: nil, to: &result) }
      let values = try result.withBytes { (result) throws(Problem) -> ProtoWriter? in
        guard let first = ResultFormat.rows(in: result)?.first else { return nil }
        return try selection.message(first)
      }
      guard let values else { throw .unreadableRows }
      message.add(field, values)
    }
    return message
  }
}
