import FSAPI
import FSEncoding
import FSSchema

// The changes of SQL's tables as lines of JSON and as gRPC messages.

extension SQLChange {
  /// The operation as Debezium names it, and its number in Docs/filestore.proto.
  private static func operation(_ before: Row?, _ after: Row?, isSnapshot: Bool) -> (letter: String, number: UInt64) {
    isSnapshot ? ("r", 4) : before == nil ? ("c", 1) : after == nil ? ("d", 3) : ("u", 2)
  }

  private static func json(_ value: Value) -> [UInt8] {
    var json: [UInt8] = []
    value.appendJSON(to: &json)
    return json
  }

  /// Appends a member with a row. Its values can be large, so they are not copied on the way.
  private static func append(_ member: StaticString, _ row: Row?, to out: inout [UInt8]) {
    FSEncoding.append(member, to: &out)
    guard let row else { return Value.null.appendJSON(to: &out) }
    out.append(UInt8(ascii: "{"))
    for (number, (name, value)) in row.enumerated() {
      if number > 0 { out.append(UInt8(ascii: ",")) }
      appendJSONString(name, to: &out)
      out.append(UInt8(ascii: ":"))
      value.appendJSON(to: &out)
    }
    out.append(UInt8(ascii: "}"))
  }

  /// Appends a line up to its timestamp.
  func appendStart(to out: inout [UInt8]) {
    var line = JSONObjectWriter()
    func addTable() {
      line.add("table", table)
      if let schema = scope.schema { line.add("table_schema", schema) }
      if let database = scope.database { line.add("database", database) }
    }
    switch content {
    case .schema(let action, let description):
      line.add("schema", action.rawValue)
      addTable()
      line.add("description", json: description)
    case .row(let key, let before, let after, let isSnapshot):
      line.add("op", Self.operation(before, after, isSnapshot: isSnapshot).letter)
      addTable()
      if key.count > 1 {
        line.add("key", key.map(Self.json))
      } else {
        line.add("key", json: Self.json(key.first ?? .null))
      }
    }
    out += line.finish().dropLast()
    guard case .row(_, let before, let after, _) = content else { return }
    Self.append(#","before":"#, before, to: &out)
    Self.append(#","after":"#, after, to: &out)
  }

  /// Returns the message `ChangeEvent`, without its timestamp and time.
  func message() -> ProtoWriter {
    var event = ProtoWriter()
    switch content {
    case .schema(let action, let description):
      let field = action == .create ? 4 : action == .drop ? 5 : 7
      event.add(field, description.withBytes { MessageShape.table.message(JSONPart($0)) })
    case .row(let values, let before, let after, let isSnapshot):
      var (change, key) = (ProtoWriter(), ProtoWriter())
      change.add(1, unsigned: Self.operation(before, after, isSnapshot: isSnapshot).number)
      change.add(2, table)
      for value in values { key.add(1, ProtoValue.message(value)) }
      change.add(3, key)
      for case (let field, let row?) in [(4, before), (5, after)] { change.add(field, ProtoValue.message(row: row)) }
      event.add(3, change)
    }
    if let schema = scope.schema { event.add(8, schema) }
    if let database = scope.database { event.add(9, database) }
    return event
  }
}

extension ProtoValue {
  /// Returns the message `Row`.
  static func message(row: some Sequence<(name: String, value: Value)>) -> ProtoWriter {
    var message = ProtoWriter()
    for (name, value) in row {
      var entry = ProtoWriter()
      entry.add(1, name)
      entry.add(2, Self.message(value))
      message.add(1, entry)
    }
    return message
  }
}
