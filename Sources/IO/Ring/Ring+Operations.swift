import FSCLinux
import FSCURing
import FSPrimitives
import Glibc

// The ring's operations. Each returns immediately, and its completion carries `token`. See `Ring` for buffer ownership.

extension Ring {
  // MARK: Sockets

  /// Accepts connections, as a multishot operation where the kernel supports it. Each result is a close-on-exec
  /// descriptor that inherits options such as TCP_NODELAY from the listener. After a completion without `isMore`, call
  /// this again. With `once`, only one connection is accepted.
  package func accept(on listener: Int32, token: UInt64, once: Bool = false) {
    guard let entry = entry(.accept, listener, token) else { return }
    let flags = fs_sock_cloexec
    if acceptsMany, !once {
      io_uring_prep_multishot_accept(entry, listener, nil, nil, flags)
    } else {
      io_uring_prep_accept(entry, listener, nil, nil, flags)
    }
    entry.pointee.user_data = token
  }

  /// Connects a socket; the result is 0 on success. The entry is submitted immediately, so the address need not outlive
  /// the call.
  package func connect(_ socket: Int32, to address: SocketAddress, token: UInt64) {
    guard let entry = entry(.connect, socket, token) else { return }
    address.withPointer { pointer, count in
      io_uring_prep_connect(entry, socket, pointer, count)
      entry.pointee.user_data = token
      submit()
    }
  }

  /// Receives up to the buffer's size. A result of 0 means that the peer has closed the connection. Pass
  /// `expectingNothing` if the last receive drained the socket, so that the kernel polls first and saves a failed
  /// attempt.
  package func receive(
    _ socket: Int32, into buffer: UnsafeMutableRawBufferPointer, expectingNothing: Bool = false, token: UInt64
  ) {
    guard let entry = entry(.receive, socket, token, buffer.count) else { return }
    io_uring_prep_recv(entry, socket, buffer.baseAddress, buffer.count, 0)
    if expectingNothing, isDeferred || isEmulated { entry.pointee.ioprio |= Ring.pollFirst }
    entry.pointee.user_data = token
  }

  /// Receives into `receiveBuffers` until a completion without `isMore`.
  func receiveMany(_ socket: Int32, token: UInt64) {
    guard let entry = entry(.receive, socket, token, ReceiveBuffers.bufferBytes) else { return }
    fs_uring_prep_receive_many(entry, socket, ReceiveBuffers.group)
    entry.pointee.user_data = token
  }

  /// Sends as much as the socket accepts without blocking, and returns the count, or 0 on any failure. There is no
  /// completion, which saves a turn of the event loop. Pass the remainder to `send`, which waits and reports errors.
  package func sendNow(_ socket: Int32, _ bytes: UnsafeRawBufferPointer) -> Int {
    if let faults, faults.touchesSockets { return 0 }
    return max(0, Glibc.send(socket, bytes.baseAddress, bytes.count, Int32(MSG_NOSIGNAL) | Int32(MSG_DONTWAIT)))
  }

  /// Sends all the bytes. The count is short only if the connection failed or timed out.
  package func send(_ socket: Int32, _ bytes: UnsafeRawBufferPointer, token: UInt64) {
    guard let entry = entry(.send, socket, token, bytes.count) else { return }
    io_uring_prep_send(
      entry, socket, bytes.baseAddress, bytes.count, Int32(MSG_NOSIGNAL) | Int32(MSG_WAITALL))
    entry.pointee.user_data = token
  }

  /// Shuts down sending and, with `both`, receiving too, which completes pending receives with 0.
  package func shutdown(_ socket: Int32, both: Bool, token: UInt64 = Ring.ownToken) {
    guard let entry = entry(.shutdown, socket, token) else { return }
    io_uring_prep_shutdown(entry, socket, Int32(both ? SHUT_RDWR : SHUT_WR))
    entry.pointee.user_data = token
  }

  package func close(_ descriptor: Int32, token: UInt64 = Ring.ownToken) {
    guard let entry = entry(.close, descriptor, token) else { return }
    io_uring_prep_close(entry, descriptor)
    entry.pointee.user_data = token
  }

  // MARK: Files

  /// Reads from a file at `offset`, or from a stream (signalfd, eventfd, pipe) if `offset` is nil.
  package func read(_ file: Int32, into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64?, token: UInt64) {
    guard let entry = entry(.read, file, token, buffer.count) else { return }
    io_uring_prep_read(entry, file, buffer.baseAddress, UInt32(buffer.count), offset ?? .max)
    entry.pointee.user_data = token
  }

  /// Writes at `offset`. With O_DIRECT, the buffer, length and offset must be multiples of the disk's alignment. The
  /// count may be short if the disk is full; writing the remainder then yields the error.
  package func write(_ file: Int32, _ bytes: UnsafeRawBufferPointer, at offset: UInt64, token: UInt64) {
    guard let entry = entry(.write, file, token, bytes.count) else { return }
    io_uring_prep_write(entry, file, bytes.baseAddress, UInt32(bytes.count), offset)
    entry.pointee.user_data = token
  }

