import FSCLibpq
import Glibc

/// A connection to a PostgreSQL or FileStore server. One thread at a time may use it.
///
/// Methods throw `PGError`, or the error of `check`. After the latter, the connection can only be closed.
package final class PGConnection {
  /// The values of one row in the text format, with nil for null.
  package typealias Row = [String?]

  package enum CopyInput {
    /// One message, which is valid until the next call.
    case data(UnsafeRawBufferPointer)
    /// No complete message has been received. Call `receive`.
    case pending
    case end
  }

  private var handle: OpaquePointer?
  private var copyData: UnsafeMutablePointer<CChar>?
  private let check: () throws -> Void

  private static let checkMilliseconds = 100

  /// Connects with the client encoding UTF8, within `connect_timeout` or else 30 seconds. `check` is called before each use of the
  /// socket, and ten times a second during a wait. It interrupts the call by throwing. Notices are discarded.
  package init(_ target: PGConnectionString, check: @escaping () throws -> Void = {}) throws {
    self.check = check
    var target = target
    target["client_encoding"] = "UTF8"
    let seconds: Int32 = target["connect_timeout"].flatMap { Int32($0) } ?? 30
    let deadline = ContinuousClock.now + .seconds(seconds > 0 ? seconds : Int32.max)
    try check()
    handle = PQconnectStart(target.textWithPasswords)
    PQsetNoticeProcessor(handle, { _, _ in }, nil)
    var status = PQstatus(handle) == CONNECTION_BAD ? PGRES_POLLING_FAILED : PGRES_POLLING_WRITING
    while status != PGRES_POLLING_OK {
      guard status != PGRES_POLLING_FAILED else { throw failure(code: "08001") }
      guard ContinuousClock.now < deadline else { throw PGError(code: "08001", "the connection attempt timed out") }
      if try wait(for: status == PGRES_POLLING_READING ? POLLIN : POLLOUT) { status = PQconnectPoll(handle) }
    }
    guard PQsetnonblocking(handle, 1) == 0 else { throw failure() }
  }

  deinit { close() }

  package func close() {
    PQfreemem(copyData.take())
    PQfinish(handle.take())
  }

  /// For example 150004.
  package var serverVersion: Int { Int(PQserverVersion(handle)) }
  /// The password that libpq has found, also in the environment or a file.
  package var password: String? { PQpass(handle).map { String(cString: $0) }.flatMap { $0.isEmpty ? nil : $0 } }

  // MARK: - Statements

  /// Returns the rows of the last statement. Without parameters, it is a simple query, which may have several statements. If it
  /// starts a COPY or a replication stream, it returns no rows, and the methods for COPY apply.
  @discardableResult package func query(_ sql: String, _ parameters: [String?] = []) throws -> [Row] {
    try check()
    let copies: [UnsafeMutablePointer<CChar>?] = parameters.map { $0.flatMap { strdup($0) } }
    defer { for copy in copies { free(copy) } }
    let values: [UnsafePointer<CChar>?] = copies.map { UnsafePointer($0) }
    let status: Int32 =
      values.isEmpty
      ? PQsendQuery(handle, sql) : PQsendQueryParams(handle, sql, Int32(values.count), nil, values, nil, nil, 0)
    guard status == 1 else { throw failure() }
    try flush()
    return try readResults()
  }

  private func readResults() throws -> [Row] {
    var rows: [Row] = []
    var firstError: PGError?
    while true {
      do {
        while PQisBusy(handle) == 1 { try receive(waitingMilliseconds: Self.checkMilliseconds) }
      } catch let error as PGError { throw firstError ?? error }
      guard let result = PQgetResult(handle) else { break }
      defer { PQclear(result) }
      switch PQresultStatus(result) {
      case PGRES_COPY_OUT, PGRES_COPY_IN, PGRES_COPY_BOTH: return []
      case PGRES_TUPLES_OK, PGRES_COMMAND_OK, PGRES_EMPTY_QUERY: rows = Self.rows(of: result)
      default: firstError = firstError ?? error(of: result)
      }
      guard PQstatus(handle) == CONNECTION_OK else { throw firstError ?? failure() }
    }
    if let firstError { throw firstError }
    return rows
  }

  private static func rows(of result: OpaquePointer) -> [Row] {
    (0..<PQntuples(result)).map { (row: Int32) -> Row in
      (0..<PQnfields(result)).map { (column: Int32) -> String? in
        PQgetisnull(result, row, column) == 1 ? nil : String(cString: PQgetvalue(result, row, column))
      }
    }
  }

  // MARK: - COPY

  /// Returns the next message among those that have been received. Only the end of the data makes it wait.
  package func takeCopyData() throws -> CopyInput {
    PQfreemem(copyData.take())
    let count = PQgetCopyData(handle, &copyData, 1)
    if count > 0 { return .data(UnsafeRawBufferPointer(start: copyData, count: Int(count))) }
    if count == 0 { return .pending }
    guard count == -1 else { throw failure() }
    _ = try readResults()
    return .end
  }

  /// Waits for the next message, which for COPY TO is one row. It is valid until the next call. Returns nil at the end.
  package func nextCopyData() throws -> UnsafeRawBufferPointer? {
    while true {
      switch try takeCopyData() {
      case .data(let data): return data
      case .pending: try receive(waitingMilliseconds: Self.checkMilliseconds)
      case .end: return nil
      }
    }
  }

  /// Sends one message, of less than 1 GiB, on a replication stream or for COPY FROM.
  package func sendCopyData(_ bytes: [UInt8]) throws {
    try check()
    let status: Int32 = bytes.withUnsafeBytes {
      PQputCopyData(handle, $0.baseAddress?.assumingMemoryBound(to: CChar.self), Int32($0.count))
    }
    guard status == 1 else { throw failure() }
    try flush()
  }

  /// Ends COPY FROM, and throws its error. With a `reason`, it makes the statement fail.
  package func endCopy(failing reason: String? = nil) throws {
    try check()
    guard PQputCopyEnd(handle, reason) == 1 else { throw failure() }
    try flush()
    _ = try readResults()
  }

  // MARK: - The socket

  /// Reads from the socket. Returns false if nothing has arrived in time.
  @discardableResult package func receive(waitingMilliseconds milliseconds: Int) throws -> Bool {
    let isReadable = try wait(for: POLLIN, milliseconds: milliseconds)
    // TLS may hold the rest of a record although the socket is empty.
    guard PQconsumeInput(handle) == 1 else { throw failure() }
    return isReadable
  }

  private func flush() throws {
    while case let status = PQflush(handle), status != 0 {
      guard status == 1 else { throw failure() }
      _ = try wait(for: POLLOUT)
    }
  }

  private func wait(for events: Int32, milliseconds: Int = checkMilliseconds) throws -> Bool {
    try check()
    var request = pollfd(fd: PQsocket(handle), events: Int16(events), revents: 0)
    guard request.fd >= 0 else { throw failure() }
    return poll(&request, 1, Int32(min(milliseconds, Self.checkMilliseconds))) > 0
  }

  private func failure(code: String = "08006") -> PGError {
    let words = String(cString: PQerrorMessage(handle)).split(whereSeparator: \.isWhitespace)
    return PGError(code: code, words.isEmpty ? "the connection was lost" : words.joined(separator: " "))
  }

  private func error(of result: OpaquePointer) -> PGError {
    func field(_ code: Unicode.Scalar) -> String? {
      PQresultErrorField(result, Int32(code.value)).map { String(cString: $0) }
    }
    guard let code = field("C"), let message = field("M") else { return failure() }
    return PGError(code: code, message, detail: field("D"), hint: field("H"))
  }
}
