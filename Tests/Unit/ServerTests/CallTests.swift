import FSAPI
import FSEncoding
import FSNode
import FSPrimitives
import FSRing
import FSSchema
import FSTables
import FSTransport
import Foundation
import TestNodes
import Testing

@testable import FSServer

// A message is the concatenation of its fields.
private func field(_ number: Int, _ text: String) -> [UInt8] { ProtoWriter { $0.add(number, text) }.bytes }
private func field(_ number: Int, is value: UInt64) -> [UInt8] { ProtoWriter { $0.add(number, unsigned: value) }.bytes }
private func field(_ number: Int, of fields: [UInt8]...) -> [UInt8] {
  ProtoWriter { $0.add(number, bytes: fields.flatMap { $0 }) }.bytes
}
private func key(_ text: String, at number: Int = 2) -> [UInt8] { field(number, of: field(1, of: field(5, text))) }
private func entry(_ column: String, _ value: [UInt8]) -> [UInt8] {
  field(1, of: field(1, column), field(2, of: value))
}
private func framed(_ message: [UInt8]) -> [UInt8] { [0, 0, 0, 0, UInt8(message.count)] + message }

private func code<T>(_ bytes: [UInt8], _ read: (UnsafeRawBufferPointer) throws -> T) -> ErrorCode? {
  do { _ = try bytes.withUnsafeBytes(read) } catch { return (error as? Problem)?.code }
  return nil
}

