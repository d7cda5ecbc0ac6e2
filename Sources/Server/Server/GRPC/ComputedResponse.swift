import FSAPI
import FSEncoding
import FSSchema

/// Converts the JSON reply to a `ComputedWrite` to the message `WriteResponse` or `BatchResponse`.
enum ComputedResponse {
  static func single(_ reply: Reply, _ body: JSONPart, _ method: CallMethod, table: Table) -> ProtoWriter {
    result(
      etag: reply.etag?.rawValue, isCreated: reply.outcome == .created, row: method == .deleteRange ? nil : body,
      deletion: method == .deleteRange ? body : nil, table)
  }

  /// `tables` has the table of each operation.
  static func batch(_ body: JSONPart, tables: [Table]) -> ProtoWriter {
    var message = ProtoWriter()
    for (one, table) in zip(body["results"]?.elements ?? [], tables) {
      message.add(
        1,
        result(
          etag: one["etag"]?.unsigned, isCreated: one["status"]?.unsigned == 201, row: one["row"], deletion: one, table)
      )
    }
    return message
  }

  private static func result(etag: UInt64?, isCreated: Bool, row: JSONPart?, deletion: JSONPart?, _ table: Table)
    -> ProtoWriter
  {
    var message = ProtoWriter()
    if let etag { message.add(1, unsigned: etag) }
    if isCreated { message.add(2, bool: true) }
    if let row { message.add(3, ProtoValue.message(row: values(row, of: table))) }
    if let count = deletion?["deleted"]?.unsigned { message.add(4, unsigned: count) }
    if deletion?["more"]?.text.equals("true") == true { message.add(5, bool: true) }
    return message
  }

  /// The write has taken effect, so a value that its column's type cannot express, such as NaN, is sent as text instead of an error.
  private static func values(_ row: JSONPart, of table: Table) -> [(String, Value)] {
    row.members.map { name, part in
      let type = withText(name) { table.column(named: $0, guess: 0) }.map { table.description.columns[$0].type }
      return (name, type.flatMap(part.value) ?? .string(part.string ?? String(decoding: part.text, as: UTF8.self)))
    }
  }
}
