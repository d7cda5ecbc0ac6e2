import FSCURing
import FSPrimitives
import Glibc
import Synchronization

/// The number of rings that this process has closed. The kernel reuses a closed ring's memory for the next ring,
/// possibly on another thread. This counter orders the last use of the old ring before the first use of the new one, an
/// ordering that liburing's raw system calls do not make visible.
private let closedRings = Atomic(0)

/// One io_uring, owned by one thread. It is the event loop's only interface to the kernel.
///
/// **Purpose.** A core's thread submits operations to the ring and receives their completions:
///
///     let ring = try Ring()
///     ring.accept(on: listener.descriptor, token: 1)
///     while true {
///       for completion in ring.wait(until: deadline) { … }     // one system call a turn, submissions included
///     }
///
/// `wait` can poll briefly before it sleeps (`polling:`), because waking a sleeping core costs more than a turn.
///
/// **How it works.** An operation fills a submission entry. Nothing reaches the kernel until `wait` or `submit` is
/// called or the submission queue is full. Each operation carries a 64-bit `token` that is returned with its
/// completion. The token indexes the caller's tables, so the ring needs none. Results follow the kernel's convention: a
/// count, a descriptor or `-errno`.
///
/// **Buffer ownership.** A buffer passed to an operation belongs to the kernel until `wait` returns the operation's
/// completion (for a multishot operation, the one without `isMore`). Until then the caller must not move, change, read
/// or free it. This holds after `cancel` too: a cancelled operation still completes, with `-ECANCELED` or, if it
/// finished first, with its result. Closing a descriptor does not end its operations. Call `cancelAll(on:)`, wait for
/// the completions, then close.
///
/// **Invariants.** Only the creating thread uses a ring; the kernel rejects others. Every operation except a multishot
/// one completes exactly once. Completions with `Ring.ownToken` are not returned.
///
/// **Optional features.** Registered files (`RingFile`), registered buffers (`register`), multishot receive
/// (`MultishotReceiver`) and polled I/O (`startPolling`) are used where the kernel allows them (Docs/Decisions/0069).
///
/// **Folders.** The module also has the other interfaces to the operating system:
/// - Files/: open files, directories and aligned buffers.
/// - Sockets/: addresses, listeners and receive buffers.
/// - Resolver/: resolves host names on other threads.
/// - Threads/: threads, the queues between them, and signals.
/// - Resources/: the processors, memory and file descriptors that the process may use.
///
/// **Out of scope.** The ring has no retries and no timer wheel. `wait` takes a single deadline.
///
/// If the kernel does not allow io_uring, as in many containers, an `EmulatedRing` provides the same behavior with
/// other system calls, and `setupError` explains how to enable io_uring.
package final class Ring {
  /// The token for operations whose completion is discarded.
  @usableFromInline package static let ownToken = UInt64.max

  let ring: UnsafeMutablePointer<io_uring>
  let emulated: EmulatedRing?
  /// The reason why the ring is emulated. Nil if it is not emulated or if emulation was requested.
  package let setupError: RingError?
  /// IORING_RECVSEND_POLL_FIRST, which Swift does not import. Kernels before 5.19 reject it.
  static let pollFirst: UInt16 = 1
  /// IORING_SQ_CQ_OVERFLOW and IORING_SQ_TASKRUN, also not imported. They signal completions that need a system call to
  /// be delivered.
  static let kernelHasMore: UInt32 = 1 << 1 | 1 << 2

  /// The timespecs of `timeout` operations. The kernel reads them on submission, so one per entry suffices.
  let times: UnsafeMutablePointer<__kernel_timespec>
  let entries: Int
  @exclusivity(unchecked) var nextTime = 0
  let harvested: UnsafeMutablePointer<UnsafeMutablePointer<io_uring_cqe>?>
  let completions: UnsafeMutablePointer<Completion>
  let completionsMax: Int
  /// Completions that were taken early because the queues were full, and completions of injected faults.
  @exclusivity(unchecked) var held: [Completion] = []
  /// Completions delayed by the fault layer, with their due times.
  @exclusivity(unchecked) var late: [(due: Instant, completion: Completion)] = []
  /// The fault injector, set by tests and by `faults:`. Nil in production.
  @exclusivity(unchecked) package var faults: (any FaultLayer)? { didSet { polledRing?.faults = faults } }
  /// Whether multishot accept is supported (Linux 5.19). Otherwise each accept completes once, without `isMore`.
  package let acceptsMany: Bool
  /// Whether the ring uses DEFER_TASKRUN and SINGLE_ISSUER (Linux 6.1), so that completions are processed only inside
  /// `wait`.
  package let isDeferred: Bool
  /// The total time that `wait` has spent polling.
  @exclusivity(unchecked) package var polled = Nanoseconds.zero
  @exclusivity(unchecked) var registrations: Registrations
  /// The buffers for multishot receives. Nil unless `provideReceiveBuffers` has succeeded.
  @exclusivity(unchecked) package private(set) var receiveBuffers: ReceiveBuffers?
  /// The ring for polled I/O, whose completions `wait` returns too. Nil unless `startPolling` has succeeded.
  @exclusivity(unchecked) private(set) var polledRing: Ring?
  /// Whether this is the polled ring of another ring, and the number of its operations in flight.
  let isPolled: Bool
  @exclusivity(unchecked) var polledInFlight = 0
  /// IORING_SETUP_SQE128 and IORING_SETUP_CQE32.
  private static let largeEntryFlags: UInt32 = 1 << 10 | 1 << 11

  /// Whether `FILESTORE_IO_URING=off` forces emulation.
  package static var forcesEmulation: Bool {
    guard let text = getenv("FILESTORE_IO_URING") else { return false }
    return strcmp(text, "off") == 0
  }

  /// Creates a ring for the calling thread. `entries` is the size of the submission queue; the completion queue is four
  /// times as large. `emulated` forces emulation even if io_uring is available. `largeEntries` requests the entries
  /// that NVMe commands need (Linux 5.19); see `hasLargeEntries`.
  package convenience init(
    entries: Int = 1024, emulated forcesEmulation: Bool = Ring.forcesEmulation, largeEntries: Bool = false
  ) throws(RingError) {
    try self.init(entries: entries, forcesEmulation: forcesEmulation, largeEntries: largeEntries, isPolled: false)
  }

  private init(entries: Int, forcesEmulation: Bool, largeEntries: Bool, isPolled: Bool) throws(RingError) {
    precondition(entries >= 8 && entries <= 16384, "a ring has between 8 and 16384 entries")
    self.entries = entries
    completionsMax = entries * 4
    ring = .allocate(capacity: 1)
    self.isPolled = isPolled
    let made =
      forcesEmulation
      ? (code: 0, deferred: false) : Ring.setUp(ring, entries: entries, largeEntries: largeEntries, isPolled: isPolled)
    setupError = made.code == 0 ? nil : RingError(code: -made.code)
    emulated = made.code != 0 || forcesEmulation ? EmulatedRing(entries: entries) : nil
    if emulated == nil, made.code != 0 || forcesEmulation {
      ring.deallocate()
      throw setupError ?? RingError(code: EMFILE)
    }
    _ = closedRings.load(ordering: .acquiring)
    registrations = Registrations(ring, isEmulated: emulated != nil)
    isDeferred = made.deferred
    acceptsMany = made.deferred
    times = .allocate(capacity: entries)
    times.initialize(repeating: __kernel_timespec(), count: entries)
    harvested = .allocate(capacity: completionsMax)
    harvested.initialize(repeating: nil, count: completionsMax)
    completions = .allocate(capacity: completionsMax)
    completions.initialize(repeating: Completion(token: 0, result: 0, flags: 0), count: completionsMax)
    if emulated == nil { useBootClock() }
  }

  deinit {
    closedRings.add(1, ordering: .releasing)
    if emulated == nil { io_uring_queue_exit(ring) }
    ring.deallocate()
    times.deallocate()
    harvested.deallocate()
    completions.deallocate()
  }

  /// Tries the best flags first. An older kernel returns EINVAL for flags that it does not know.
  private static func setUp(
    _ ring: UnsafeMutablePointer<io_uring>, entries: Int, largeEntries: Bool, isPolled: Bool
  ) -> (code: Int32, deferred: Bool) {
    let common = IORING_SETUP_CQSIZE | IORING_SETUP_CLAMP
    var choices = [
      // 1 << 12: SINGLE_ISSUER, 1 << 9: TASKRUN_FLAG
      (common | 1 << 12 | 1 << 9 | IORING_SETUP_DEFER_TASKRUN | IORING_SETUP_SUBMIT_ALL, true),
      (common | IORING_SETUP_COOP_TASKRUN | IORING_SETUP_SUBMIT_ALL, false),
      (common, false),
    ]
    if isPolled { choices = [(common | IORING_SETUP_IOPOLL | IORING_SETUP_SUBMIT_ALL, false)] }
    if largeEntries { choices = choices.map { ($0 | largeEntryFlags, $1) } + choices }
    var code: Int32 = -EINVAL
    for (flags, deferred) in choices {
      ring.initialize(to: io_uring())
      var parameters = io_uring_params()
      parameters.flags = flags
      parameters.cq_entries = UInt32(entries * 4)
      code = io_uring_queue_init_params(UInt32(entries), ring, &parameters)
      if code == 0 { return (0, deferred) }
      if code != -EINVAL { break }
    }
    return (code, false)
  }

  /// Makes the deadline of `wait` include time during which the machine is suspended. Has no effect before Linux 6.12.
  private func useBootClock() {
    var request: (clock: UInt32, UInt32, UInt32, UInt32) = (UInt32(CLOCK_BOOTTIME), 0, 0, 0)
    let registerClock: UInt32 = 29
    _ = withUnsafeBytes(of: &request) {
      io_uring_register(UInt32(ring.pointee.ring_fd), registerClock, $0.baseAddress, 0)
    }
  }

  /// Returns the current time by CLOCK_BOOTTIME.
  package func now() -> Instant { bootTime() }

  // MARK: Optional features

  package var isEmulated: Bool { emulated != nil }
  package var hasLargeEntries: Bool { !isEmulated && ring.pointee.flags & Ring.largeEntryFlags != 0 }
  package var hasRegisteredFiles: Bool { registrations.hasFiles }
  package var hasRegisteredBuffers: Bool { registrations.hasBuffers }

  /// Registers memory for the reads and writes of `RingFile`, if the kernel and the limit on locked memory allow it.
  /// The ring retains `owner`, which must keep the memory mapped. Call it after `startPolling`.
  package func register(_ memory: UnsafeRawBufferPointer, owner: AnyObject) {
    registrations.add(buffer: memory, owner: owner)
    polledRing?.register(memory, owner: owner)
  }

  /// Enables multishot receive, if the kernel supports it (Linux 6.1).
  package func provideReceiveBuffers() {
    if isDeferred, receiveBuffers == nil { receiveBuffers = ReceiveBuffers(ring) }
  }

  /// Returns a second ring, whose operations complete without interrupts, or nil if it cannot be created.
  ///
  /// Use it only through `RingFile`, for reads and writes on an NVMe device with poll queues. This ring's `wait`
  /// returns their completions, and does not sleep while any of them is in flight.
  package func startPolling() -> Ring? {
    guard polledRing == nil, !isEmulated else { return polledRing }
    let made = try? Ring(entries: 512, forcesEmulation: false, largeEntries: hasLargeEntries, isPolled: true)
    guard let made, !made.isEmulated, made.hasLargeEntries == hasLargeEntries else { return nil }
    made.faults = faults
    polledRing = made
    return made
  }
}

