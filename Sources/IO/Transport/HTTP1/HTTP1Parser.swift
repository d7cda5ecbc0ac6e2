/// A strict, incremental parser of HTTP/1.1 and HTTP/1.0 requests (RFC 9112; Docs/Decisions/0036).
///
///     while let element = try parser.next(&input) { … }      // nil: all input is consumed
///
/// Wherever the RFC lets a recipient either repair a message or reject it, the parser rejects it. A proxy in front of the node
/// therefore cannot disagree with the node about where a request ends (request smuggling).
///
/// **Invariants.** Apart from the boundaries between `.body` elements, the result does not depend on how the input is split. Only the
/// current line is buffered, and it is at most `headerBytesMax` long. The parser must not be used after it has thrown.
final class HTTP1Parser {
  typealias Bytes = UnsafeRawBufferPointer

  /// A part of a request. Its bytes are valid until the next call.
  enum Element {
    case requestLine(HTTP1Grammar.RequestLine)
    /// A header field, with its name in lower case. Trailer fields are validated and dropped.
    case header(name: Bytes, value: Bytes)
    case headersEnd(hasBody: Bool, keepsAlive: Bool)
    case body(Bytes)
    case requestEnd
  }

  private enum State: Equatable {
    case requestLine
    case headers
    case fixedBody(remaining: UInt64)
    case chunkSize
    case chunkData(remaining: UInt64)
    /// Before the CR LF that follows the data of a chunk.
    case chunkEnd
    case trailers
  }

  /// The framing and connection options seen in the headers so far.
  private struct Framing {
    var isHTTP10 = false
    var hasHost = false
    var contentLength: UInt64?
    var isChunked = false
    var requestsClose = false
    var requestsKeepAlive = false
  }

  /// The longest line that announces a chunk, with its extensions.
  private static let chunkLineBytesMax = 256

  private let headerBytesMax: Int
  private var state = State.requestLine
  private var framing = Framing()
  /// Bytes of the request line, headers and trailers of the current request.
  private var headerBytes = 0
  private var line = RawBlock()
  /// The previous call returned `line`, which is cleared by the next call.
  private var isLineComplete = false
  private var isAfterCarriageReturn = false

  init(headerBytesMax: Int) { self.headerBytesMax = headerBytesMax }

  deinit { line.release() }

  /// True if part of a request has been consumed. Empty lines between requests do not count.
  var isInsideRequest: Bool { state != .requestLine || !isLineComplete && line.count > 0 }

  /// Consumes bytes from the front of `input` up to the end of the next element. Returns nil if more input is needed.
  func next(_ input: inout Bytes) throws(HTTP1SyntaxError) -> Element? {
    while true {
      switch state {
      case .fixedBody(remaining: 0): return endRequest()
      case .chunkData(remaining: 0): state = .chunkEnd
      case .fixedBody(let remaining):
        guard let bytes = take(atMost: remaining, from: &input) else { return nil }
        state = .fixedBody(remaining: remaining - UInt64(bytes.count))
        return .body(bytes)
      case .chunkData(let remaining):
        guard let bytes = take(atMost: remaining, from: &input) else { return nil }
        state = .chunkData(remaining: remaining - UInt64(bytes.count))
        return .body(bytes)
      case .requestLine, .headers, .chunkSize, .chunkEnd, .trailers:
        guard try readLine(from: &input) else { return nil }
        if let element = try parseLine() { return element }
      }
    }
  }

  private func take(atMost limit: UInt64, from input: inout Bytes) -> Bytes? {
    guard !input.isEmpty else { return nil }
    let count = Int(min(limit, UInt64(input.count)))
    defer { input = Bytes(rebasing: input[count...]) }
    return Bytes(rebasing: input[..<count])
  }

