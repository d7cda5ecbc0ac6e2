import FSEncoding
import FSSchema
import FSTables

@testable import FSAPI
@testable import FSLane
@testable import FSNode
@testable import FSServer

extension FuzzTarget {
  /// gRPC calls: a byte that selects the method, then its message. The table has one column per type, named after it.
  static let grpc = FuzzTarget("grpc", memory: MemoryBound(base: 1 << 20, perInputByte: 256), seeds: callSeeds) {
    input in
    var input = input
    let bytes = input.rest()
    let method = CallMethod.allCases[Int(bytes.first ?? 0) % CallMethod.allCases.count]
    Array(bytes.dropFirst()).withUnsafeBytes { message in
      _ = try? CallFraming.only(in: message)
      _ = try? CallFraming.time(timeout: message)
      _ = try? Reflection.response(message)
      do throws(Problem) {
        let parsed = try ProtoMessage(message, known: method.knownFields)
        if method.isAboutRows {
          try checkRowCall(method, parsed)
        } else if method == .execute {
          _ = try SQLRequest(parsed).route(RequestHead())
        } else {
          checkTranslated(try JSONRequest(method, parsed))
        }
      } catch { require(error.retry == .never, "a rejection is a client error") }
    }
  }
}

private func checkTranslated(_ request: JSONRequest) {
  require(request.target.utf8.allSatisfy { $0 > 0x20 && $0 < 0x7F }, "a target is percent-encoded")
  require(request.body.withUnsafeBytes { $0.count <= 2 || !JSONPart($0).members.isEmpty }, "a body is an object")
  if case .rejected(_, let allow) = request.route(metadata: RequestHead()) {
    require(allow == nil, "a message cannot change the route")
  }
}

private func checkRowCall(_ method: CallMethod, _ message: ProtoMessage) throws(Problem) {
  var (request, encoder, writer) = (RowRequest { _ in callTable }, RowEncoder(), ByteWriter())
  let operation = try request.operation(method, message, &encoder)
  operation.encode(into: &writer)
  let decoded = try? decode(writer.bytes) { (reader) throws(DecodeError) in try Operation(from: &reader) }
  require(decoded == operation, "another node accepts the operation")
  guard case .write(let write) = operation else { return }
  var commands = CommandWriter()
  require((try? commands.write(write, catalog: Catalog(only: callTable))) != nil, "the leader accepts the write")
  for change in write.changes where change.kind == .put {
    var result: [UInt8] = []
    withBytes(change.key, change.body) { callTable.appendResult(key: $0, row: $1, columns: nil, to: &result) }
    let selection = RowSelection(table: callTable, columns: Array(callTable.description.columns.indices))
    require(result.withUnsafeBytes { try? selection.message($0) } != nil, "a written row can be read")
  }
}

private let callTable: Table = {
  let columns = ColumnType.allCases.map { Column(id: UInt16($0.rawValue), name: $0.name, type: $0) }
  let key = [ColumnType.text, .bytes].map { UInt16($0.rawValue) }
  return Table(TableDescription(id: .firstUserTable, name: "t", columns: columns, primaryKey: key))
}()

@Sendable private func callSeeds() -> [[UInt8]] {
  let values: [Value] = [
    .bool(true), .int64(-1), .float64(0.5), Decimal("1.5").map(Value.decimal) ?? .null, .uuid(Array(1...16)),
    .timestamp(DateTime(microseconds: 1)), .json(utf8(#"[{"a":1}]"#)),
  ]
  let row = ProtoWriter { row in
    for value in values {
      row.add(
        1,
        ProtoWriter {
          $0.add(1, value.type?.name ?? "")
          $0.add(2, ProtoValue.message(value))
        })
    }
  }
  let key = ProtoWriter { key in for field in [5, 6] { key.add(1, ProtoWriter { $0.add(field, "a,b") }) } }
  let table = ProtoWriter { $0.add(1, "t") }.bytes
  let (withKey, withRow) = (ProtoWriter { $0.add(2, key) }.bytes, ProtoWriter { $0.add(3, row) }.bytes)
  let operation = ProtoWriter { $0.add(2, bytes: [8, 1] + withKey + withRow) }.bytes
  let column = ProtoWriter { $0.add(2, bytes: table + [16, 5]) }.bytes
  let rests: [[UInt8]] = [withKey, withKey + withRow, operation, column]
  return CallMethod.allCases.indices.flatMap { method in rests.map { [UInt8(method)] + table + $0 } }
}
