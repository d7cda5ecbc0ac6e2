import FSEncoding
import FSPrimitives
import FSSQLCatalog
import FSSQLPlanner
import FSSQLSession
import FSSQLTypes

/// Serves one connection: reads its messages, passes them to a `Session`, and writes the results.
package final class Backend {
  private typealias Message = (type: Unicode.Scalar, body: UnsafeRawBufferPointer)

  private let stream: any WireStream
  private let host: any SessionHost
  private var input = InputBuffer()
  private var output = MessageWriter()
  private var descriptions = RowDescriptions()
  /// Where the values of the current Bind message are. It is kept for its capacity.
  private var values: [Range<Int>?] = []
  private var session: Session?
  /// Set for a replication connection.
  private var replication: ReplicationService?
  /// While a slot is streamed: the bytes at the start of `output` that have been written.
  private var streamedBytes = 0
  /// Counts a large message against the node's memory while it is processed.
  private var messageMemory: AnyObject?
  /// Why the body of the current message was discarded.
  private var messageError: (any Error)?
  /// After an error in an extended query, messages are discarded until Sync.
  private var skipsToSync = false
  /// When the session ends unless a whole message has arrived. Set only while it is ready for a query.
  private var idleDeadline: Instant?
  /// Whether the session is ready for a query outside a transaction block, and no message has arrived since.
  private var isBetweenTransactions = false
  /// Whether the client has just connected, prepared a statement, or checked the connection with an empty query, as pools do.
  private var expectsTransaction = true
  private var stopReason = StopReason.nodeStops
  /// Set once the session has to stop: until then, the session waits for a transaction that it expects.
  private var stopDeadline: Instant?
  private var isMoveProposed = false
  /// Whether some output was discarded, so that the client could not find the start of another message.
  private var isOutputCut = false

  /// As in PostgreSQL, a longer message is taken for a violation of the protocol.
  private static let lengthMax = 1 << 30
  /// A larger row is charged to the session while it is sent.
  private static let unchargedRowBytesMax = 1 << 20
  /// Likewise for an error or a notice.
  private static let unchargedReportBytesMax = 32 << 10
  private static let flushBytes = 32 << 10
  /// Each write of a statement on a worker costs two changes of thread, so the writes of a long result grow to this size.
  private static let rowFlushBytesMax = 96 << 10
  /// The size at which the next rows are written.
  private var rowFlushBytes = Backend.flushBytes
  /// An idle session keeps an output buffer of at most this size.
  private static let idleOutputBytesMax = 16 << 10
  private static let idleValuesMax = 256
  /// The work that a message counts as, apart from its length (`WorkCounter`).
  private static let workOfMessage = 32
  private static let closed = SQLError(.connectionFailure, "connection to client lost").with(severity: .fatal)
  private static let stopGrace = Nanoseconds.seconds(1)

  private var stopError: SQLError {
    let (cause, hint) =
      switch stopReason {
      case .nodeStops: ("the node is shutting down", "Connect to another node.")
      case .primaryMoved: ("this cluster is no longer the primary", "Connect to the primary.")
      }
    return SQLError(
      .adminShutdown, "terminating connection because \(cause)", detail: "The session had no open transaction.",
      hint: hint)
  }

  package init(_ stream: any WireStream, host: any SessionHost) {
    self.stream = stream
    self.host = host
  }

  /// Runs until the client leaves or a fatal error occurs. An open transaction is rolled back.
  package func run(
    engine: SQLEngine, user: String, credential: LoginCredential = .token,
    request: StartupRequest, key: CancelKey
  ) {
    do {
      output.message("R") { $0.appendBigEndian(Int32(0)) }
      let session = try Session(
        engine: engine, host: host, client: self, authority: .client(user), database: request.database,
        parameters: request.parameters, processID: key.processID, credential: credential,
        nodeDefaults: request.nodeDefaults)
      self.session = session
      session.observeEncoding { [unowned self] transcoder in
        guard transcoder !== output.transcoder else { return }
        output.transcoder = transcoder
        descriptions = RowDescriptions()
      }
      defer { session.close() }
      if request.isForReplication { replication = try session.makeReplicationService(for: self) }
      defer { replication = nil }
      stream.endStatement()
      stream.sessionBegan(catalogName: session.catalogName)
      output.message("K") { out in
        out.appendBigEndian(key.processID)
        out.appendBigEndian(key.secret)
      }
      try reportReady(session)
      try session.payingForTransients { while try serveMessage(session) {} }
    } catch {
      let cause = host.interruption == .terminated ? stream.terminationError ?? .terminated : SQLError(error)
      let fatal = cause.with(severity: .fatal)
      output.report(fatal, abbreviates: fatal.textBytes > Self.unchargedReportBytesMax)
      if !isOutputCut { _ = stream.write(output.bytes) }
    }
    (messageMemory, session) = (nil, nil)
  }

  // MARK: - Input and output

  private func flush() throws {
    guard !output.bytes.isEmpty else { return }
    defer { output.bytes.removeAll(keepingCapacity: output.bytes.count <= 2 * rowFlushBytes) }
    let deadline = session?.transactionDeadline ?? .never
    guard deadline == .never, !isOutputCut else { return try write(until: deadline) }
    guard stream.write(output.bytes) else { throw Self.closed }
  }

  /// A client that stops reading must not keep its transaction beyond `transaction_timeout`. As in PostgreSQL, it gets no error.
  @inline(never) private func write(until deadline: Instant) throws {
    guard !isOutputCut, let count = stream.write(output.bytes[...], until: deadline) else { throw Self.closed }
    guard count < output.bytes.count else { return }
    isOutputCut = true
    throw SQLError.transactionTimedOut
  }

  private func flushIfFull() throws { if output.bytes.count >= Self.flushBytes { try flush() } }

  /// Appends an error or a notice, which can quote a large value. A long one is paid for until the client has read it, and is
  /// abbreviated only if it exceeds the limit of a message or the node's memory.
  private func report(_ error: SQLError) throws {
    let bytes = error.textBytes
    guard bytes > Self.unchargedReportBytesMax else { return output.report(error) }
    host.leaveLane()
    // The error and its message are in memory together.
    let memory = bytes <= SQLLimits.messageBytesMax ? try? session?.reserveMemory(2 * bytes) : nil
    output.report(error, abbreviates: memory == nil)
    try withExtendedLifetime(memory) { try flush() }
  }

  /// When a stopping node closes the session unless input arrives. Nil if the session has work to finish.
  private var closingTime: Instant? {
    guard let stopDeadline, isBetweenTransactions, input.count == 0 else { return nil }
    return expectsTransaction ? stopDeadline : host.now
  }

  private func fill(to count: Int) throws {
    while input.count < count {
      if isMoveProposed { changeLaneIfIdle() }
      let closingTime = closingTime
      let transactionDeadline = session?.transactionDeadline ?? .never
      let endsTransactionFirst = transactionDeadline != .never && transactionDeadline <= idleDeadline ?? .never
      let deadline = closingTime ?? (endsTransactionFirst ? transactionDeadline : idleDeadline)
      switch stream.read(into: input.prepareSpace(for: count), until: deadline) {
      case .received(let added): input.didRead(added)
      case .stopping(let reason): (stopReason, stopDeadline) = (reason, host.now + Self.stopGrace)
      case .moveProposed: isMoveProposed = true
      case .notified:
        guard isBetweenTransactions, let session, session.canDeliverNotifications else { continue }
        try appendNotifications(session, catchesUp: false)
        try flush()
      case .timedOut where closingTime != nil: throw stopError
      case .timedOut where endsTransactionFirst: throw SQLError.transactionTimedOut
      case .timedOut: throw session?.idleTimeoutError ?? Self.closed
      case .closed: throw Self.closed
      }
    }
  }

  @inline(never) private func changeLaneIfIdle() {
    guard isBetweenTransactions, let session, session.canChangeLane else { return }
    isMoveProposed = false
    if let engine = stream.changeLane() { session.install(engine) }
  }

  /// The message's body is valid until the next call.
  private func nextMessage() throws -> Message {
    releaseMessage()
    if input.count < 5 { try fill(to: 5) }
    isBetweenTransactions = false
    let length = Int(UInt32(bigEndian: input.bytes.loadUnaligned(fromByteOffset: 1, as: UInt32.self)))
    if length < 4 || length > Self.flushBytes, try !admitMessage(ofUnusualLength: length) {
      return (try discardMessage(ofLength: length), UnsafeRawBufferPointer(start: nil, count: 0))
    }
    if input.count <= length { try fill(to: 1 + length) }
    idleDeadline = nil
    host.charge(work: Self.workOfMessage + length / 4)
    let bytes = input.bytes
    input.consume(1 + length)
    return (Unicode.Scalar(bytes[0]), UnsafeRawBufferPointer(rebasing: bytes[5..<(1 + length)]))
  }

  /// Frees the buffer of a large message. Its body is no longer valid afterwards.
  @inline(__always) private func releaseMessage() {
    guard messageMemory != nil else { return }
    input.shrink(isIdle: false)
    messageMemory = nil
  }

  /// Reserves memory for a message and one copy of its contents. Returns false, and sets `messageError`, if that fails.
  @inline(never) private func admitMessage(ofUnusualLength length: Int) throws -> Bool {
    guard (4...Self.lengthMax).contains(length) else {
      throw SQLError(.protocolViolation, "invalid message length").with(severity: .fatal)
    }
    guard length <= SQLLimits.messageBytesMax else {
      messageError = SQLError(
        .programLimitExceeded, "the message is too large",
        detail: "It has \(length) bytes, but the limit is \(SQLLimits.messageBytesMax).",
        hint: "Send fewer or smaller values at a time, or use the binary format.")
      return false
    }
    do { messageMemory = try session?.reserveMemory(2 * length) } catch { messageError = error }
    return messageError == nil
  }

  /// Skips a message without storing it, so that the session can continue. Returns its type.
  @inline(never) private func discardMessage(ofLength length: Int) throws -> Unicode.Scalar {
    let type = Unicode.Scalar(input.bytes[0])
    var remaining = 1 + length
    while remaining > 0 {
      try fill(to: 1)
      let count = min(remaining, input.count)
      input.consume(count)
      remaining -= count
    }
    idleDeadline = nil
    return type
  }

  @inline(never) private func appendNotifications(_ session: Session, catchesUp: Bool) throws {
    try session.deliverNotifications(catchesUp: catchesUp) { message in
      output.notification(message)
      try flushIfFull()
    }
    stream.endStatement()
  }

  private func reportReady(_ session: Session) throws {
    if session.canDeliverNotifications { try appendNotifications(session, catchesUp: true) }
    for (name, value) in session.takeParameterChanges() {
      output.message("S") { [transcoder = output.transcoder] out in
        out.append(terminated: name)
        out.append(terminated: value, transcoder)
      }
    }
    let status = session.status
    output.message("Z") { $0.append(UInt8(ascii: status == .idle ? "I" : status == .inBlock ? "T" : "E")) }
    isBetweenTransactions = status == .idle
    try flush()
    stream.reportedOutcome()
    if output.bytes.capacity > Self.idleOutputBytesMax { output.bytes = [] }
    rowFlushBytes = Self.flushBytes
    if input.count == 0 { input.shrink(isIdle: true) }
    idleDeadline = session.idleDeadline
  }

  // MARK: - Messages

  /// Returns false after Terminate.
  private func serveMessage(_ session: Session) throws -> Bool {
    if input.count == 0 { stream.beginIdle() }
    let (type, body) = try nextMessage()
    guard type != "X" else { return false }
    let failure = messageError.take()
    guard !skipsToSync || type == "S" else { return true }
    session.leaveLaneIfLarge()
    let endsCycle = type == "Q" || type == "S" || type == "F"
    do {
      // The data of a COPY that has failed is ignored in any case.
      if let failure, type != "d" { throw failure }
      var reader = MessageReader(body)
      try serve(type, &reader, session)
      try flushIfFull()
    } catch {
      let error = session.abort(because: error)
      guard error.severity != .fatal else { throw error }
      try report(error)
      expectsTransaction = false
      skipsToSync = !endsCycle
      if !endsCycle { try flush() }
    }
    // A large message has moved the session to a worker thread, where freeing it delays nothing.
    releaseMessage()
    if endsCycle || type == "E" { stream.endStatement() }
    if endsCycle { try reportReady(session) }
    return true
  }

  private func serve(_ type: Unicode.Scalar, _ reader: inout MessageReader, _ session: Session) throws {
    switch type {
    case "Q":
      let text = try queryText(&reader)
      try reader.finish()
      releaseMessage()
      if let replication, try run(text, by: replication) { return }
      try session.query(text)
      try session.sync()
    case "P":
      guard replication == nil else {
        throw SQLError(.protocolViolation, "a replication connection accepts only simple queries")
      }
      let name = try reader.name()
      let text = try queryText(&reader)
      let types = try (0..<reader.count()).map { _ in try reader.number(OID.self) }
      try reader.finish()
      releaseMessage()
      try session.parse(name: name, text: text, parameterTypes: types)
      expectsTransaction = true
      output.message("1")
    case "B": try bind(&reader, session)
    case "D": try describe(&reader, session)
    case "E":
      let name = try reader.name()
      let limit = try reader.number(Int32.self)
      let isSyncNext = input.count > 0 && input.bytes[0] == UInt8(ascii: "S")
      if try !session.execute(portal: name, rowsMax: limit > 0 ? Int(limit) : .max, commits: isSyncNext) {
        output.message("s")
      }
    case "C":
      let (isStatement, name) = try target(&reader)
      if isStatement { session.close(statement: name) } else { session.close(portal: name) }
      output.message("3")
    case "H": try flush()
    case "S":
      skipsToSync = false
      try session.sync()
    // The rest of a COPY that has failed.
    case "d", "c", "f": break
    case "F": throw SQLError(.featureNotSupported, "the function call protocol is not supported")
    default: throw SQLError(.protocolViolation, "invalid frontend message type \(type.value)").with(severity: .fatal)
    }
  }

  @inline(__always) private func queryText(_ reader: inout MessageReader) throws -> [UInt8] {
    guard let transcoder = output.transcoder else { return try reader.terminated() }
    return try EncodedInput(transcoder: transcoder, host: host).query(reader.terminated())
  }

  private func bind(_ reader: inout MessageReader, _ session: Session) throws {
    let portal = try reader.name()
    let statement = try reader.name()
    let formats = try reader.formats()
    defer { values.removeAll(keepingCapacity: values.count <= Self.idleValuesMax) }
    for _ in 0..<(try reader.count()) {
      let length = Int(try reader.number(Int32.self))
      values.append(length == -1 ? nil : try reader.range(ofCount: length))
    }
    let resultFormats = try reader.formats()
    try reader.finish()
    if let transcoder = output.transcoder {
      var ranges = values
      let body = try EncodedInput(transcoder: transcoder, host: host).parameters(
        &ranges, in: reader.body, types: session.describe(statement: statement).parameters, formats: formats)
      try body.withUnsafeBytes {
        try session.bind(
          portal: portal, statement: statement, formats: formats, values: ranges, in: $0, resultFormats: resultFormats)
      }
      return output.message("2")
    }
    try session.bind(
      portal: portal, statement: statement, formats: formats, values: values, in: reader.body,
      resultFormats: resultFormats)
    output.message("2")
  }

  private func target(_ reader: inout MessageReader) throws -> (isStatement: Bool, name: String) {
    let kind = try reader.number(UInt8.self)
    guard kind == UInt8(ascii: "S") || kind == UInt8(ascii: "P") else { throw MessageReader.malformed }
    return (kind == UInt8(ascii: "S"), try reader.name())
  }

  private func describe(_ reader: inout MessageReader, _ session: Session) throws {
    let (isStatement, name) = try target(&reader)
    guard isStatement else {
      let (columns, formats) = try session.describe(portal: name)
      return descriptions.append(columns, formats: formats, to: &output)
    }
    let (parameters, columns) = try session.describe(statement: name)
    output.message("t") { out in
      out.appendBigEndian(UInt16(parameters.count))
      for type in parameters { out.appendBigEndian(type.oid) }
    }
    descriptions.append(columns, formats: .text, to: &output)
  }
}

