import FSPGWire
import FSPrimitives
import FSSQLSession
import FSSQLTypes
import Foundation

/// A message of PostgreSQL's protocol, in either direction.
struct Message {
  let type: Character
  var body: [UInt8] = []

  init(_ type: Character, _ parts: [UInt8]...) { (self.type, body) = (type, parts.flatMap { $0 }) }

  static func query(_ text: String) -> Message { Message("Q", .string(text)) }
  static func parse(_ text: String, name: String = "") -> Message {
    Message("P", .string(name), .string(text), .int16(0))
  }
  static func execute(portal: String = "", rows: Int = 0) -> Message { Message("E", .string(portal), .int32(rows)) }
  static func copyData(_ text: String) -> Message { Message("d", Array(text.utf8)) }
  static let sync = Message("S")
  static let copyDone = Message("c")

  /// Binds a portal. With `isBinary`, the parameters and the result are binary.
  static func bind(_ values: [[UInt8]?] = [], statement: String = "", portal: String = "", isBinary: Bool = false)
    -> Message
  {
    let format: [UInt8] = .int16(1) + .int16(isBinary ? 1 : 0)
    let parameters = values.flatMap { [UInt8].int32($0?.count ?? -1) + ($0 ?? []) }
    return Message("B", .string(portal), .string(statement), format, .int16(values.count), parameters, format)
  }

  var bytes: [UInt8] { Array(type.utf8) + .int32(body.count + 4) + body }

  /// The values of a DataRow.
  var values: [[UInt8]?] {
    var (rest, values) = (body.dropFirst(2), [[UInt8]?]())
    while !rest.isEmpty {
      let length = rest.int32
      values.append(length < 0 ? nil : Array(rest.dropFirst(4).prefix(length)))
      rest = rest.dropFirst(4 + max(0, length))
    }
    return values
  }

  /// A row, a command tag, COPY data or an error as the scripts write them. Otherwise the message's type.
  var text: String {
    switch type {
    case "D":
      values.map { $0.map { String(decoding: $0, as: UTF8.self).replacing("\n", with: "\\n") } ?? "NULL" }.joined(
        separator: "|")
    case "C": String(decoding: body.dropLast(), as: UTF8.self)
    case "d": String(decoding: body, as: UTF8.self)
    case "E":
      "ERROR "
        + String(
          decoding: body.split(separator: 0).first { $0.first == UInt8(ascii: "C") }?.dropFirst() ?? [], as: UTF8.self)
    default: String(type)
    }
  }
}

extension Array where Element == UInt8 {
  static func string(_ text: String) -> Self { text.utf8 + [0] }
  static func int16(_ value: Int) -> Self { Array(int32(value).suffix(2)) }
  static func int32(_ value: Int) -> Self { [24, 16, 8, 0].map { UInt8(truncatingIfNeeded: value >> $0) } }
}

extension ArraySlice where Element == UInt8 {
  fileprivate var int32: Int { Int(prefix(4).reduce(Int32(0)) { $0 << 8 | Int32($1) }) }
}

private final class RecordedStream: WireStream, @unchecked Sendable {
  var input: ArraySlice<UInt8> = []
  var output: [UInt8] = []
  var onStatementEnd = {}

  func read(into buffer: UnsafeMutableRawBufferPointer, until deadline: Instant?) -> WireInput {
    let count = min(input.count, buffer.count)
    input.prefix(count).withUnsafeBytes { buffer.copyMemory(from: $0) }
    input.removeFirst(count)
    return count > 0 ? .received(count: count) : .closed
  }

  func endStatement() { onStatementEnd() }
  func sessionBegan(catalogName: String) {}
  func changeLane() -> SQLEngine? { nil }

  func write(_ bytes: [UInt8]) -> Bool {
    output += bytes
    return true
  }
}

/// Runs `body` with the stack that sessions need, and waits until its thread has exited.
func onSessionThread<Value>(_ body: @escaping () -> Value) -> Value {
  var (value, thread, attributes) = (Value?.none, pthread_t(), pthread_attr_t())
  var run = { value = body() }
  pthread_attr_init(&attributes)
  defer { pthread_attr_destroy(&attributes) }
  pthread_attr_setstacksize(&attributes, SQLLimits.stackBytes)
  withUnsafeMutablePointer(to: &run) { run in
    let start: @convention(c) (UnsafeMutableRawPointer?) -> UnsafeMutableRawPointer? = {
      $0?.assumingMemoryBound(to: (() -> Void).self).pointee()
      return nil
    }
    precondition(pthread_create(&thread, &attributes, start, run) == 0, "the process can have another thread")
    pthread_join(thread, nil)
  }
  guard let value else { preconditionFailure("the body has returned") }
  return value
}

extension MemoryNode {
  /// Runs a session that receives `input`, and returns its responses: one list for each ReadyForQuery after the first.
  func exchange(bytes input: [UInt8]) -> [[Message]] {
    let stream = RecordedStream()
    stream.onStatementEnd = endStatement
    stream.input = (input + Message("X").bytes)[...]
    onSessionThread { [self] in
      var handshake = Handshake()
      handshake.receive(.int32(16) + .int32(3 << 16) + .string("user") + .string("u") + [0])
      guard case .started(let request)? = try? handshake.nextEvent() else {
        preconditionFailure("the message is valid")
      }
      Backend(stream, host: MemoryHost(self)).run(
        engine: engine, user: user, request: request,
        key: CancelKey(processID: 1, secret: 1))
    }
    var (rest, responses) = (stream.output[...], [[Message]()])
    while let type = rest.first {
      let length = rest.dropFirst().int32
      let message = Message(Character(Unicode.Scalar(type)), Array(rest.dropFirst(5).prefix(length - 4)))
      if message.type == "Z" { responses.append([]) } else { responses[responses.count - 1].append(message) }
      rest = rest.dropFirst(1 + length)
    }
    return Array(responses.dropFirst().dropLast(responses.last?.isEmpty == true ? 1 : 0))
  }

  func exchange(_ messages: [Message]) -> [[Message]] { exchange(bytes: messages.flatMap(\.bytes)) }

  /// Returns the text of each response.
  func texts(_ messages: Message...) -> [[String]] { exchange(messages).map { $0.map(\.text) } }

  /// Runs simple queries in one session. Returns the rows, the tags other than SELECT, and the errors of each.
  @discardableResult func run(_ queries: [String]) -> [[String]] {
    exchange(queries.map(Message.query)).map { response in
      if let error = response.last, error.type == "E" { return [error.text] }
      return response.filter { $0.type == "D" || $0.type == "C" && !$0.text.hasPrefix("SELECT") }.map(\.text)
    }
  }

  @discardableResult func run(_ query: String) -> [String] { run([query]).first ?? [] }
}
