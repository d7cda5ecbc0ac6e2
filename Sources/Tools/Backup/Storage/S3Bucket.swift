import FSEncoding

/// The address of a prefix in an S3 bucket and the credentials for it, from `s3://bucket/prefix` and the `AWS_*` variables.
package struct S3Bucket {
  package static let scheme = "s3://"

  /// The bucket's URL, without a trailing slash.
  let url: String
  /// Empty, or ends with a slash.
  package let prefix: String
  let region: String
  let accessKey: String
  let secretKey: String
  let sessionToken: String?
  let authorityFile: String?

  init(_ location: String, environment: [String: String]) throws(BackupError) {
    let variables = environment.filter { !$0.value.isEmpty }
    let path = location.dropFirst(Self.scheme.count)
    let bucket = path.prefix { $0 != "/" }
    let segments = path.dropFirst(bucket.count).split(separator: "/")
    guard !bucket.isEmpty, bucket.utf8.allSatisfy(Percent.isUnreserved),
      !segments.contains(where: { $0 == "." || $0 == ".." })
    else { throw .invalidLocation("`\(location)` is not a valid s3://bucket/prefix") }
    guard let accessKey = variables["AWS_ACCESS_KEY_ID"], let secretKey = variables["AWS_SECRET_ACCESS_KEY"] else {
      throw .invalidLocation("S3 requires AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
    }
    (self.accessKey, self.secretKey) = (accessKey, secretKey)
    (sessionToken, authorityFile) = (variables["AWS_SESSION_TOKEN"], variables["AWS_CA_BUNDLE"])
    prefix = segments.map { $0 + "/" }.joined()
    region = variables["AWS_REGION"] ?? variables["AWS_DEFAULT_REGION"] ?? "us-east-1"
    if let endpoint = variables["AWS_ENDPOINT_URL_S3"] ?? variables["AWS_ENDPOINT_URL"] {
      guard endpoint.hasPrefix("https://") || endpoint.hasPrefix("http://") else {
        throw .invalidLocation("the S3 endpoint `\(endpoint)` must start with https:// or http://")
      }
      url = endpoint + (endpoint.hasSuffix("/") ? "" : "/") + bucket
    } else if bucket.contains(".") {
      // Amazon's wildcard certificate does not cover a bucket name with dots.
      url = "https://s3.\(region).amazonaws.com/\(bucket)"
    } else {
      url = "https://\(bucket).s3.\(region).amazonaws.com"
    }
  }

  func url(of name: String) -> String {
    url + "/" + Percent.encode((prefix + name).utf8) { Percent.isUnreserved($0) || $0 == UInt8(ascii: "/") }
  }

  /// Returns the URL of a page of the listing. The query is in canonical form, sorted and fully encoded, because libcurl
  /// before 8.3 signs it as it is given.
  func listingURL(continuation: String?) -> String {
    let parameters = [
      ("continuation-token", continuation ?? ""), ("delimiter", "/"), ("list-type", "2"), ("prefix", prefix),
    ]
    return url + "/?"
      + parameters.filter { !$1.isEmpty }.map { "\($0)=\(Percent.encode($1.utf8))" }.joined(separator: "&")
  }
}
