import FSAdmin
import FSCCurl
import FSEncoding
import FSSealing
import Glibc

/// Sends blocking S3 requests with libcurl, which signs them (AWS Signature Version 4) and reuses the connection.
final class S3Client {
  final class Response {
    fileprivate(set) var status = 0
    fileprivate(set) var body: [UInt8] = []
    /// By lower-case name.
    fileprivate(set) var headers: [String: String] = [:]

    var isSuccess: Bool { (200..<300).contains(status) }
    var text: Substring { String(decoding: body, as: UTF8.self)[...] }
    /// The S3 error code, such as `NoSuchKey`.
    var code: String? { parseXML()?.descendant("Code")?.text }

    /// Returns the root element of the body, or nil if the body is not XML, like the error page of a proxy.
    func parseXML() -> XMLElement? { XMLElement.parse(body) }

    /// Returns a header's date in seconds since 1970.
    func date(_ header: String) -> Int? { headers[header].map { curl_getdate($0, nil) }.flatMap { $0 < 0 ? nil : $0 } }
  }

  private static let attemptsMax = 5
  private static let connectSeconds = 10
  private static let silenceSeconds = 30

  private let bucket: S3Bucket
  private let handle: UnsafeMutableRawPointer

  init(_ bucket: S3Bucket) {
    guard let handle = curl_easy_init() else { preconditionFailure("libcurl has memory for a handle") }
    (self.bucket, self.handle) = (bucket, handle)
  }

  deinit { curl_easy_cleanup(handle) }

  /// Returns the response, whatever its status. Network errors and server errors are retried for a few seconds.
  func send(_ method: String, _ url: String, body: [UInt8]? = nil, headers: [String] = []) throws(BackupError)
    -> Response
  {
    // The store compares the body with this signed hash.
    var headers = headers + ["x-amz-content-sha256: " + Hex.encode(sha256(body ?? []))]
    if let token = bucket.sessionToken { headers.append("x-amz-security-token: " + token) }
    if body != nil { headers.append("content-type: application/octet-stream") }
    var attempt = 1
    while true {
      let (code, response) = perform(method, url, body: body, headers: headers)
      let isTransient = code != CURLE_OK || [408, 429, 500, 502, 503, 504].contains(response.status)
      if !isTransient || attempt == Self.attemptsMax {
        guard code != CURLE_OK else { return response }
        throw .storageFailed("\(method) \(url): \(String(cString: curl_easy_strerror(code)))")
      }
      usleep(100_000 << attempt)
      attempt += 1
    }
  }

  private func perform(_ method: String, _ url: String, body: [UInt8]?, headers: [String]) -> (CURLcode, Response) {
    let response = Response()
    let list = headers.reduce(nil) { curl_slist_append($0, $1) }
    defer { curl_slist_free_all(list) }
    configure(method, url, for: response)
    fs_curl_set_pointer(handle, CURLOPT_HTTPHEADER, list)
    let code = (body ?? []).withUnsafeBytes { bytes in
      if body != nil {
        fs_curl_set_number(handle, CURLOPT_POSTFIELDSIZE, bytes.count)
        fs_curl_set_pointer(handle, CURLOPT_POSTFIELDS, bytes.baseAddress)
      }
      return curl_easy_perform(handle)
    }
    response.status = fs_curl_status(handle)
    return (code, response)
  }

  private func configure(_ method: String, _ url: String, for response: Response) {
    curl_easy_reset(handle)
    fs_curl_set_text(handle, CURLOPT_URL, url)
    fs_curl_set_text(handle, CURLOPT_CUSTOMREQUEST, method)
    fs_curl_set_text(handle, CURLOPT_AWS_SIGV4, "aws:amz:\(bucket.region):s3")
    fs_curl_set_text(handle, CURLOPT_USERNAME, bucket.accessKey)
    fs_curl_set_text(handle, CURLOPT_PASSWORD, bucket.secretKey)
    if let file = bucket.authorityFile { fs_curl_set_text(handle, CURLOPT_CAINFO, file) }
    fs_curl_set_number(handle, CURLOPT_CONNECTTIMEOUT, Self.connectSeconds)
    fs_curl_set_number(handle, CURLOPT_LOW_SPEED_LIMIT, 1)
    fs_curl_set_number(handle, CURLOPT_LOW_SPEED_TIME, Self.silenceSeconds)
    fs_curl_set_pointer(handle, CURLOPT_WRITEDATA, Unmanaged.passUnretained(response).toOpaque())
    fs_curl_set_pointer(handle, CURLOPT_HEADERDATA, Unmanaged.passUnretained(response).toOpaque())
    fs_curl_set_callback(handle, CURLOPT_WRITEFUNCTION) { start, _, count, context in
      guard let response = context.map({ Unmanaged<Response>.fromOpaque($0).takeUnretainedValue() }),
        response.body.count + count <= BackupFile.bytesMax
      else { return 0 }
      response.body.append(contentsOf: UnsafeRawBufferPointer(start: start, count: count))
      return count
    }
    fs_curl_set_callback(handle, CURLOPT_HEADERFUNCTION) { start, _, count, context in
      let line = String(decoding: UnsafeRawBufferPointer(start: start, count: count), as: UTF8.self)
      guard let context, let colon = line.firstIndex(of: ":") else { return count }
      Unmanaged<Response>.fromOpaque(context).takeUnretainedValue().headers[line[..<colon].lowercased()] =
        line[colon...].dropFirst().trimmed
      return count
    }
  }
}
