import FSCCurl

/// Sends blocking OTLP/HTTP requests with libcurl, which verifies the receiver's certificate and reuses the connection.
final class OTLPClient {
  enum Outcome {
    case accepted(rejectedSpans: UInt64)
    case failed(reason: String, isRetryable: Bool)
  }

  private static let timeoutSeconds = 10
  private static let responseBytesMax = 64 << 10
  /// From the OTLP specification, "Retryable Response Codes".
  private static let retryableStatuses = [429, 502, 503, 504]

  private let handle: UnsafeMutableRawPointer
  /// The empty `expect` keeps libcurl from waiting for `100 Continue`.
  private let headers = curl_slist_append(curl_slist_append(nil, "content-type: application/x-protobuf"), "expect:")
  private var response: [UInt8] = []

  init(url: String, authorityFile: String?) {
    guard let handle = curl_easy_init() else { preconditionFailure("libcurl has memory for a handle") }
    self.handle = handle
    fs_curl_set_text(handle, CURLOPT_URL, url)
    fs_curl_set_text(handle, CURLOPT_USERAGENT, "filestored/\(Boot.version)")
    fs_curl_set_text(handle, CURLOPT_PROXY, "")
    if let authorityFile {
      fs_curl_set_text(handle, CURLOPT_CAINFO, authorityFile)
      fs_curl_set_pointer(handle, CURLOPT_CAPATH, nil)
    }
    fs_curl_set_number(handle, CURLOPT_NOSIGNAL, 1)
    fs_curl_set_number(handle, CURLOPT_TIMEOUT, Self.timeoutSeconds)
    fs_curl_set_pointer(handle, CURLOPT_HTTPHEADER, headers)
    fs_curl_set_pointer(handle, CURLOPT_WRITEDATA, Unmanaged.passUnretained(self).toOpaque())
    fs_curl_set_callback(handle, CURLOPT_WRITEFUNCTION) { start, _, count, context in
      guard let client = context.map({ Unmanaged<OTLPClient>.fromOpaque($0).takeUnretainedValue() }),
        client.response.count + count <= OTLPClient.responseBytesMax
      else { return 0 }
      client.response.append(contentsOf: UnsafeRawBufferPointer(start: start, count: count))
      return count
    }
  }

  deinit {
    curl_easy_cleanup(handle)
    curl_slist_free_all(headers)
  }

  static func isValid(url: String) -> Bool {
    let parsed = curl_url()
    defer { curl_url_cleanup(parsed) }
    return curl_url_set(parsed, CURLUPART_URL, url, 0) == CURLUE_OK
  }

  func post(_ body: [UInt8]) -> Outcome {
    response = []
    let code = body.withUnsafeBytes { bytes in
      fs_curl_set_number(handle, CURLOPT_POSTFIELDSIZE, bytes.count)
      fs_curl_set_pointer(handle, CURLOPT_POSTFIELDS, bytes.baseAddress)
      return curl_easy_perform(handle)
    }
    guard code == CURLE_OK else { return .failed(reason: String(cString: curl_easy_strerror(code)), isRetryable: true) }
    let status = fs_curl_status(handle)
    guard (200..<300).contains(status) else {
      return .failed(reason: "HTTP status \(status)", isRetryable: Self.retryableStatuses.contains(status))
    }
    return .accepted(rejectedSpans: OTLPEncoder.rejectedSpans(in: response))
  }
}
