/// How an import sends its rows.
package struct ImportSettings {
  /// For one request with all its retries. It is longer than any failover.
  package static let timeoutMilliseconds: UInt32 = 60_000

  /// Requests in flight.
  var writers: Int
  /// Rows per request.
  var batch: Int
  /// The size of the file; nil for a pipe.
  var fileBytes: UInt64?

  package init(writers: Int, batch: Int, fileBytes: UInt64? = nil) {
    self.writers = writers
    self.batch = batch
    self.fileBytes = fileBytes
  }
}
