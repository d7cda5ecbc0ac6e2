import FSCLinux
import FSCURing
import Glibc

/// A thread pool for blocking disk I/O. Each thread takes a file operation, makes the system call and wakes the event
/// loop. A thread is added when an operation finds none idle.
final class HelperThreads: @unchecked Sendable {
  /// Exceeds the number of concurrent file operations, so that log writes never queue behind page I/O.
  static let countMax = 320

  /// Signals the event loop that results are available.
  let wakeUp: WakeUp
  // The lock protects the properties below.
  private let lock: UnsafeMutablePointer<pthread_mutex_t>
  private let work: UnsafeMutablePointer<pthread_cond_t>
  private var threads: [pthread_t] = []
  private var idle = 0
  private var jobs: [io_uring_sqe] = []
  private var results: [Completion] = []
  private var isEnding = false

  init?() {
    do throws(SystemError) { wakeUp = try WakeUp() } catch { return nil }
    lock = .allocate(capacity: 1)
    lock.initialize(to: pthread_mutex_t())
    pthread_mutex_init(lock, nil)
    work = .allocate(capacity: 1)
    work.initialize(to: pthread_cond_t())
    pthread_cond_init(work, nil)
  }

  deinit {
    pthread_cond_destroy(work)
    pthread_mutex_destroy(lock)
    work.deallocate()
    lock.deallocate()
  }

  /// Stops the threads. Waits for running operations, because the kernel may be using their buffers. Call once, before
  /// deinitialization.
  func end() {
    pthread_mutex_lock(lock)
    isEnding = true
    jobs.removeAll()
    let all = threads
    pthread_cond_broadcast(work)
    pthread_mutex_unlock(lock)
    for thread in all { pthread_join(thread, nil) }
  }

  func perform(_ job: io_uring_sqe) {
    pthread_mutex_lock(lock)
    jobs.append(job)
    if idle < jobs.count, threads.count < Self.countMax { addThread() }
    pthread_cond_signal(work)
    let hasNoThreads = threads.isEmpty
    pthread_mutex_unlock(lock)
    if hasNoThreads { performHere() }
  }

  /// Appends the available results to `completed`.
  func take(into completed: inout [Completion]) {
    var count: UInt64 = 0
    _ = Glibc.read(wakeUp.descriptor, &count, 8)
    pthread_mutex_lock(lock)
    completed.append(contentsOf: results)
    results.removeAll(keepingCapacity: true)
    pthread_mutex_unlock(lock)
  }

  private func addThread() {
    var thread = pthread_t()
    let me = Unmanaged.passUnretained(self).toOpaque()  // `end` joins the thread
    let code = pthread_create(
      &thread, nil,
      { argument in
        if let argument {
          SignalStack.provide(during: Unmanaged<HelperThreads>.fromOpaque(argument).takeUnretainedValue().run)
        }
        return nil
      }, me)
    if code == 0 { threads.append(thread) }
  }

  private func run() {
    fs_name_thread("disk-io")
    pthread_mutex_lock(lock)
    while true {
      while jobs.isEmpty, !isEnding {
        idle += 1
        pthread_cond_wait(work, lock)
        idle -= 1
      }
      guard !jobs.isEmpty else { break }
      performFirst()
    }
    pthread_mutex_unlock(lock)
  }

  /// Runs the queued operations on the calling thread. A slow fallback for when no thread can be created.
  private func performHere() {
    pthread_mutex_lock(lock)
    while !jobs.isEmpty { performFirst() }
    pthread_mutex_unlock(lock)
  }

  /// The lock must be held on entry and is held on return.
  private func performFirst() {
    let job = jobs.removeFirst()
    pthread_mutex_unlock(lock)
    let result = HelperThreads.result(of: job)
    pthread_mutex_lock(lock)
    results.append(Completion(token: job.user_data, result: result, flags: 0))
    if results.count == 1 { wakeUp.wake() }
  }

  private static func result(of job: io_uring_sqe) -> Int32 {
    let memory = UnsafeMutableRawPointer(bitPattern: UInt(job.addr))
    while true {
      let result: Int =
        switch UInt32(job.opcode) {
        case IORING_OP_READ.rawValue: pread(job.fd, memory, Int(job.len), off_t(job.off))
        case IORING_OP_WRITE.rawValue where job.rw_flags != 0:
          fs_write_with_flags(job.fd, memory, Int(job.len), job.off, job.rw_flags)
        case IORING_OP_WRITE.rawValue: pwrite(job.fd, memory, Int(job.len), off_t(job.off))
        case IORING_OP_FSYNC.rawValue: Int(job.fsync_flags == 0 ? fsync(job.fd) : fdatasync(job.fd))
        case IORING_OP_FALLOCATE.rawValue: Int(fs_allocate(job.fd, job.off, job.addr))
        case IORING_OP_MADVISE.rawValue: Int(madvise(memory, Int(job.len), Int32(job.fadvise_advice)))
        default: preconditionFailure("operation \(job.opcode) is one of Ring+Operations")
        }
      if result >= 0 { return Int32(clamping: result) }
      if errno != EINTR { return -errno }
    }
  }
}
