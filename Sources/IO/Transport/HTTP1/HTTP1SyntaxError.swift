/// The ways in which a request can violate HTTP/1.1 (RFC 9112). After any of them the start of the next request is unknown.
package enum HTTP1SyntaxError: Error, Equatable, Sendable, CustomStringConvertible {
  case lineEnding
  case controlCharacter
  case requestLine
  case version
  case foldedField
  case fieldName
  case host
  case contentLength
  case transferEncoding
  case ambiguousLength
  case chunk
  /// The request line, headers and trailers together exceed the limit.
  case headersTooLarge

  package var description: String {
    switch self {
    case .lineEnding: "every line must end with CR LF"
    case .controlCharacter: "a line contains a control character"
    case .requestLine: "the first line must be `METHOD /path HTTP/1.1`, with spaces in the path percent-encoded"
    case .version: "the version must be HTTP/1.1 or HTTP/1.0"
    case .foldedField: "a header line must not begin with white space"
    case .fieldName: "a header line must be `name: value`, without white space before the colon"
    case .host: "exactly one valid `host` header is required"
    case .contentLength: "`content-length` must be a single decimal number"
    case .transferEncoding: "`transfer-encoding` must be `chunked`, appear once, and requires HTTP/1.1"
    case .ambiguousLength: "`content-length` and `transfer-encoding` must not be sent together"
    case .chunk: "a chunk of the body is malformed"
    case .headersTooLarge: "the headers are too large"
    }
  }
}