extension Backend: SessionClient {
  package func begin(_ columns: [ResultColumn]) { descriptions.append(columns, formats: .text, to: &output) }

  package func send(_ rows: ResultRows) throws {
    for row in 0..<rows.count {
      let start = output.bytes.count
      try output.row(row, of: rows, bytesMax: SQLLimits.messageBytesMax)
      if output.bytes.count >= rowFlushBytes { try flushRows(lastAt: start) }
    }
  }

  /// Pays for a large last row until the client has read it. Throws 53200 without sending that row.
  @inline(never) private func flushRows(lastAt start: Int) throws {
    rowFlushBytes = min(rowFlushBytes + Self.flushBytes / 4, Self.rowFlushBytesMax)
    guard output.bytes.count > Self.unchargedRowBytesMax else { return try flush() }
    let memory: AnyObject?
    do { memory = try session?.reserveMemory(output.bytes.count) } catch {
      output.bytes = Array(output.bytes[..<start])
      throw error
    }
    try withExtendedLifetime(memory) { try flush() }
  }

  package func complete(tag: CommandTag?) {
    expectsTransaction = tag == nil
    if let tag { output.complete(tag) } else { output.message("I") }
  }

  /// The statement may run for much longer, and send any number of notices.
  package func notify(_ notice: SQLError) throws {
    try report(notice)
    try flush()
  }

