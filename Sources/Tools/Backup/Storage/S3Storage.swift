import FSAdmin
import FSEncoding
import FSSealing
import FoundationEssentials
import Glibc

/// Backups under a prefix of an S3 bucket.
///
/// The lock is a lease: the object `lock`, which its holder rewrites with conditional requests. Another process may
/// take it over once it has not changed for `leaseSeconds`. Only the store's clock is used for that.
package final class S3Storage: BackupStorage {
  private static let leaseSeconds = 120
  private static let renewalSeconds = 10.0
  private static let lockName = "lock"

  package let location: String
  package var fullLocation: String { location }
  private let bucket: S3Bucket
  private let client: S3Client
  private let holder: String
  private var lease: (etag: String, renewedAt: Double)?

  package init(_ location: String, environment: [String: String]) throws(BackupError) {
    bucket = try S3Bucket(location, environment: environment)
    self.location = location
    client = S3Client(bucket)
    holder = "process \(getpid()) on \(ProcessInfo.processInfo.hostName), run \(Hex.encode(randomBytes(8)))"
  }

  package func list() throws(BackupError) -> [String: Int] {
    var sizes: [String: Int] = [:]
    var continuation: String?
    repeat {
      let response = try client.send("GET", bucket.listingURL(continuation: continuation))
      guard response.isSuccess, let page = response.parseXML(), page.name == "ListBucketResult" else {
        throw error(response, "listing")
      }
      for entry in page.children where entry.name == "Contents" {
        guard let name = entry["Key"]?.text.split(separator: "/").last else { continue }
        sizes[String(name)] = entry["Size"].flatMap { Int($0.text) }
      }
      let isTruncated = page["IsTruncated"]?.text == "true"
      continuation = isTruncated ? page["NextContinuationToken"]?.text : nil
      if isTruncated, continuation == nil { throw .storageFailed("the listing of \(location) is incomplete") }
    } while continuation != nil
    return sizes
  }

  package func read(_ name: String) throws(BackupError) -> [UInt8]? { try get(name)?.body }

  package func write(_ name: String, _ bytes: [UInt8]) throws(BackupError) {
    let response = try client.send("PUT", bucket.url(of: name), body: bytes)
    guard response.isSuccess else { throw error(response, "writing \(name) to") }
  }

  package func remove(_ name: String) throws(BackupError) {
    let response = try client.send("DELETE", bucket.url(of: name))
    guard response.isSuccess || response.code == "NoSuchKey" else { throw error(response, "removing \(name) from") }
  }

  private func get(_ name: String) throws(BackupError) -> S3Client.Response? {
    let response = try client.send("GET", bucket.url(of: name))
    guard !response.isSuccess else { return response }
    guard response.code == "NoSuchKey" else { throw error(response, "reading \(name) from") }
    return nil
  }

  private func error(_ response: S3Client.Response, _ action: String) -> BackupError {
    let details = [response.code, response.parseXML()?.descendant("Message")?.text].compactMap { $0 }
    let reason = Pretty.printable(
      (["\(action) \(location): status \(response.status)"] + details).joined(separator: ", "))
    let isFull = response.status == 507 || response.code?.contains("Quota") == true
    return isFull ? .storageFull(reason) : .storageFailed(reason)
  }

  // MARK: The lock

  package func holdLock() throws(BackupError) {
    if let lease, Monotonic.now() < lease.renewedAt + Self.renewalSeconds { return }
    var etag = lease?.etag
    for _ in 0..<3 {
      guard try !writeLock(replacing: etag) else { return }
      etag = try replaceableLock()
    }
    throw .locked(holder: "the lock keeps changing", expiresInSeconds: nil)
  }

  /// Returns false if the lock is not as expected.
  private func writeLock(replacing etag: String?) throws(BackupError) -> Bool {
    // An etag is a hash of the content, which must therefore change.
    let (content, now) = (Array("\(holder)\n\(Hex.encode(randomBytes(8)))\n".utf8), Monotonic.now())
    let condition = etag.map { "if-match: " + $0 } ?? "if-none-match: *"
    let response = try client.send("PUT", bucket.url(of: Self.lockName), body: content, headers: [condition])
    if [409, 412].contains(response.status) || response.code == "NoSuchKey" { return false }
    guard response.isSuccess, let written = response.headers["etag"] else { throw error(response, "locking") }
    lease = (written, now)
    return true
  }

  /// Returns the etag of a lock that is this process's or has expired, or nil if there is no lock.
  private func replaceableLock() throws(BackupError) -> String? {
    let current = try get(Self.lockName)
    let owner = current.map { String($0.text.prefix { $0 != "\n" }) }
    // A request that was retried may have been executed the first time.
    if owner == holder { return current?.headers["etag"] }
    // Another writer has run since, so this one's view of the destination is stale.
    guard lease == nil else { throw .locked(holder: owner ?? "it took over the lock", expiresInSeconds: nil) }
    guard let current, let owner else { return nil }
    let age = current.date("date").flatMap { now in current.date("last-modified").map { now - $0 } } ?? 0
    guard age >= Self.leaseSeconds else { throw .locked(holder: owner, expiresInSeconds: Self.leaseSeconds - age) }
    return current.headers["etag"]
  }

  /// Errors are ignored, because the lease expires anyway.
  package func releaseLock() {
    guard lease != nil, (try? holdLock()) != nil else { return }
    lease = nil
    try? remove(Self.lockName)
  }
}
