import FSRing
import Glibc

/// Creates a new log segment without blocking the event loop:
///
///     n.log.new ─► allocate ─► zeros, 256 KiB at a time ─► fdatasync ─► n.log ─► fsync of the directory
///
/// The zeros are needed because the file system converts an allocated extent on its first write, which would add a
/// metadata update to each durable log write.
final class SegmentMaker {
  private enum Step { case reserving, filling, flushing, naming }

  private let path: String
  private let bytes: UInt64
  private let directory: Int32
  private let ring: Ring
  private let token: UInt64
  private let medium: FileMedium
  /// Whether a file of this name exists, as it does during re-encryption.
  private let isReplacing: Bool
  private var step = Step.reserving
  private var fill: ZeroFill

  init(path: String, bytes: UInt64, directory: Int32, ring: Ring, token: UInt64) throws(SystemError) {
    (self.path, self.bytes, self.directory, self.ring, self.token) = (path, bytes, directory, ring, token)
    isReplacing = access(path, F_OK) == 0
    medium = try FileMedium(path + ".new", [.write, .create, .truncate, .direct])
    fill = ZeroFill(StoredFile(medium, byteCount: bytes, extents: nil).channel(on: ring), byteCount: bytes)
  }

  /// Submits the operation of the current step.
  func submit() {
    switch step {
    case .reserving: ring.allocate(medium.file.descriptor, from: 0, count: bytes, token: token)
    case .filling: fill.submit(to: ring, token: token)
    case .flushing: ring.synchronize(medium.file.descriptor, metadata: true, token: token)
    case .naming: ring.synchronize(directory, metadata: true, token: token)
    }
  }

  /// Handles a completion and submits the next operation.
  func advance(_ result: Int32) -> Transfer.Outcome {
    switch step == .filling ? fill.advance(result) : simple(result) {
    case .failed(let errno): return .failed(errno: errno)
    case .inProgress: break
    case .complete:
      if let end = next() { return end }
    }
    submit()
    return .inProgress
  }

  private func simple(_ result: Int32) -> Transfer.Outcome {
    if result == -EINTR || result == -EAGAIN { return .inProgress }
    guard result < 0 else { return .complete }
    // After the rename, an old file of this name is gone. A full disk would be reported as if it were still in place.
    return .failed(errno: step == .naming && isReplacing ? EIO : -result)
  }

  /// Moves to the next step. Returns the outcome if there is none, or if the file could not be renamed.
  private func next() -> Transfer.Outcome? {
    switch step {
    case .reserving: step = .filling
    case .filling: step = .flushing
    case .flushing:
      do throws(SystemError) { try FileSystem.rename(path + ".new", to: path) } catch {
        return .failed(errno: error.code)
      }
      step = .naming
    case .naming: return .complete
    }
    return nil
  }

  /// Removes the incomplete file after a failure.
  func discard() {
    do throws(SystemError) { try FileSystem.remove(path + ".new") } catch {
      // The next start removes the file.
    }
  }
}
