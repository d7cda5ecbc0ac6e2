/// How an import sends its rows.
struct ImportSettings {
  /// The JSON of a batch, unless it has only one row. It is well below the 1 MiB above which the server stages a batch.
  static let batchBytesMax = 256 << 10
  /// For one request with all its retries. It is longer than any failover.
  static let timeoutMilliseconds: UInt32 = 60_000

  /// Requests in flight.
  var writers: Int
  /// Rows per request.
  var batch: Int
  /// The size of the file; nil for a pipe.
  var fileBytes: UInt64?
}
