import FSCLinux
import FSCURing
import FSPrimitives
import Glibc

/// Emulates io_uring where the kernel does not allow it. `Ring` fills the same submission entries, and this class
/// executes them with epoll or, for files, on helper threads that block instead of the event loop.
///
///     entry ── socket, pipe ──► first attempt ── would block ──► epoll ──► retry ──► completion
///          └── file, memory ──► HelperThreads ─────────────────────────────────────► completion
///
/// The cost is two extra system calls for each operation that waits, and one thread for each file operation in flight.
final class EmulatedRing {
  /// An operation that may have to wait until its descriptor is ready.
  private struct Operation {
    let entry: io_uring_sqe
    /// The number of bytes sent so far.
    var done = 0

    var token: UInt64 { entry.user_data }
    var writes: Bool {
      entry.opcode == UInt8(IORING_OP_SEND.rawValue) || entry.opcode == UInt8(IORING_OP_CONNECT.rawValue)
    }
  }

  private static let readyMax = 64

  private let entries: UnsafeMutablePointer<io_uring_sqe>
  private let capacity: Int
  @exclusivity(unchecked) private var queued = 0
  @exclusivity(unchecked) private var completed: [Completion] = []
  /// The waiting operations, oldest first, indexed by descriptor. The lists keep their capacity.
  @exclusivity(unchecked) private var waiting: [[Operation]] = []
  @exclusivity(unchecked) private var timeouts: [(due: Instant, token: UInt64)] = []
  private let epoll: Int32
  private let ready: UnsafeMutablePointer<Int32>
  private let helpers: HelperThreads

  /// Returns nil if the process is out of file descriptors.
  init?(entries count: Int) {
    let opened = fs_epoll()
    guard opened >= 0 else { return nil }
    guard let helpers = HelperThreads() else {
      Glibc.close(opened)
      return nil
    }
    epoll = opened
    self.helpers = helpers
    capacity = count
    entries = .allocate(capacity: count)
    entries.initialize(repeating: io_uring_sqe(), count: count)
    ready = .allocate(capacity: Self.readyMax)
    ready.initialize(repeating: 0, count: Self.readyMax)
    guard fs_epoll_watch(epoll, helpers.wakeUp.descriptor, 1, 0) == 0 else { return nil }
  }

  deinit {
    helpers.end()
    Glibc.close(epoll)
    entries.deallocate()
    ready.deallocate()
  }

  var hasCompletions: Bool { !completed.isEmpty }

  /// Returns a free submission entry.
  func entry() -> UnsafeMutablePointer<io_uring_sqe> {
    if queued == capacity { submit() }
    defer { queued += 1 }
    return entries + queued
  }

  func submit() {
    let count = queued
    queued = 0
    for i in 0..<count { begin(entries[i]) }
  }

  /// Submits, then waits for a completion or until `deadline`. A nil deadline waits indefinitely.
  func enter(until deadline: Instant?) {
    submit()
    takeTimeouts()
    var count: Int32
    repeat {
      count = fs_epoll_wait(epoll, ready, Int32(Self.readyMax), hasCompletions ? 0 : milliseconds(until: deadline))
    } while count < 0 && errno == EINTR  // after SIGSTOP and SIGCONT; handled signals arrive on a descriptor
    for i in 0..<max(0, Int(count)) {
      if ready[i] == helpers.wakeUp.descriptor {
        takeResults()
      } else {
        tryAgain(Int(ready[i]))
      }
    }
    takeTimeouts()
  }

  /// Copies completions in order, omitting those with `Ring.ownToken`.
  func harvest(into target: UnsafeMutablePointer<Completion>, limit: Int) -> Int {
    var (taken, count) = (0, 0)
    while taken < completed.count, count < limit {
      if completed[taken].token != Ring.ownToken {
        target[count] = completed[taken]
        count += 1
      }
      taken += 1
    }
    if taken > 0 { completed.removeFirst(taken) }
    return count
  }

  // MARK: Starting operations

