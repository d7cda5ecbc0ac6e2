/// Synchronous read access to a journal's files, for recovery and inspection before the node runs.
///
/// The driver syncs every segment file (fdatasync) before recovery. Data written by a killed process may still be in a
/// volatile cache, and everything that recovery reads must be durable.
package protocol JournalSource: AnyObject {
  /// All segment files, in any order.
  var files: [JournalFile] { get }
  /// Fills `target` with the bytes of `file` starting at `offset`. The offset and count are multiples of 4096 and
  /// within the file, and `target` is aligned to 4096.
  func read(file: UInt32, offset: UInt64, into target: UnsafeMutableRawBufferPointer) throws(JournalReadError)
  /// Starts an asynchronous `read`. If it returns true, call `finishReading` before using the bytes or making any other
  /// call.
  func beginReading(file: UInt32, offset: UInt64, into target: UnsafeMutableRawBufferPointer) -> Bool
  /// Waits for the read that `beginReading` started to complete or fail.
  func finishReading() throws(JournalReadError)
  /// Returns the plaintext of an on-disk block, including its header and tail; an unencrypted block is returned as is.
  /// The result is valid until the next call. Nil means that decryption failed, which is treated as a checksum
  /// mismatch.
  func opened(_ block: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer?
}

/// Defaults for a source without read-ahead or encryption.
extension JournalSource {
  package func opened(_ block: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer? { block }
  package func beginReading(file: UInt32, offset: UInt64, into target: UnsafeMutableRawBufferPointer) -> Bool { false }
  package func finishReading() throws(JournalReadError) {}
}

package struct JournalReadError: Error, Equatable, Sendable {
  package var errno: Int32
  package init(errno: Int32) { self.errno = errno }
}