  /// Moves bytes into `line` and returns true once its CR LF has been consumed.
  private func readLine(from input: inout Bytes) throws(HTTP1SyntaxError) -> Bool {
    if isLineComplete { line.clear(keeping: 1024) }
    isLineComplete = false
    let isHeader = state != .chunkSize && state != .chunkEnd
    let allowed = isHeader ? headerBytesMax - headerBytes : Self.chunkLineBytesMax - line.count
    var (consumed, content) = (0, 0)
    while consumed < input.count, !isLineComplete {
      let byte = input[consumed]
      consumed += 1
      guard isAfterCarriageReturn == (byte == 0x0A) else { throw .lineEnding }
      isLineComplete = byte == 0x0A
      isAfterCarriageReturn = byte == 0x0D
      if !isLineComplete, !isAfterCarriageReturn {
        guard byte >= 0x20 && byte != 0x7F || byte == 0x09 else { throw .controlCharacter }
        content += 1
      }
      guard (isHeader ? consumed : content) <= allowed else { throw isHeader ? .headersTooLarge : .chunk }
    }
    if let start = input.baseAddress { line.append(start, content) }
    if isHeader { headerBytes += consumed }
    input = Bytes(rebasing: input[consumed...])
    return isLineComplete
  }

  /// Returns nil for a line that is not an element of its own.
  private func parseLine() throws(HTTP1SyntaxError) -> Element? {
    let text = line.bytes
    switch state {
    case .requestLine:
      // RFC 9112, section 2.2: empty lines before a request are ignored.
      if text.isEmpty { return nil }
      let parsed = try HTTP1Grammar.requestLine(text)
      framing = Framing(isHTTP10: parsed.isHTTP10)
      state = .headers
      return .requestLine(parsed)
    case .headers: return try text.isEmpty ? endHeaders() : header(text)
    case .chunkSize:
      let size = try HTTP1Grammar.chunkSize(text)
      state = size == 0 ? .trailers : .chunkData(remaining: size)
    case .chunkEnd:
      guard text.isEmpty else { throw .chunk }
      state = .chunkSize
    case .trailers:
      if text.isEmpty { return endRequest() }
      _ = try HTTP1Grammar.field(text)
    case .fixedBody, .chunkData: preconditionFailure("a body is not read by lines")
    }
    return nil
  }

  private func header(_ text: Bytes) throws(HTTP1SyntaxError) -> Element {
    let (name, value) = try HTTP1Grammar.field(text)
    let letters = UnsafeMutableRawBufferPointer(mutating: name)
    for index in letters.indices { letters[index] = asciiLowercased(letters[index]) }
    if name.equalsIgnoringCase("host") {
      guard !framing.hasHost, HTTP1Grammar.isHost(value) else { throw .host }
      framing.hasHost = true
    } else if name.equalsIgnoringCase("content-length") {
      guard framing.contentLength == nil, let digits = value.baseAddress,
        let length = decimal(digits.assumingMemoryBound(to: UInt8.self), value.count)
      else { throw .contentLength }
      framing.contentLength = length
    } else if name.equalsIgnoringCase("transfer-encoding") {
      guard !framing.isChunked, !framing.isHTTP10, value.equalsIgnoringCase("chunked") else { throw .transferEncoding }
      framing.isChunked = true
    } else if name.equalsIgnoringCase("connection") {
      if HTTP1Grammar.list(value, contains: "close") { framing.requestsClose = true }
      if HTTP1Grammar.list(value, contains: "keep-alive") { framing.requestsKeepAlive = true }
    }
    return .header(name: name, value: value)
  }

  /// Decides how the body is delimited (RFC 9112, section 6.3) and whether the connection persists (section 9.3).
  private func endHeaders() throws(HTTP1SyntaxError) -> Element {
    guard framing.hasHost || framing.isHTTP10 else { throw .host }
    guard !framing.isChunked || framing.contentLength == nil else { throw .ambiguousLength }
    state = framing.isChunked ? .chunkSize : .fixedBody(remaining: framing.contentLength ?? 0)
    return .headersEnd(
      hasBody: state != .fixedBody(remaining: 0),
      keepsAlive: !framing.requestsClose && (!framing.isHTTP10 || framing.requestsKeepAlive))
  }

  private func endRequest() -> Element {
    state = .requestLine
    headerBytes = 0
    return .requestEnd
  }
}