  /// fdatasync, or fsync with `metadata`. Covers writes that had *completed* when it was submitted.
  package func synchronize(_ file: Int32, metadata: Bool = false, token: UInt64) {
    guard let entry = entry(.synchronize, file, token) else { return }
    io_uring_prep_fsync(entry, file, metadata ? 0 : IORING_FSYNC_DATASYNC)
    entry.pointee.user_data = token
  }

  /// Reserves disk space (fallocate), growing the file; the blocks read as zeros.
  package func allocate(_ file: Int32, from offset: UInt64, count: UInt64, token: UInt64) {
    guard let entry = entry(.allocate, file, token, Int(count)) else { return }
    // The types of these parameters differ between the versions of liburing.
    io_uring_prep_fallocate(entry, file, 0, numericCast(offset), numericCast(count))
    entry.pointee.user_data = token
  }

  // MARK: Other operations

  /// Makes the next `wait` return a completion with `result`, without involving the kernel. If it stands for an
  /// `operation`, the fault layer may replace the result.
  package func post(_ result: Int32, token: UInt64, as operation: RingOperation? = nil) {
    let injected = operation.flatMap { faults?.decide($0, descriptor: -1, token: token, count: 0) }
    held.append(Completion(token: token, result: injected ?? result, flags: 0))
  }

  /// Completes once when the descriptor is readable. The result is the poll mask.
  package func pollReadable(_ descriptor: Int32, token: UInt64) {
    guard let entry = entry(.poll, descriptor, token) else { return }
    io_uring_prep_poll_add(entry, descriptor, UInt32(POLLIN))
    entry.pointee.user_data = token
  }

  /// Completes with `-ETIME` at `deadline`. For a single deadline, `wait(until:)` suffices.
  package func timeout(at deadline: Instant, token: UInt64) {
    guard let entry = entry(.timeout, -1, token) else { return }
    let time = times + nextTime
    nextTime = (nextTime + 1) % entries
    time.pointee.tv_sec = Int64(clamping: deadline.nanoseconds / 1_000_000_000)
    time.pointee.tv_nsec = Int64(deadline.nanoseconds % 1_000_000_000)
    io_uring_prep_timeout(entry, time, 0, IORING_TIMEOUT_ABS | IORING_TIMEOUT_BOOTTIME)
    entry.pointee.user_data = token
  }

  /// Calls madvise on a kernel worker. `advice` is the kernel's constant.
  package func advise(_ memory: UnsafeMutableRawPointer, _ count: Int, _ advice: Int32, token: UInt64) {
    guard let entry = entry(.advise, -1, token, count) else { return }
    io_uring_prep_madvise(entry, memory, numericCast(count), advice)
    entry.pointee.user_data = token
  }

  /// Requests cancellation of the operation with the token `target`, which still completes. The request has no
  /// completion of its own.
  package func cancel(_ target: UInt64) {
    guard let entry = entry(.cancel, -1, Ring.ownToken) else { return }
    io_uring_prep_cancel64(entry, target, 0)
    entry.pointee.user_data = Ring.ownToken
  }

  /// Requests cancellation of all operations on a descriptor. Each of them still completes.
  package func cancelAll(on descriptor: Int32) {
    guard let entry = entry(.cancel, descriptor, Ring.ownToken) else { return }
    io_uring_prep_cancel_fd(entry, descriptor, IORING_ASYNC_CANCEL_ALL)
    entry.pointee.user_data = Ring.ownToken
  }

  // MARK: Submission entries

  /// Returns a free submission entry, submitting first if the queue is full. Returns nil if the fault layer intercepted
  /// the operation.
  func entry(
    _ operation: RingOperation, _ descriptor: Int32, _ token: UInt64, _ count: Int = 0
  ) -> UnsafeMutablePointer<io_uring_sqe>? {
    if let faults, let result = faults.decide(operation, descriptor: descriptor, token: token, count: count) {
      if token != Ring.ownToken { held.append(Completion(token: token, result: result, flags: 0)) }
      return nil
    }
    if let emulated { return emulated.entry() }
    if let entry = io_uring_get_sqe(ring) { return entry }
    while true {
      submit()
      if let entry = io_uring_get_sqe(ring) { return entry }
      holdCompletions()
    }
  }

  /// Submits the queued entries without waiting. `wait` also submits.
  package func submit() {
    if let emulated { return emulated.submit() }
    if let polledRing, polledRing.polledInFlight > 0 { polledRing.submit() }
    let code = io_uring_submit(ring)
    precondition(
      code >= 0 || code == -EBUSY || code == -EAGAIN || code == -EINTR,
      "only the thread that created the ring submits to it")
  }
}
