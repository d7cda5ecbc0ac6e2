import FSCNghttp2

/// Serializes the parts of an HTTP/1.1 response (RFC 9112).
extension OutputBuffer {
  /// Appends the status line and the fields of `head`, without the empty line that ends them.
  func appendHTTP1Head(_ head: HeaderBlock) {
    let fields = head.resolved()
    append("HTTP/1.1 ")
    append(UnsafeRawBufferPointer(start: fields[0].value, count: fields[0].valuelen))
    append(" ")
    append(Self.reasonPhrase(head.status))
    append("\r\n")
    appendHTTP1Fields(UnsafeBufferPointer(start: fields + 1, count: head.count - 1))
  }

  func appendHTTP1Fields(_ fields: UnsafeBufferPointer<nghttp2_nv>) {
    for field in fields {
      append(UnsafeRawBufferPointer(start: field.name, count: field.namelen))
      append(": ")
      // Values can derive from client input. A line break in one must not become a header of its own (RFC 9110, section 5.5).
      let target = reserve(field.valuelen).assumingMemoryBound(to: UInt8.self)
      for index in 0..<field.valuelen { target[index] = max(field.value[index], 0x20) }
      commit(field.valuelen)
      append("\r\n")
    }
  }

  /// Appends `data`, which is not empty, as one chunk.
  func appendHTTP1Chunk(_ data: UnsafeRawBufferPointer) {
    append(text: String(data.count, radix: 16))
    append("\r\n")
    append(data)
    append("\r\n")
  }

  /// The phrase is optional, but clients show it in their error messages.
  private static func reasonPhrase(_ status: Int) -> StaticString {
    switch status {
    case 200: "OK"
    case 201: "Created"
    case 202: "Accepted"
    case 204: "No Content"
    case 304: "Not Modified"
    case 400: "Bad Request"
    case 401: "Unauthorized"
    case 403: "Forbidden"
    case 404: "Not Found"
    case 405: "Method Not Allowed"
    case 409: "Conflict"
    case 410: "Gone"
    case 412: "Precondition Failed"
    case 413: "Content Too Large"
    case 415: "Unsupported Media Type"
    case 421: "Misdirected Request"
    case 422: "Unprocessable Content"
    case 429: "Too Many Requests"
    case 500: "Internal Server Error"
    case 501: "Not Implemented"
    case 503: "Service Unavailable"
    case 504: "Gateway Timeout"
    default: ""
    }
  }
}
