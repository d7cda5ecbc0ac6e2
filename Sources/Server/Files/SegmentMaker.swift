import FSJournal
import FSRing
import Glibc

/// Creates a new log segment without blocking the event loop:
///
///     n.log.new ─► allocate ─► zeros, 256 KiB at a time ─► fdatasync ─► n.log ─► fsync of the directory
///
/// The zeros are needed because the file system converts an allocated extent on its first write, which would add a
/// metadata update to each durable log write. Only one chunk is in flight, so that log writes are not starved.
final class SegmentMaker {
  private enum Step { case reserving, filling, flushing, naming }

  let request: SegmentPreparation
  private let path: String
  private let directory: Int32
  private let file: OpenFile
  /// Whether a file of this name exists, as it does during re-encryption.
  private let isReplacing: Bool
  private var step = Step.reserving
  private var filled: UInt64 = 0
  private var fill: Transfer
  private let zeros: IOBuffer
  private static let chunkBytes = 256 << 10

  init(_ request: SegmentPreparation, path: String, directory: Int32) throws(SystemError) {
    self.request = request
    self.path = path
    self.directory = directory
    isReplacing = access(path, F_OK) == 0
    zeros = IOBuffer(count: SegmentMaker.chunkBytes)
    file = try OpenFile(path + ".new", [.write, .create, .truncate, .direct])
    fill = Transfer(writing: zeros.memory.readOnly, to: file.descriptor, at: 0)
  }

  private var token: UInt64 { Token(.segment).rawValue }

  /// Submits the operation of the current step.
  func submit(to ring: Ring) {
    switch step {
    case .reserving: ring.allocate(file.descriptor, from: 0, count: request.bytes, token: token)
    case .filling: fill.submit(to: ring, token: token)
    case .flushing: ring.synchronize(file.descriptor, metadata: true, token: token)
    case .naming: ring.synchronize(directory, metadata: true, token: token)
    }
  }

  /// Handles a completion and submits the next operation.
  func advance(_ result: Int32, _ ring: Ring) -> Transfer.Outcome {
    let outcome = step == .filling ? fill.advance(result) : simple(result)
    switch outcome {
    case .failed: return outcome
    case .inProgress: submit(to: ring)
    case .complete:
      if let failure = next() { return failure }
      if step == .naming, isNamed { return .complete }
      submit(to: ring)
    }
    return .inProgress
  }

  private func simple(_ result: Int32) -> Transfer.Outcome {
    if result == -EINTR || result == -EAGAIN { return .inProgress }
    guard result < 0 else { return .complete }
    // After the rename, an old file of this name is gone. A full disk would be reported as if it were still in place.
    return .failed(errno: step == .naming && isReplacing ? EIO : -result)
  }

  private var isNamed = false

  /// Moves to the next step. Returns a failure if the file could not be renamed.
  private func next() -> Transfer.Outcome? {
    switch step {
    case .reserving:
      step = .filling
      startChunk()
    case .filling:
      filled += UInt64(fill.bytes.count)
      if filled < request.bytes { startChunk() } else { step = .flushing }
    case .flushing:
      do throws(SystemError) { try FileSystem.rename(path + ".new", to: path) } catch {
        return .failed(errno: error.code)
      }
      step = .naming
    case .naming: isNamed = true
    }
    return nil
  }

  private func startChunk() {
    let count = Int(min(UInt64(SegmentMaker.chunkBytes), request.bytes - filled))
    let part = UnsafeRawBufferPointer(rebasing: zeros.memory.readOnly[..<count])
    fill = Transfer(writing: part, to: file.descriptor, at: filled)
  }

  /// Removes the incomplete file after a failure.
  func discard() {
    do throws(SystemError) { try FileSystem.remove(path + ".new") } catch {
      // The next start removes the file.
    }
  }
}