  package func beginCopy(isInput: Bool, isBinary: Bool, columnCount: Int) throws {
    output.message(isInput ? "G" : "H") { out in
      out.append(isBinary ? 1 : 0)
      out.appendBigEndian(UInt16(columnCount))
      for _ in 0..<columnCount { out.appendBigEndian(Int16(isBinary ? 1 : 0)) }
    }
    if isInput { try flush() }
  }

  package func receiveCopyData() throws -> UnsafeRawBufferPointer? {
    while true {
      let (type, body) = try nextMessage()
      if let failure = messageError.take() { throw failure }
      switch type {
      case "d": return body
      case "c": return nil
      case "f": throw SQLError(.queryCanceled, "COPY from stdin failed: \(String(utf8: Array(body.dropLast())))")
      // Clients send these before they know that the statement is a COPY.
      case "H", "S": continue
      default:
        throw SQLError(.protocolViolation, "unexpected message type \(type.value) during COPY from stdin").with(
          severity: .fatal)
      }
    }
  }

  package var hasCopyData: Bool {
    let bytes = input.bytes
    return bytes.count >= 5 && bytes[0] == UInt8(ascii: "d") && bytes.count > bytes.bigEndian(1, as: UInt32.self)
  }

  package func sendCopyData(_ data: [UInt8]) throws {
    let start = output.bytes.count
    output.message("d") { out in data.withBytes { out.appendBytes($0) } }
    if output.bytes.count >= rowFlushBytes { try flushRows(lastAt: start) }
  }

