import FSEncoding
import FSPrimitives
import FSSchema
import FSTables

@testable import FSAPI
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
        checkTranslated(try JSONRequest(method, ProtoMessage(message, known: method.knownFields), callTypes))
      } catch { require(error.retry == .never, "a rejection is a client error") }
    }
  }
}

private func checkTranslated(_ request: JSONRequest) {
  require(request.target.utf8.allSatisfy { $0 > 0x20 && $0 < 0x7F }, "a target is percent-encoded")
  request.withHead(metadata: RequestHead(), milliseconds: 1) { head in
    require(head.body.isEmpty || head.body.count == 2 || !JSONPart(head.body).members.isEmpty, "a body is an object")
    if case .rejected(_, let allow) = Router.route(head) { require(allow == nil, "a message cannot change the route") }
    // The PUT of a savepoint has no body.
    guard head.method == .put, !head.body.isEmpty else { return }
    // Invalid decimals and UUIDs cannot be converted to a message.
    guard let row = try? callTypes.message(row: JSONPart(head.body)) else { return }
    let again = row.bytes.withUnsafeBytes { try? callTypes.json(row: ProtoMessage($0)) }
    require(again == request.body, "a row survives a round trip")
  }
}

private let callTypes: RowTypes = {
  let columns = ColumnType.allCases.map { #"{"name":"\#($0.name)","type":"\#($0.name)"}"# }.joined(separator: ",")
  let description = utf8(#"{"columns":[\#(columns)],"primary_key":["text","bytes"]}"#)
  return description.withUnsafeBytes { RowTypes(described: JSONPart($0)) }
}()

@Sendable private func callSeeds() -> [[UInt8]] {
  let json = utf8(
    #"{"bool":true,"int64":-1,"float64":0.5,"decimal":"1.5","timestamp":"2025-01-31T00:00:00Z","json":[{"a":1}]}"#)
  guard let row = json.withUnsafeBytes({ try? callTypes.message(row: JSONPart($0)) }) else {
    fatalError("the seed row does not match its table")
  }
  let key = ProtoWriter { key in for field in [5, 6] { key.add(1, ProtoWriter { $0.add(field, "a,b") }) } }
  let table = ProtoWriter { $0.add(1, "t") }.bytes
  let (withKey, withRow) = (ProtoWriter { $0.add(2, key) }.bytes, ProtoWriter { $0.add(3, row) }.bytes)
  let operation = ProtoWriter { $0.add(2, bytes: [8, 1] + withKey + withRow) }.bytes
  let column = ProtoWriter { $0.add(2, bytes: table + [16, 5]) }.bytes
  let rests: [[UInt8]] = [withKey, withKey + withRow, operation, column]
  return CallMethod.allCases.indices.flatMap { method in rests.map { [UInt8(method)] + table + $0 } }
}