  private func begin(_ entry: io_uring_sqe) {
    switch UInt32(entry.opcode) {
    case IORING_OP_ACCEPT.rawValue:
      makeNonblocking(entry.fd, true)
      attempt(Operation(entry: entry))
    case IORING_OP_CONNECT.rawValue: connect(entry)
    case IORING_OP_RECV.rawValue where entry.ioprio & Ring.pollFirst != 0: wait(Operation(entry: entry))
    case IORING_OP_RECV.rawValue, IORING_OP_SEND.rawValue, IORING_OP_POLL_ADD.rawValue: attempt(Operation(entry: entry))
    case IORING_OP_READ.rawValue where entry.off == .max: attempt(Operation(entry: entry))
    case IORING_OP_SHUTDOWN.rawValue: complete(entry.user_data, ringResult(Glibc.shutdown(entry.fd, Int32(entry.len))))
    case IORING_OP_CLOSE.rawValue: complete(entry.user_data, ringResult(Glibc.close(entry.fd)))
    case IORING_OP_TIMEOUT.rawValue: timeouts.append((dueTime(of: entry), entry.user_data))
    case IORING_OP_ASYNC_CANCEL.rawValue: cancel(entry)
    default: helpers.perform(entry)
    }
  }

  private func connect(_ entry: io_uring_sqe) {
    makeNonblocking(entry.fd, true)
    let address = UnsafePointer<sockaddr>(bitPattern: UInt(entry.addr))
    let result = ringResult(Glibc.connect(entry.fd, address, socklen_t(entry.off)))
    if result == -EINPROGRESS { return wait(Operation(entry: entry)) }
    complete(entry.user_data, result)
    makeNonblocking(entry.fd, false)
  }

  private func dueTime(of entry: io_uring_sqe) -> Instant {
    guard let time = UnsafePointer<__kernel_timespec>(bitPattern: UInt(entry.addr))?.pointee else { return .zero }
    let (nanoseconds, overflows) = UInt64(time.tv_sec).multipliedReportingOverflow(by: 1_000_000_000)
    return overflows ? .never : Instant(nanoseconds: nanoseconds &+ UInt64(time.tv_nsec))
  }

  private func makeNonblocking(_ descriptor: Int32, _ isNonblocking: Bool) {
    let flags = fcntl(descriptor, F_GETFL)
    _ = fcntl(descriptor, F_SETFL, isNonblocking ? flags | O_NONBLOCK : flags & ~O_NONBLOCK)
  }

  // MARK: Waiting for a descriptor

  private func attempt(_ operation: Operation) {
    var operation = operation
    if let result = result(of: &operation) { complete(operation.token, result) } else { wait(operation) }
  }

  private func wait(_ operation: Operation) {
    let descriptor = Int(operation.entry.fd)
    guard descriptor >= 0 else { return complete(operation.token, -EBADF) }
    while waiting.count <= descriptor { waiting.append([]) }
    waiting[descriptor].append(operation)
    watch(descriptor)
  }

  private func watch(_ descriptor: Int) {
    var reads: Int32 = 0
    var writes: Int32 = 0
    for place in waiting[descriptor].indices {
      if waiting[descriptor][place].writes { writes = 1 } else { reads = 1 }
    }
    if fs_epoll_watch(epoll, Int32(descriptor), reads, writes) != 0 { failAll(on: descriptor, errno) }
  }

  private func failAll(on descriptor: Int, _ code: Int32) {
    guard waiting.indices.contains(descriptor) else { return }
    for operation in waiting[descriptor] { complete(operation.token, -code) }
    waiting[descriptor] = []
  }

  private func tryAgain(_ descriptor: Int) {
    var place = 0
    while place < waiting[descriptor].count {
      var operation = waiting[descriptor][place]
      if let result = result(of: &operation) {
        complete(operation.token, result)
        waiting[descriptor].remove(at: place)
      } else {
        waiting[descriptor][place] = operation
        place += 1
      }
    }
    if place > 0 { watch(descriptor) }
  }