/// Returns the current time by CLOCK_BOOTTIME, which is monotonic and includes time in suspend.
package func bootTime() -> Instant {
  var time = timespec()
  clock_gettime(CLOCK_BOOTTIME, &time)
  return Instant(nanoseconds: UInt64(time.tv_sec) * 1_000_000_000 + UInt64(time.tv_nsec))
}

/// Returns the wall clock in nanoseconds since 1970. Use it for display and expiry dates, never for ordering.
package func wallTime() -> UInt64 {
  var time = timespec()
  clock_gettime(CLOCK_REALTIME, &time)
  return UInt64(time.tv_sec) * 1_000_000_000 + UInt64(time.tv_nsec)
}

/// The result of a finished operation, or one result of a multishot operation.
@usableFromInline package struct Completion: Equatable, Sendable {
  /// The token passed with the operation.
  @usableFromInline package let token: UInt64
  /// A byte count, a descriptor or 0 on success; `-errno` on failure.
  @usableFromInline package let result: Int32
  @usableFromInline package let flags: UInt32

  @inlinable package init(token: UInt64, result: Int32, flags: UInt32) {
    self.token = token
    self.result = result
    self.flags = flags
  }

  /// Whether a multishot operation will produce more completions. If false, it must be resubmitted to continue.
  @inlinable package var isMore: Bool { flags & 2 != 0 }
  @inlinable package var isFailure: Bool { result < 0 }
  /// The errno of a failure, 0 otherwise.
  @inlinable package var code: Int32 { result < 0 ? -result : 0 }
}
