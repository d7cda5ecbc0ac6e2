import FSCCrypt
import Glibc
import Synchronization

/// One call of libxcrypt, which cannot be interrupted and can take seconds (Docs/Decisions/0161).
///
/// A slow hash runs on a thread of its own, while the session waits and checks for interrupts. An interrupted session *abandons* the
/// thread, which ends when the library returns. The thread uses nothing but this object.
final class PasswordHash: @unchecked Sendable {
  private enum State: UInt8, AtomicRepresentable { case running, finished, abandoned }

  private let phrase: [CChar]
  private let salt: String
  /// It is written before `state` becomes `finished`, and read afterwards. Nil if the library has rejected the salt.
  private var result: String?
  private let state = Atomic(State.running)

  /// The abandoned threads that are still running. At the limit, an interrupted session waits for its hash instead.
  private static let abandonedCount = Atomic(0)
  private static let abandonedMax = 8
  private static let pollMicroseconds: UInt32 = 1_000

  init(phrase: [CChar], salt: String) {
    self.phrase = phrase
    self.salt = salt
  }

  /// Computes the hash on the caller's thread. Returns nil for an invalid salt.
  func compute() -> String? {
    var data: UnsafeMutableRawPointer?
    var size: Int32 = 0
    defer { free(data) }
    return crypt_ra(phrase + [0], salt, &data, &size).map { String(cString: $0) }
  }

  /// Like `compute`, but throws the statement's interruption without waiting for the library.
  func computeInterruptibly(_ context: any FunctionContext) throws -> String? {
    context.leaveLane()
    guard startThread() else { return compute() }
    while state.load(ordering: .acquiring) == .running {
      do { try context.checkInterrupt() } catch {
        abandon()
        throw error
      }
      usleep(Self.pollMicroseconds)
    }
    return result
  }

  private func startThread() -> Bool {
    let argument = Unmanaged.passRetained(self)
    var thread = pthread_t()
    let code = pthread_create(
      &thread, nil,
      { argument in
        if let argument { Unmanaged<PasswordHash>.fromOpaque(argument).takeRetainedValue().run() }
        return nil
      }, argument.toOpaque())
    if code == 0 { pthread_detach(thread) } else { argument.release() }
    return code == 0
  }

  private func run() {
    result = compute()
    if state.exchange(.finished, ordering: .acquiringAndReleasing) == .abandoned {
      Self.abandonedCount.subtract(1, ordering: .relaxed)
    }
  }

  private func abandon() {
    if Self.abandonedCount.add(1, ordering: .relaxed).newValue <= Self.abandonedMax,
      state.compareExchange(expected: .running, desired: .abandoned, ordering: .acquiringAndReleasing).exchanged
    {
      return
    }
    Self.abandonedCount.subtract(1, ordering: .relaxed)
    while state.load(ordering: .acquiring) == .running { usleep(Self.pollMicroseconds) }
  }
}
