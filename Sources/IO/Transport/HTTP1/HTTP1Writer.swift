import FSCNghttp2

/// Serializes the parts of an HTTP/1.1 response (RFC 9112).
enum HTTP1Writer {
  /// Appends the status line and the fields of `head`, without the empty line that ends them.
  static func appendHead(_ head: HeaderBlock, to output: OutputBuffer) {
    let fields = head.resolved()
    output.append("HTTP/1.1 ")
    output.append(UnsafeRawBufferPointer(start: fields[0].value, count: fields[0].valuelen))
    output.append(" ")
    output.append(reasonPhrase(head.status))
    output.append("\r\n")
    appendFields(UnsafeBufferPointer(start: fields + 1, count: head.count - 1), to: output)
  }

  static func appendFields(_ fields: UnsafeBufferPointer<nghttp2_nv>, to output: OutputBuffer) {
    for field in fields {
      output.append(UnsafeRawBufferPointer(start: field.name, count: field.namelen))
      output.append(": ")
      // Values can derive from client input. A line break in one must not become a header of its own (RFC 9110, section 5.5).
      let target = output.reserve(field.valuelen).assumingMemoryBound(to: UInt8.self)
      for index in 0..<field.valuelen { target[index] = max(field.value[index], 0x20) }
      output.commit(field.valuelen)
      output.append("\r\n")
    }
  }

  /// Appends `data`, which is not empty, as one chunk.
  static func appendChunk(_ data: UnsafeRawBufferPointer, to output: OutputBuffer) {
    output.append(text: String(data.count, radix: 16))
    output.append("\r\n")
    output.append(data)
    output.append("\r\n")
  }

  /// The phrase is optional, but clients show it in their error messages.
  private static func reasonPhrase(_ status: Int) -> StaticString {
    switch status {
    case 200: "OK"
    case 201: "Created"
    case 202: "Accepted"
    case 204: "No Content"
    case 302: "Found"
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
