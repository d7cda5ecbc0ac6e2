import FSAPI
import FSEncoding
import FSSchema
import FSTables

/// One statement from `POST /v1/sql` or the gRPC method `SQL/Execute`.
package struct SQLRequest: Equatable, Sendable {
  package enum Format: UInt8, Sendable { case json, lines, messages }

  package var statement: [UInt8] = []
  package var parameters: [UntypedParameter] = []
  package var database: String?
  /// Replaces the defaults of the role and the database.
  package var searchPath: String?
  /// Whether a tool has written the statement. It then runs under the system authority, with the user's privileges.
  package var isFromTool = false
  package var format: Format
  /// Its user is not filled in.
  package var idempotencyKey: IdempotencyKey?

  /// Routes `/v1/sql`.
  static func route(_ head: RequestHead, _ target: Target) -> Route {
    guard head.method == .post else { return Router.notAllowed("POST") }
    if let problem = Router.checkJSONCall(head, target) { return .rejected(problem) }
    let wantsLines = head.accept?.containsIgnoringCase("application/x-ndjson") ?? false
    do throws(Problem) { return try SQLRequest(json: head.body, format: wantsLines ? .lines : .json).route(head) } catch
    {
      return .rejected(error)
    }
  }

  /// Returns the route of this request, unless a header asks for something that a statement cannot do.
  func route(_ head: RequestHead) -> Route {
    guard head.transaction == nil, head.lock == nil, head.read?.equals("linearizable") ?? true else {
      return .rejected(
        Problem(
          .invalidArgument,
          "`fs-transaction`, `fs-lock` and `fs-read` cannot be used with SQL. Remove them."))
    }
    return .sql(self)
  }

  /// A hash of all that determines the response, which distinguishes a retry from another use of its idempotency key.
  package var fingerprint: UInt64 {
    var writer = ByteWriter()
    writer.write(format.rawValue)
    writer.writeSized(statement)
    for parameter in parameters {
      switch parameter {
      case .null: writer.write(UInt8(0))
      case .text(let bytes):
        writer.write(UInt8(1))
        writer.writeSized(bytes)
      case .json(let bytes):
        writer.write(UInt8(2))
        writer.writeSized(bytes)
      }
    }
    if let searchPath {
      writer.write(UInt8(3))
      writer.writeSized(Array(searchPath.utf8))
    }
    if isFromTool { writer.write(UInt8(4)) }
    return writer.bytes.withBytes { stableHash($0) }
  }

  private init(json: UnsafeRawBufferPointer, format: Format) throws(Problem) {
    self.format = format
    var scanner = JSONScanner(json)
    let object: JSONPart
    do throws(JSONError) {
      object = JSONPart(UnsafeRawBufferPointer(rebasing: json[try scanner.skipValue()]))
      try scanner.expectEnd()
    } catch { throw Problem(.invalidJSON, error.rejection.detail) }
    var seen: Set<String> = []
    for (name, value) in object.members {
      guard seen.insert(name).inserted else { throw Self.wrongShape }
      if name == "statement", let text = value.string {
        statement = Array(text.utf8)
      } else if name == "database", let text = value.string {
        database = text.withBoundedMarks
      } else if name == "search_path", let text = value.string, text.utf8.count <= Self.searchPathBytesMax {
        searchPath = text.withBoundedMarks
      } else if name == "authority", let text = value.string, text == "client" || text == "system" {
        isFromTool = text == "system"
      } else if name == "parameters", value.text.first == UInt8(ascii: "[") {
        parameters = value.elements.map { $0.isNull ? .null : .json(Array($0.text)) }
      } else {
        throw Self.wrongShape
      }
    }
    guard seen.contains("statement"), !isFromTool || searchPath == nil else { throw Self.wrongShape }
  }

  /// Converts the message `ExecuteRequest`.
  init(_ message: ProtoMessage) throws(Problem) {
    (format, statement) = (.messages, Array(try message.bytes(1)))
    parameters = try RowRequest.list(message, 2, known: 9) { (one) throws(Problem) in
      guard let type = one.which(1...9).flatMap({ ColumnType(rawValue: UInt8($0)) }) else { return .null }
      switch try ProtoValue.value(one, type, column: "parameter") {
      case .text(let text): return .text(text)
      case .bytes(let bytes): return .text(Array("\\x\(Hex.encode(bytes))".utf8))
      case let value:
        var json: [UInt8] = []
        value.appendJSON(to: &json)
        return .json(json)
      }
    }
    if case let name = try message.string(3), !name.isEmpty { database = name }
  }

  private static let searchPathBytesMax = 4 << 10
  private static let wrongShape = Problem(
    .invalidArgument,
    "The body must be an object with the string `statement`, and optionally the array `parameters`, the string `database`, "
      + "and either the string `search_path` of at most \(searchPathBytesMax) bytes, or `authority` with `client` or `system`."
  )
}