  /// Attempts the operation and returns its result, or nil if it would block.
  private func result(of operation: inout Operation) -> Int32? {
    let entry = operation.entry
    let memory = UnsafeMutableRawPointer(bitPattern: UInt(entry.addr))
    switch UInt32(entry.opcode) {
    case IORING_OP_ACCEPT.rawValue: return nonblockingResult(Int(fs_accept(entry.fd)))
    case IORING_OP_RECV.rawValue: return nonblockingResult(recv(entry.fd, memory, Int(entry.len), Int32(MSG_DONTWAIT)))
    case IORING_OP_SEND.rawValue: return send(&operation, memory)
    case IORING_OP_CONNECT.rawValue: return connected(entry.fd)
    case IORING_OP_POLL_ADD.rawValue: return readiness(entry.fd)
    default: return readiness(entry.fd) == nil ? nil : nonblockingResult(Glibc.read(entry.fd, memory, Int(entry.len)))
    }
  }

  /// Converts a system call's return value to a completion result, or to nil if the call would block.
  private func nonblockingResult(_ result: Int) -> Int32? {
    if result >= 0 { return Int32(clamping: result) }
    return errno == EAGAIN || errno == EINTR ? nil : -errno
  }

  /// Sends all the bytes, like MSG_WAITALL.
  private func send(_ operation: inout Operation, _ memory: UnsafeMutableRawPointer?) -> Int32? {
    let count = Int(operation.entry.len)
    while true {
      let sent = Glibc.send(
        operation.entry.fd, memory.map { $0 + operation.done }, count - operation.done,
        Int32(MSG_NOSIGNAL) | Int32(MSG_DONTWAIT))
      guard sent >= 0 else {
        if errno == EAGAIN || errno == EINTR { return nil }
        return operation.done > 0 ? Int32(operation.done) : -errno
      }
      operation.done += sent
      if operation.done == count { return Int32(count) }
    }
  }

  private func connected(_ socket: Int32) -> Int32? {
    var poll = pollfd(fd: socket, events: Int16(POLLOUT), revents: 0)
    guard Glibc.poll(&poll, 1, 0) > 0 else { return nil }
    var code: Int32 = 0
    var size = socklen_t(MemoryLayout<Int32>.size)
    getsockopt(socket, SOL_SOCKET, SO_ERROR, &code, &size)
    makeNonblocking(socket, false)
    return -code
  }

  private func readiness(_ descriptor: Int32) -> Int32? {
    var poll = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
    return Glibc.poll(&poll, 1, 0) > 0 ? Int32(poll.revents) : nil
  }

  // MARK: Completing operations

  private func complete(_ token: UInt64, _ result: Int32) {
    completed.append(Completion(token: token, result: result, flags: 0))
  }

  /// Converts a system call's return value to io_uring's convention of `-errno` for errors.
  private func ringResult(_ result: Int32) -> Int32 { result < 0 ? -errno : result }

  private func cancel(_ entry: io_uring_sqe) {
    let byDescriptor = entry.cancel_flags & UInt32(1 << 1) != 0  // IORING_ASYNC_CANCEL_FD
    if byDescriptor { return failAll(on: Int(entry.fd), ECANCELED) }
    if let place = timeouts.firstIndex(where: { $0.token == entry.addr }) {
      return complete(timeouts.remove(at: place).token, -ECANCELED)
    }
    for descriptor in waiting.indices {
      guard let place = waiting[descriptor].firstIndex(where: { $0.token == entry.addr }) else { continue }
      waiting[descriptor].remove(at: place)
      return complete(entry.addr, -ECANCELED)
    }
  }

  private func takeResults() {
    helpers.take(into: &completed)
    _ = fs_epoll_watch(epoll, helpers.wakeUp.descriptor, 1, 0)
  }

  private func takeTimeouts() {
    guard !timeouts.isEmpty else { return }
    let now = bootTime()
    for timeout in timeouts where timeout.due <= now { complete(timeout.token, -ETIME) }
    timeouts.removeAll { $0.due <= now }
  }

  /// Returns the epoll timeout, rounded up to whole milliseconds. A negative value means no timeout.
  private func milliseconds(until deadline: Instant?) -> Int32 {
    var end = deadline ?? .never
    for timeout in timeouts { end = min(end, timeout.due) }
    guard end != .never else { return -1 }
    return Int32(clamping: ((end - bootTime()).rawValue + 999_999) / 1_000_000)
  }
}
