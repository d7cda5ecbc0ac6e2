import FSCLinux
import Glibc

/// An open file with a single owner, closed by `deinit`. Its methods block, so they are for startup, tools and tests.
/// On the event loop, use the ring with `descriptor`.
package struct File: ~Copyable, Sendable {
  package let descriptor: Int32
  package let path: String

  package struct Options: OptionSet, Sendable {
    package let rawValue: Int32
    package init(rawValue: Int32) { self.rawValue = rawValue }
    package static let read = Options([])
    package static let write = Options(rawValue: 1)
    /// Creates the file if it does not exist, by default with mode 0600.
    package static let create = Options(rawValue: 2)
    /// With `create`, fails if the file exists. Without it, claims a block device, and fails with EBUSY if that is
    /// mounted or claimed.
    package static let exclusive = Options(rawValue: 4)
    /// O_DIRECT: bypasses the page cache. Buffers, lengths and offsets must be aligned.
    package static let direct = Options(rawValue: 8)
    /// O_DSYNC: a write completes when it is durable.
    package static let durable = Options(rawValue: 16)
    package static let truncate = Options(rawValue: 32)
    package static let append = Options(rawValue: 64)
    package static let directory = Options(rawValue: 128)

    var flags: Int32 {
      var flags = O_CLOEXEC | (contains(.write) || contains(.append) ? O_RDWR : O_RDONLY)
      if contains(.create) { flags |= O_CREAT }
      if contains(.exclusive) { flags |= O_EXCL }
      if contains(.direct) { flags |= 0o40000 }  // O_DIRECT
      if contains(.durable) { flags |= O_DSYNC }
      if contains(.truncate) { flags |= O_TRUNC }
      if contains(.append) { flags |= O_APPEND }
      if contains(.directory) { flags |= O_DIRECTORY }
      return flags
    }
  }

  package init(_ path: String, _ options: Options, mode: UInt32 = 0o600) throws(SystemError) {
    let opened = fs_open(path, options.flags, mode)
    guard opened >= 0 else { throw SystemError("open", path) }
    self.path = path
    descriptor = opened
  }

  deinit { File.unlockAndClose(descriptor) }

  /// Releases the descriptor's open file description lock and its `flock`, if it has any, and closes it.
  ///
  /// Closing alone releases a lock only with the last copy of the descriptor. A child that another thread is starting has copies
  /// of all descriptors until it executes its program, so the file would stay locked for that long.
  package static func unlockAndClose(_ descriptor: Int32) {
    let setOpenFileDescriptionLock: Int32 = 37  // F_OFD_SETLK
    var wholeFile = flock(l_type: Int16(F_UNLCK), l_whence: Int16(SEEK_SET), l_start: 0, l_len: 0, l_pid: 0)
    _ = fcntl(descriptor, setOpenFileDescriptionLock, &wholeFile)
    _ = flock(descriptor, LOCK_UN)
    Glibc.close(descriptor)
  }

  /// Returns the file's size in bytes.
  package func size() throws(SystemError) -> UInt64 {
    var status = stat()
    guard fstat(descriptor, &status) == 0 else { throw SystemError("fstat", path) }
    return UInt64(status.st_size)
  }

  /// Allocates disk space for the first `size` bytes, extending the file with zeros if necessary.
  package func preallocate(_ size: UInt64) throws(SystemError) {
    let code = posix_fallocate(descriptor, 0, off_t(size))
    guard code == 0 else { throw SystemError("fallocate", path, code: code) }
  }

  /// Allocates disk space for the first `count` bytes without changing the file's size.
  package func reserve(_ count: Int) throws(SystemError) {
    guard fs_reserve(descriptor, UInt64(count)) == 0 else { throw SystemError("fallocate", path) }
  }

  package func resize(_ size: UInt64) throws(SystemError) {
    guard ftruncate(descriptor, off_t(size)) == 0 else { throw SystemError("ftruncate", path) }
  }

  /// Fills the buffer from `offset` and returns the number of bytes read, which is short only at the end of the file.
  package func read(into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64) throws(SystemError) -> Int {
    var done = 0
    while done < buffer.count {
      guard let base = buffer.baseAddress else { break }
      let got = pread(descriptor, base + done, buffer.count - done, off_t(offset) + off_t(done))
      if got < 0, errno == EINTR { continue }
      guard got >= 0 else { throw SystemError("read", path) }
      if got == 0 { break }
      done += got
    }
    return done
  }

  package func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64) throws(SystemError) {
    var done = 0
    while done < bytes.count, let base = bytes.baseAddress {
      let put = pwrite(descriptor, base + done, bytes.count - done, off_t(offset) + off_t(done))
      if put < 0, errno == EINTR { continue }
      guard put > 0 else { throw SystemError("write", path, code: put == 0 ? ENOSPC : errno) }
      done += put
    }
  }

  /// Calls fdatasync.
  package func synchronize() throws(SystemError) {
    guard fdatasync(descriptor) == 0 else { throw SystemError("fdatasync", path) }
  }

  /// Locks the whole file until it is closed or the process exits. Throws an error with `isInUse` if it is already
  /// locked. This is an open file description lock, so it also excludes a second `File` in the same process.
  package func lock() throws(SystemError) {
    guard fs_lock_whole(descriptor) == 0 else { throw SystemError("lock", path) }
  }
}
