/// A flat set of files that are written and read whole: a directory, or a prefix of an S3 bucket.
package protocol BackupStorage: AnyObject {
  /// The location, for messages.
  var location: String { get }
  /// The location for a reader on another machine, such as `s3://bucket/shop` or `db1:/srv/backups`. It has no credentials.
  var fullLocation: String { get }

  /// Returns the size of each file, by name.
  func list() throws(BackupError) -> [String: Int]
  /// Returns nil if the file does not exist.
  func read(_ name: String) throws(BackupError) -> [UInt8]?
  /// Creates or replaces a file, atomically and durably.
  func write(_ name: String, _ bytes: [UInt8]) throws(BackupError)
  /// Removes a file durably, if it exists.
  func remove(_ name: String) throws(BackupError)

  /// Acquires the writer's lock, or renews it if that is due. A writer calls it often, and before each write.
  func holdLock() throws(BackupError)
  func releaseLock()
}
