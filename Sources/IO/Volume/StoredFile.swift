import FSRing
import Glibc

/// A regular file or a device, addressed in bytes.
package protocol Medium: AnyObject, Sendable {
  var path: String { get }
  /// Fills the buffer, or fails with EIO if the medium is too short. Blocks.
  func read(into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64) throws(SystemError)
  /// Makes all completed writes durable. Blocks.
  func flush() throws(SystemError)
  /// Returns a queue for ordinary reads and writes on `ring`.
  func makeQueue(on ring: Ring) -> any IOQueue
}

/// Submits operations on a medium to a ring. Buffers, offsets and counts are aligned to 4096 bytes for direct I/O.
package protocol IOQueue: AnyObject {
  /// The size of the largest read or write.
  var transferBytesMax: Int { get }
  func read(into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64, token: UInt64)
  func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64, durably: Bool, token: UInt64)
  func flush(token: UInt64)
  /// Converts the result of an operation on `count` bytes to a byte count or `-errno`.
  func outcome(of result: Int32, count: Int) -> Int32
}

/// An open regular file or block device.
final class FileMedium: Medium {
  let file: File
  var path: String { file.path }

  init(_ path: String, _ options: File.Options) throws(SystemError) { file = try File(path, options) }

  func read(into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64) throws(SystemError) {
    guard try file.read(into: buffer, at: offset) == buffer.count else { throw SystemError("read", path, code: EIO) }
  }

  func flush() throws(SystemError) { try file.synchronize() }
  func makeQueue(on ring: Ring) -> any IOQueue { FileQueue(self, on: ring) }
}

/// Reads and writes through the kernel's file system or block layer.
private final class FileQueue: IOQueue {
  /// Keeps the descriptor open.
  private let medium: FileMedium
  private let file: RingFile

  init(_ medium: FileMedium, on ring: Ring) {
    self.medium = medium
    file = RingFile(medium.file.descriptor, on: ring)
  }

  var transferBytesMax: Int { 1 << 30 }

  func read(into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64, token: UInt64) {
    file.read(into: buffer, at: offset, token: token)
  }

  func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64, durably: Bool, token: UInt64) {
    file.write(bytes, at: offset, durably: durably, token: token)
  }

  func flush(token: UInt64) { file.synchronize(token: token) }
  func outcome(of result: Int32, count: Int) -> Int32 { result }
}

/// An open page file or segment: a whole regular file, or a list of extents on a device.
package final class StoredFile {
  private let medium: any Medium
  /// The size at opening. On a device, it follows later changes.
  package internal(set) var byteCount: UInt64
  /// The extent that holds each part of the file. Nil for a regular file.
  var extents: [Extent]?
  /// Called with the extents once the file is no longer referenced. Set when the file has been removed durably.
  var releaseExtents: (([Extent]) -> Void)?

  init(_ medium: any Medium, byteCount: UInt64, extents: [Extent]?) {
    (self.medium, self.byteCount, self.extents) = (medium, byteCount, extents)
  }

  /// Opens a regular file.
  package convenience init(_ path: String, _ options: File.Options) throws(SystemError) {
    let medium = try FileMedium(path, options)
    self.init(medium, byteCount: try medium.file.size(), extents: nil)
  }

  deinit { releaseExtents?(extents ?? []) }

  /// Fills `target`, or fails with EIO if the file is too short. Blocks.
  package func read(into target: UnsafeMutableRawBufferPointer, at offset: UInt64) throws(SystemError) {
    var done = 0
    while done < target.count {
      guard let place = locate(offset + UInt64(done), count: target.count - done) else {
        throw SystemError("read", medium.path, code: EIO)
      }
      try medium.read(
        into: UnsafeMutableRawBufferPointer(rebasing: target[done..<done + place.count]), at: place.offset)
      done += place.count
    }
  }

  /// Makes the file's contents durable. Blocks.
  package func synchronize() throws(SystemError) { try medium.flush() }

  /// Returns a channel with ordinary reads and writes on `ring`.
  package func channel(on ring: Ring) -> FileChannel {
    FileChannel(self, queue: medium.makeQueue(on: ring), writesDurably: false)
  }

  /// Returns the place in the medium of the first contiguous part of a range, or nil if the range exceeds the file.
  func locate(_ offset: UInt64, count: Int) -> (offset: UInt64, count: Int)? {
    guard let extents else { return (offset, count) }
    guard offset + UInt64(count) <= byteCount else { return nil }
    let (index, within) = offset.quotientAndRemainder(dividingBy: Extent.bytes)
    return (extents[Int(index)].offset + within, min(count, Int(Extent.bytes - within)))
  }
}

/// A file together with the queue through which an event loop reads and writes it.
package final class FileChannel {
  package struct Options: OptionSet, Sendable {
    package let rawValue: UInt8
    package init(rawValue: UInt8) { self.rawValue = rawValue }
    /// A write is durable when it completes.
    package static let durable = Options(rawValue: 1)
    /// Requests wait for these operations, so they are worth polling for. Such a channel cannot `synchronize`.
    package static let urgent = Options(rawValue: 2)
  }

  let file: StoredFile
  let queue: any IOQueue
  /// Whether each write must request durability. A regular file is opened with O_DSYNC instead.
  let writesDurably: Bool

  init(_ file: StoredFile, queue: any IOQueue, writesDurably: Bool) {
    (self.file, self.queue, self.writesDurably) = (file, queue, writesDurably)
  }

  /// Starts to make the completed writes durable. Pass the result to `synchronizationError`.
  package func synchronize(token: UInt64) { queue.flush(token: token) }

  /// Returns the errno of a failed `synchronize`, or nil.
  package func synchronizationError(_ result: Int32) -> Int32? {
    let outcome = queue.outcome(of: result, count: 0)
    return outcome < 0 ? -outcome : nil
  }
}
