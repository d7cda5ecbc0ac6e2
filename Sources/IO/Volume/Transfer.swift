import FSRing
import Glibc

/// A file read or write that resumes after short counts until it is complete or fails. Only interrupted calls are
/// retried.
///
/// A range that crosses an extent boundary or exceeds the device's transfer limit takes several operations in a row.
package struct Transfer {
  private enum Direction { case read, write }

  private let direction: Direction
  private let channel: FileChannel
  private let offset: UInt64
  private let bytes: UnsafeMutableRawBufferPointer
  private var done = 0

  package init(reading bytes: UnsafeMutableRawBufferPointer, from channel: FileChannel, at offset: UInt64) {
    direction = .read
    self.channel = channel
    self.offset = offset
    self.bytes = bytes
  }

  /// The bytes are not modified. They are stored as mutable because the kernel interface uses one type for both
  /// directions.
  package init(writing bytes: UnsafeRawBufferPointer, to channel: FileChannel, at offset: UInt64) {
    direction = .write
    self.channel = channel
    self.offset = offset
    self.bytes = UnsafeMutableRawBufferPointer(mutating: bytes)
  }

  /// The place in the medium of the next operation, or nil if it is beyond the end of a file on a device.
  private var nextPart: (offset: UInt64, count: Int)? {
    channel.file.locate(offset + UInt64(done), count: min(bytes.count - done, channel.queue.transferBytesMax))
  }

  /// `ring` is the one that the channel was made for.
  package func submit(to ring: Ring, token: UInt64) {
    guard let place = nextPart else { return ring.post(-EIO, token: token) }
    let part = UnsafeMutableRawBufferPointer(rebasing: bytes[done..<done + place.count])
    switch direction {
    case .read: channel.queue.read(into: part, at: place.offset, token: token)
    case .write:
      channel.queue.write(UnsafeRawBufferPointer(part), at: place.offset, durably: channel.writesDurably, token: token)
    }
  }

  package enum Outcome: Equatable, Sendable {
    case complete
    /// The transfer must be submitted again.
    case inProgress
    case failed(errno: Int32)
  }

  /// Handles the result of a completion.
  package mutating func advance(_ result: Int32) -> Outcome {
    // The file may have shrunk during a read.
    guard let part = nextPart else { return .failed(errno: EIO) }
    let result = channel.queue.outcome(of: result, count: part.count)
    if result == -EINTR || result == -EAGAIN { return .inProgress }
    if result < 0 { return .failed(errno: -result) }
    // A zero-length write means that the disk is full. A zero-length read means that the file is too short.
    if result == 0 { return .failed(errno: direction == .write ? ENOSPC : EIO) }
    done += Int(result)
    return done < bytes.count ? .inProgress : .complete
  }
}

/// An aligned buffer that lives as long as its I/O operation.
package final class IOBuffer {
  package let memory: AlignedBuffer
  package init(count: Int) { memory = AlignedBuffer(count: count) }
}

/// Fills a new segment with zeros. Only one chunk is in flight, so that log writes are not starved.
struct ZeroFill {
  private static let chunkBytes = 256 << 10

  private let channel: FileChannel
  private let byteCount: UInt64
  private let zeros = IOBuffer(count: chunkBytes)
  private var chunk: Transfer?
  private var filled: UInt64 = 0

  init(_ channel: FileChannel, byteCount: UInt64) { (self.channel, self.byteCount) = (channel, byteCount) }

  mutating func submit(to ring: Ring, token: UInt64) {
    if chunk == nil {
      let part = zeros.memory.readOnly[..<Int(min(UInt64(Self.chunkBytes), byteCount - filled))]
      chunk = Transfer(writing: UnsafeRawBufferPointer(rebasing: part), to: channel, at: filled)
    }
    chunk?.submit(to: ring, token: token)
  }

  mutating func advance(_ result: Int32) -> Transfer.Outcome {
    guard let outcome = chunk?.advance(result) else { preconditionFailure("a write in flight completed") }
    guard outcome == .complete else { return outcome }
    chunk = nil
    filled += UInt64(Self.chunkBytes)
    return filled < byteCount ? .inProgress : .complete
  }
}