  package func endCopyOutput() { output.message("c") }
}

extension Backend: ReplicationClient {
  /// Returns false unless the text is a replication command.
  @inline(never) private func run(_ text: [UInt8], by service: ReplicationService) throws -> Bool {
    defer { output.bytes.removeFirst(exchange(&streamedBytes, with: 0)) }
    return try service.run(text)
  }

  package func send(row: [String?]) {
    output.message("D") { [transcoder = output.transcoder] out in
      out.appendBigEndian(UInt16(row.count))
      for text in row {
        let value: [UInt8]? = text.map { transcoder?.encodeLossily($0) ?? Array($0.utf8) }
        out.appendBigEndian(Int32(value?.count ?? -1))
        out += value ?? []
      }
    }
  }

  /// Sends CopyBothResponse, for the text format and no columns.
  package func beginStream() { output.message("W") { $0 += [0, 0, 0] } }

  package func enqueue(header: [UInt8], payload: [UInt8]) -> Int {
    output.message("d") { out in
      out += header
      out += payload
    }
    return output.bytes.count
  }

  package func flushStream(until deadline: Instant) throws -> Bool {
    guard let count = stream.write(output.bytes[streamedBytes...], until: deadline) else {
      // An unknown part has been written, and none may be repeated.
      streamedBytes = output.bytes.count
      throw Self.closed
    }
    streamedBytes += count
    guard streamedBytes == output.bytes.count else { return false }
    output.bytes.removeAll(keepingCapacity: streamedBytes <= 2 * Self.flushBytes)
    streamedBytes = 0
    return true
  }

  package func pollStream() throws -> Bool {
    while stopDeadline == nil {
      var wanted = 5
      if input.count >= wanted {
        guard !input.bytes[0].is("X") else { throw Self.closed }
        wanted = 1 + Int(input.bytes.bigEndian(1, as: UInt32.self))
        guard "dc".utf8.contains(input.bytes[0]), wanted <= Self.flushBytes else {
          throw MessageReader.malformed.with(severity: .fatal)
        }
        if input.count >= wanted { return true }
      }
      switch stream.read(into: input.prepareSpace(for: wanted), until: host.now) {
      case .received(let added): input.didRead(added)
      case .stopping(let reason): (stopReason, stopDeadline) = (reason, host.now)
      case .moveProposed: isMoveProposed = true
      case .notified, .timedOut: return false
      case .closed: throw Self.closed
      }
    }
    throw stopError.with(severity: .fatal)
  }
}

extension SQLError {
  /// The size of the fields whose text a statement can choose.
  fileprivate var textBytes: Int {
    [message, detail, hint, context, schema, table, column, constraint, dataType].reduce(0) {
      $0 + ($1?.utf8.count ?? 0)
    }
  }
}
