import FSEncoding
import FSPrimitives
import FSSQLCatalog
import FSSQLPlanner
import FSSQLSession
import FSSQLTypes
import FSSchema
import FSServer

/// Runs an `SQLRequest` on a session's fiber, and encodes its result.
///
///     json      {"columns":[{"name":"n","type":"integer"}],"rows":[[1],[2]],"affected":2}
///     lines     {"columns":[…]}, then one array per row, then {"affected":2}
///     messages  `ExecuteResponse` messages; the first has the columns, and the last has `affected`
final class SQLResultWriter {
  private let format: SQLRequest.Format
  private let fiber: SessionFiber
  private var output: [UInt8] = []
  private var message = ProtoWriter()
  private var hasColumns = false
  private var hasRows = false
  /// Whether the output goes into an idempotency record before it is sent.
  private var isRecorded = false
  /// Set once the session exists.
  private var timer: StatementTimer?

  /// A smaller result is sent in one piece, so an error can still replace it.
  private static let chunkBytes = 256 << 10
  /// The work of encoding a value (`WorkCounter`).
  private static let workOfValue = 16
  private static let copyError = SQLError(
    .featureNotSupported, "COPY is not supported in this interface",
    hint: "Use psql, a PostgreSQL driver or `fscluster import`.")

  private init(_ format: SQLRequest.Format, _ fiber: SessionFiber) {
    self.format = format
    self.fiber = fiber
  }

  /// Sends `output` messages, and finally `completed`.
  static func run(
    _ request: SQLRequest, user: String, credential: LoginCredential, timeoutMilliseconds: UInt64, engine: SQLEngine,
    fiber: SessionFiber,
    processID: Int32
  ) {
    let writer = SQLResultWriter(request.format, fiber)
    let deadline = fiber.now + .milliseconds(timeoutMilliseconds)
    var parameters = [("statement_timeout", "\(timeoutMilliseconds)")]
    if let searchPath = request.searchPath { parameters.append(("search_path", searchPath)) }
    // A client that distrusts the database's search path must not act as a role that the same owner has chosen.
    let ignored: [String] = request.searchPath == nil ? [] : ["role"]
    var session: Session?
    do {
      let opened = try Session(
        engine: engine, host: fiber, client: writer, authority: request.isFromTool ? .system(as: user) : .client(user),
        database: request.database,
        parameters: parameters, processID: processID, credential: credential, ignoredInDatabase: ignored)
      session = opened
      writer.timer = opened.state.timer
      if var key = request.idempotencyKey {
        key.user = user
        let statement = IdempotentStatement(opened, key: key, fingerprint: request.fingerprint)
        let response = try opened.payingForTransients {
          try statement.run(until: deadline) { try writer.wholeResponse(to: request, in: opened) }
        }
        fiber.complete(.success(response.body), isReplayed: response.isReplayed)
      } else {
        try opened.payingForTransients {
          try opened.runAlone(request.statement, parameters: request.parameters, begin: writer.begin)
        }
        fiber.complete(.success(writer.output))
      }
    } catch {
      let failure = session?.abort(because: error) ?? SQLError(error)
      fiber.spans?.fail(failure.state)
      fiber.complete(.failure(failure))
    }
    withExtendedLifetime(writer) { session?.close() }
  }

  /// Runs the statement without committing it, and sends nothing.
  private func wholeResponse(to request: SQLRequest, in session: Session) throws -> [UInt8] {
    output = []
    message = ProtoWriter()
    hasColumns = false
    hasRows = false
    isRecorded = true
    try session.runUncommitted(request.statement, parameters: request.parameters, begin: begin)
    try checkRecordedSize()
    return output
  }

  private func checkRecordedSize() throws {
    guard output.count + message.bytes.count > IdempotentStatement.responseBytesMax else { return }
    throw SQLError(
      .programLimitExceeded,
      "the result of a statement with an idempotency key exceeds \(IdempotentStatement.responseBytesMax) bytes",
      hint: "Nothing was changed. Return fewer rows or columns, or omit the key if the statement only reads.")
  }

  private func endMessage() { output += CallFraming.framed(exchange(&message, with: ProtoWriter())) }