/// Unit tests of the codec. Tests/api/rows/test_grpc.py checks it against the standard protobuf library.
@Suite struct CallCodecTests {
  private static let values: [(ColumnType, String, [UInt8])] = [
    (.bool, "false", [0x08, 0]), (.int64, "-150", [0x10, 0xAB, 0x02]), (.int64, "null", []),
    (.float64, "-0.0", [0x19, 0, 0, 0, 0, 0, 0, 0, 0x80]), (.decimal, #""1.5""#, [0x22, 3, 49, 46, 53]),
    (.text, #""\n""#, [0x2A, 1, 10]), (.bytes, #""/w==""#, [0x32, 1, 0xFF]),
    (.timestamp, #""1969-12-31T23:59:59.999999Z""#, [0x38, 1]), (.json, "[]", [0x4A, 2, 91, 93]),
  ]

  @Test(arguments: values) func valuesRoundTrip(type: ColumnType, json: String, bytes: [UInt8]) throws {
    let value = try bytes.withUnsafeBytes { try ProtoValue.value(ProtoMessage($0), type, column: "c") }
    var printed: [UInt8] = []
    value.appendJSON(to: &printed)
    #expect(printed == Array(json.utf8) && ProtoValue.message(value).bytes == bytes)
  }

  @Test func aValueThatItsColumnCannotHoldIsRejected() {
    let values: [(ColumnType, [UInt8])] = [
      (.bytes, field(5, "AAAA")), (.json, field(9, #"1,"b":2"#)), (.json, field(9, "null,")),
      (.timestamp, field(7, is: .max)), (.float64, ProtoWriter { $0.add(3, double: .nan) }.bytes),
    ]
    for (type, bytes) in values {
      #expect(code(bytes) { try ProtoValue.value(ProtoMessage($0), type, column: "c") } == .typeMismatch)
    }
  }

  @Test func malformedMessagesAreRejected() {
    let wrong: [[UInt8]] = [[0, 0], [0x0A], [0x0A, 2, 1], [0x0B], [0x0D, 0, 0, 0, 0], [0x0A, 1, 0xFF], [0x10, 1]]
    for bytes in wrong { #expect(code(bytes) { try ProtoMessage($0, known: 1).string(1) } == .invalidArgument) }
    #expect(code([UInt8](repeating: 8, count: 40_000)) { try ProtoMessage($0) } == .tooLarge)
    let frames: [[UInt8]] = [[], [2, 0, 0, 0, 0], [0, 255, 255, 255, 255], [0, 0, 0, 0, 0, 0]]
    for bytes in frames { #expect(code(bytes, CallFraming.only) == .invalidArgument) }
  }

  @Test func mapOrderDoesNotAffectTheRow() throws {
    let columns = ["k", "a", "b"].enumerated().map {
      Column(id: UInt16($0 + 1), name: $1, type: .text, nullable: $0 > 0)
    }
    let table = Table(TableDescription(id: TableID(100), name: "t", columns: columns, primaryKey: [1]))
    func update(_ row: [UInt8]) throws -> FSAPI.Operation {
      var (message, key, encoder) = (ProtoWriter(), ProtoWriter(), RowEncoder())
      key.add(1, bytes: field(5, "key"))
      message.add(1, "t")
      message.add(2, key)
      message.add(3, bytes: row)
      var request = RowRequest { _ in table }
      return try message.bytes.withUnsafeBytes { try request.operation(.update, ProtoMessage($0), &encoder) }
    }
    let sorted = try update(entry("a", []) + entry("b", field(5, "new")))
    #expect(try update(entry("b", field(5, "old")) + entry("a", []) + entry("b", field(5, "new"))) == sorted)
    #expect(try update(entry("a", []) + entry("b", field(5, "old"))) != sorted)
  }

  @Test func aTimeoutLeavesTimeForTheResponse() {
    func time(_ text: String) -> Nanoseconds? { try? Array(text.utf8).withUnsafeBytes(CallFraming.time) }
    #expect(time("100m") == .milliseconds(90))
    #expect(time("5S") == .milliseconds(4900))
    #expect(time("99999999H") != nil)
    for text in ["", "S", "5", "-1S", "123456789S"] { #expect(time(text) == nil) }
  }

  @Test func anUnknownOutcomeIsNeverReportedAsUnavailable() {
    for code in ErrorCode.allCases { #expect(CallStatus(Problem(code, "", retry: .unknown)) != .unavailable) }
    #expect(CallStatus(Problem(.noQuorum, "")) == .unavailable)
  }

  @Test func onlyATransactionThatMustRunAgainIsReportedAsAborted() {
    for code in [ErrorCode.serializationFailure, .deadlock, .transactionExpired] {
      #expect(CallStatus(Problem(code, "")) == .aborted)
    }
    for code in [ErrorCode.transactionBusy, .transactionFinished, .readOnlyTransaction] {
      #expect(CallStatus(Problem(code, "")) == .failedPrecondition)
    }
  }

  @Test func reflectionKnowsEachMethod() {
    for method in CallMethod.allCases {
      #expect(ProtoFile.all[0].symbols.contains(method.rawValue.split(separator: "/").joined(separator: ".")))
    }
  }
}

/// A node and a gRPC connection to it.
private final class Caller {
  typealias CallResponse = (error: String?, body: [UInt8])
  var token: String
  var transaction: String?
  private let cluster: TestCluster
  private let socket: Int32
  private let session = HTTP2ClientSession()

  init() throws {
    cluster = try TestCluster(nodes: 1, isInsecure: true)
    try cluster.start()
    _ = try cluster.client().waitUntilReady(1)
    token = try cluster.token()
    socket = try Sockets.connectBlocking(to: SocketAddress("127.0.0.1:\(cluster.ports[0])"))
    var receiveTimeout = timeval(tv_sec: 60, tv_usec: 0)
    setsockopt(socket, SOL_SOCKET, SO_RCVTIMEO, &receiveTimeout, socklen_t(MemoryLayout<timeval>.size))
  }

  deinit {
    Sockets.closeNow(socket)
    cluster.destroy()
  }

  func call(_ method: CallMethod, _ fields: [UInt8]..., timeout: String = "50S") throws -> CallResponse {
    try call(path: method.rawValue, framed(fields.flatMap { $0 }), timeout: timeout)
  }

  func call(path: String, _ body: [UInt8], timeout: String = "50S") throws -> CallResponse {
    let head = HeaderBlock()
    head.request(.post, scheme: "http", authority: "node", path: path)
    head.add("content-type", "application/grpc")
    head.add("authorization", "Bearer \(token)")
    head.add("grpc-timeout", timeout)
    if let transaction { head.add("fs-transaction", transaction) }
    let handle = try #require(body.withUnsafeBytes { session.submit(head, body: $0) })
    defer { session.release(handle) }
    while session.nextEvent() != .response(handle) { try exchange() }
    let response = try #require(session.response(handle))
    let error = response.header("fs-error") ?? response.trailer("fs-error")
    #expect((error == nil) == (response.trailer("grpc-status")?.text == "0"))
    return (error?.text, Array(response.body))
  }

  private func exchange() throws {
    let output = OutputBuffer()
    session.produce(into: output)
    _ = send(socket, output.bytes.baseAddress, output.count, Int32(MSG_NOSIGNAL))
    var buffer = [UInt8](repeating: 0, count: 65_536)
    let count = recv(socket, &buffer, buffer.count, 0)
    if count < 0, errno == EINTR { return }
    try #require(count > 0)
    buffer[..<count].withUnsafeBytes(session.receive)
  }
}

@Suite(.serialized) struct CallTests {
  private let table = field(1, "t")
  private let columns =
    field(2, of: field(1, "k"), field(2, is: 5))
    + field(2, of: field(1, "n"), field(2, is: 2), field(3, is: 1), field(4, of: field(2, is: 14)))

  @Test func rowsAreWrittenAndRead() throws {
    let node = try Caller()
    #expect(try node.call(.get, table, key("a")).error == "table-not-found")
    #expect(try node.call(.createTable, table, columns, field(3, "k")).body.contains(columns))
    #expect(try node.call(.put, table, key("a,/"), field(5, is: 1)).body.suffix(2) == [0x10, 1])
    #expect(try node.call(.put, table, key("a,/"), field(4, is: 1)).error == "condition-failed")
    let (one, wrong) = (entry("n", field(2, is: 2)), entry("n", field(5, "1")))
    #expect(try node.call(.update, table, key("a,/"), field(3, of: one)).error == nil)
    #expect(try node.call(.update, table, key("a,/"), field(3, of: wrong)).error == "type-mismatch")
    #expect(try node.call(.get, table, key("a,/"), field(3, "n")).body.contains(field(1, of: one)))
    #expect(try node.call(.batch, table, field(2, of: field(1, is: 1), key("b"), field(5, is: 1))).error == nil)
    #expect(try node.call(.batch, table, field(2, of: field(1, is: 1))).error == "invalid-key")
    let (a, b) = (entry("k", field(5, "a,/")), entry("k", field(5, "b")))
    let page = try node.call(.scan, table, key("c", at: 4), field(3, "k"), field(6, is: 5), field(7, is: 1))
    #expect(page.body.contains(field(1, of: b) + field(1, of: a)))
    #expect(try node.call(.delete, table, key("a,/")).body == framed([]))
    #expect(try node.call(.delete, table, key("b"), timeout: "0n").error == "deadline-exceeded")
    let found = try node.call(.lookup, table, key("a,/"), key("b"), field(3, "k"))
    #expect(found.body.contains(field(1, "") + field(1, of: field(1, of: b))))
  }

  @Test func aTransactionCommitsTheWritesThatWereNotRolledBack() throws {
    let node = try Caller()
    #expect(try node.call(.createTable, table, columns, field(3, "k")).error == nil)
    #expect(try node.call(.begin, field(1, is: 4)).error == "invalid-argument")
    let began = try node.call(.begin, field(1, is: 2))
    // The ID follows the frame's prefix, and its field's tag and length.
    let text = String(decoding: began.body.dropFirst(7).prefix(32), as: UTF8.self)
    let (id, name) = (field(1, text), field(2, "a/b"))
    func put(_ row: String) throws -> String? {
      node.transaction = text
      defer { node.transaction = nil }
      return try node.call(.put, table, key(row)).error
    }
    #expect(try put("kept") == nil)
    #expect(try node.call(.savepoint, id, name).body == framed([]))
    #expect(try put("undone") == nil)
    #expect(try node.call(.rollbackToSavepoint, id, name).error == nil)
    #expect(try node.call(.releaseSavepoint, id, name).error == nil)
    #expect(try node.call(.releaseSavepoint, id, name).error == "savepoint-not-found")
    #expect(try node.call(.transactionStatus, id).body == framed(field(1, "active")))
    #expect(try node.call(.get, table, key("kept")).error == "row-not-found")
    #expect(try node.call(.commit, id).body.contains(field(1, "committed")))
    #expect(try node.call(.rollback, id).error == "transaction-finished")
    #expect(try node.call(.get, table, key("kept")).error == nil)
    #expect(try node.call(.get, table, key("undone")).error == "row-not-found")
  }

  @Test func tablesAndTheClusterAreDescribed() throws {
    let node = try Caller()
    let made = try node.call(.createTable, table, columns, field(3, "k"))
    #expect(try node.call(.getTable, table).body == made.body)
    #expect(try node.call(.listTables).body.contains(columns))
    #expect(try node.call(.status).body.contains(field(1, "test")))
    #expect(try node.call(.nodes).body.contains(field(5, "up")))
    #expect(try node.call(.shards, table).body.contains(field(2, "voter")))
    #expect(try node.call(.transferLeadership, field(1, is: 1), field(2, "n9")).error == "node-not-found")
    #expect(try node.call(.drain, field(1, "n1")).body.contains(field(2, "drain")))
    #expect(try node.call(.jobs).body.contains(field(5, "n1")))
    #expect(try node.call(.cancelJob, field(1, is: 1)).error == nil)
    #expect(try node.call(.getJob, field(1, is: 2)).error == "job-not-found")
    #expect(try node.call(.dropTable, table).error == nil)
    #expect(try node.call(path: "/filestore.v1.SQL/Unknown", framed([])).error == "not-supported")
    node.token = "wrong"
    #expect(try node.call(.status).error == "unauthenticated")
    #expect(try node.call(path: "/grpc.health.v1.Health/Check", framed([])).body == framed([8, 1]))
    #expect(try node.call(path: "/grpc.health.v1.Health/Check", framed(table)).error == "not-found")
  }

  @Test func reflectionHandlesFragmentedRequests() throws {
    let node = try Caller()
    let path = "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo"
    #expect(try node.call(path: path, framed(field(7, ""))).body.contains(field(1, "filestore.v1.Rows")))
    let file = framed(field(3, "filestore.proto"))
    #expect(try node.call(path: path, file).body.contains(ProtoFile.all[0].descriptor))
    // Together these exceed a frame and the size of one receive.
    let encodedRequest = framed(field(4, String(repeating: "x", count: 201)))
    let response = try node.call(path: path, encodedRequest).body
    func repeated(_ bytes: [UInt8]) -> [UInt8] { Array(repeatElement(bytes, count: 300).joined()) }
    #expect(try node.call(path: path, repeated(encodedRequest)).body == repeated(response))
    #expect(try node.call(path: path, file + [0]).error == "invalid-argument")
    #expect(try node.call(path: path, repeated(file)).error == "overloaded")
  }
}