  private func flushIfFull() throws {
    guard !isRecorded else { return try checkRecordedSize() }
    guard output.count + message.bytes.count >= Self.chunkBytes else { return }
    if format == .messages { endMessage() }
    let bytes = exchange(&output, with: [])
    let deadline = timer?.transactionDeadline ?? .never
    let written =
      deadline == .never ? (fiber.write(bytes) ? bytes.count : nil) : fiber.write(bytes[...], until: deadline)
    guard let written else { throw SQLError(.connectionFailure, "connection to client lost") }
    guard written == bytes.count else { throw SQLError.transactionTimedOut }
  }

  private func appendRow(_ row: Int, of rows: ResultRows) throws {
    var (values, start) = (ProtoWriter(), output.count)
    if format != .messages { output += (hasRows && format == .json ? ",[" : "[").utf8 }
    for column in rows.columns.indices {
      if format == .messages {
        values.add(1, try Self.value(row: row, column: column, of: rows))
      } else {
        if column > 0 { output += ",".utf8 }
        // White space in a `json` value must not end a line.
        output += try rows.json(row: row, column: column).map { $0 == 10 || $0 == 13 ? 32 : $0 }
      }
      let bytes = output.count - start + values.bytes.count
      guard bytes <= SQLLimits.messageBytesMax else {
        throw SQLError(.programLimitExceeded, "a row of the result is larger than \(SQLLimits.messageBytesMax) bytes")
      }
      try SQLLimits.checkMemory(bytes)
    }
    if format == .messages { message.add(2, values) } else { output += (format == .lines ? "]\n" : "]").utf8 }
    hasRows = true
  }

  /// Returns the message `Value`. A type or a value that it has no field for is sent as text.
  private static func value(row: Int, column: Int, of rows: ResultRows) throws -> ProtoWriter {
    let type = rows.columns[column].type
    switch rows[row, column] {
    case .null: return ProtoWriter()
    case .bool(let value): return ProtoValue.message(.bool(value))
    case .int(let value) where [.int2, .int4, .int8].contains(type): return ProtoValue.message(.int64(value))
    case .int(let value) where type == .timestamptz && (0..<1 << 62).contains(value.magnitude):
      return ProtoValue.message(.timestamp(DateTime(microseconds: value + 946_684_800_000_000)))
    case .float(let value): return ProtoValue.message(.float64(value))
    case .bytes(let bytes) where type == .bytea: return ProtoValue.message(.bytes(bytes))
    default:
      var (text, message) = ([UInt8](), ProtoWriter())
      try rows.append(row: row, column: column, to: &text)
      let fields: [SQLType: ColumnType] = [.numeric: .decimal, .uuid: .uuid, .json: .json, .jsonb: .json]
      message.add(Int((fields[type] ?? .text).rawValue), bytes: text)
      return message
    }
  }
}

extension SQLResultWriter: SessionClient {
  func begin(_ columns: [ResultColumn]) {
    hasColumns = true
    var objects: [[UInt8]] = []
    for column in columns {
      var (json, description) = (JSONObjectWriter(), ProtoWriter())
      json.add("name", column.name)
      json.add("type", column.type.displayName)
      objects.append(json.finish())
      description.add(1, column.name)
      description.add(2, column.type.displayName)
      if format == .messages { message.add(1, description) }
    }
    guard format != .messages else { return }
    output += "{\"columns\":[".utf8
    output += objects.joined(separator: ",".utf8)
    output += (format == .lines ? "]}\n" : "],\"rows\":[").utf8
  }

  func send(_ rows: ResultRows) throws {
    for row in 0..<rows.count {
      fiber.charge(work: Self.workOfValue * rows.columns.count)
      try appendRow(row, of: rows)
      try flushIfFull()
    }
  }

  func complete(tag: CommandTag?) {
    if !hasColumns { begin([]) }
    let affected = UInt64(tag?.count ?? 0)
    switch format {
    case .json: output += "],\"affected\":\(affected)}".utf8
    case .lines: output += "{\"affected\":\(affected)}\n".utf8
    case .messages:
      message.add(3, unsigned: affected)
      endMessage()
    }
  }

  /// Notices are not part of the response.
  func notify(_ notice: SQLError) {}

  func beginCopy(isInput: Bool, isBinary: Bool, columnCount: Int) throws { throw Self.copyError }
  func receiveCopyData() throws -> UnsafeRawBufferPointer? { throw Self.copyError }
  var hasCopyData: Bool { false }
  func sendCopyData(_ data: [UInt8]) throws { throw Self.copyError }
  func endCopyOutput() throws { throw Self.copyError }
}
