import FSCOpenSSL
import FSSQLCatalog
import FSSQLTypes
import Glibc
import Synchronization

/// A file of bytes that grows at its end, can be read anywhere, and is deleted when this object is released.
///
/// The file has no name, so a crash leaves nothing behind. It is encrypted with AES-CTR under a key that exists only in memory. The
/// counter is the position in the file, and no position is written twice.
///
/// Every operation can block, so each one first leaves the lane. Releasing the object cannot do that. The session's account lists
/// the open files instead, and a session that has one handles all its messages on a worker thread (`Session.leaveLaneIfLarge`).
package final class TemporaryFile {
  package enum Purpose {
    /// The intermediate data of a statement, a cursor or a transaction.
    case spill
    /// The rows of temporary tables. As in PostgreSQL, they do not count against `temp_file_limit`.
    case table
  }

  private let environment: any StorageEnvironment
  private let purpose: Purpose
  private let account: MemoryAccount
  /// The database's counters. As in PostgreSQL, they omit temporary tables.
  private let usage: UsageCounters?
  private let space: TemporaryFileSpace
  private var descriptor: Int32 { space.descriptor }
  private let cipher: OpaquePointer
  /// In bytes.
  package var size: Int { space.size }
  private var uncheckedBytes = checkIntervalBytes

  private static let checkIntervalBytes = 4 << 20
  /// The node's own files need this much space more urgently.
  private static let freeBytesMin: UInt64 = 1 << 30
  /// O_TMPFILE, which Swift cannot import.
  private static let unnamed: Int32 = 0o20000000 | O_DIRECTORY
  private static let cipherBlockBytes = 16
  /// OpenSSL takes lengths of 32 bits.
  private static let transformBytesMax = 1 << 30

  /// Throws 53100, 53000 or 58030.
  package init(_ environment: any StorageEnvironment, for purpose: Purpose = .spill) throws {
    environment.leaveLane()
    let descriptor = open(environment.spillDirectory ?? "", Self.unnamed | O_RDWR | O_CLOEXEC, 0o600)
    guard descriptor >= 0 else { throw Self.failure("create") }
    guard let cipher = EVP_CIPHER_CTX_new() else { preconditionFailure("a cipher can be allocated") }
    let key = (0..<4).map { _ in UInt64.random(in: .min ... .max) }.withUnsafeBytes { Array($0) }
    precondition(EVP_EncryptInit_ex(cipher, EVP_aes_256_ctr(), nil, key, nil) == 1, "AES is available")
    self.environment = environment
    self.purpose = purpose
    self.cipher = cipher
    account = environment.memory
    usage = purpose == .spill ? environment.usage(of: 0) : nil
    usage?.temporaryFiles.wrappingAdd(1, ordering: .relaxed)
    space = TemporaryFileSpace(
      descriptor: descriptor, claim: PoolClaim(on: environment.spillSpace, for: environment.memory.owner()))
    account.temporaryFiles[descriptor] = space
  }

  deinit {
    account.temporaryFiles[descriptor] = nil
    if purpose == .spill { account.spilledBytes -= size }
    space.free()
    EVP_CIPHER_CTX_free(cipher)
  }

  /// Appends a block, which it encrypts in place. Throws 53100 if there is no space, and 53400. Nothing can be appended after an error.
  package func append(_ block: UnsafeMutableRawBufferPointer) throws {
    guard let start = block.baseAddress else { return }
    environment.leaveLane()
    let offset = size
    try reserve(block.count)
    environment.traffic.temporaryBytesWritten += block.count
    usage?.temporaryBytes.wrappingAdd(block.count, ordering: .relaxed)
    transform(start, count: block.count, at: offset)
    var written = 0
    // A full disk first causes a short write, and then an error.
    while written < block.count {
      let count = pwrite(descriptor, start + written, block.count - written, offset + written)
      guard count > 0 else { throw Self.failure("write to") }
      written += count
    }
  }

  /// Fills `target` with bytes that have been appended. Throws 58030.
  package func read(at offset: Int, into target: UnsafeMutableRawBufferPointer) throws {
    precondition(offset >= 0 && offset + target.count <= size, "the bytes have been written")
    guard let start = target.baseAddress else { return }
    environment.leaveLane()
    environment.traffic.temporaryBytesRead += target.count
    var filled = 0
    while filled < target.count {
      let count = pread(descriptor, start + filled, target.count - filled, offset + filled)
      guard count > 0 else { throw Self.failure("read from") }
      filled += count
    }
    transform(start, count: target.count, at: offset)
  }

  private func reserve(_ bytes: Int) throws {
    if purpose == .spill, let limit = environment.temporaryFileLimit, account.spilledBytes + bytes > limit {
      throw SQLError(
        .configurationLimitExceeded, "temporary file size exceeds temp_file_limit (\(limit >> 10)kB)",
        hint: "Process fewer rows at a time, add an index, close unused cursors, or ask a superuser to raise the limit."
      )
    }
    try space.grow(by: bytes)
    if purpose == .spill { account.spilledBytes += bytes }
    uncheckedBytes += bytes
    guard uncheckedBytes >= Self.checkIntervalBytes else { return }
    var status = statvfs()
    guard fstatvfs(descriptor, &status) == 0, status.f_bavail * status.f_frsize >= Self.freeBytesMin else {
      throw SQLError(.diskFull, "the disk has too little free space for temporary files")
    }
    try space.checkShareOfDisk(freeBytes: Int(status.f_bavail * status.f_frsize) - Int(Self.freeBytesMin))
    uncheckedBytes = 0
  }

  /// Encrypts or decrypts the bytes that belong at `offset`. In counter mode, both are the same.
  private func transform(_ start: UnsafeMutableRawPointer, count: Int, at offset: Int) {
    let (number, skipped) = offset.quotientAndRemainder(dividingBy: Self.cipherBlockBytes)
    var counter = withUnsafeBytes(of: UInt128(number).bigEndian) { Array($0) }
    precondition(EVP_EncryptInit_ex(cipher, nil, nil, nil, counter) == 1, "the cipher has a key")
    // This discards the part of the key stream that belongs to earlier bytes.
    counter.withUnsafeMutableBufferPointer { update($0.baseAddress, count: skipped) }
    for done in stride(from: 0, to: count, by: Self.transformBytesMax) {
      update((start + done).assumingMemoryBound(to: UInt8.self), count: min(count - done, Self.transformBytesMax))
    }
  }

  private func update(_ bytes: UnsafeMutablePointer<UInt8>?, count: Int) {
    var produced: Int32 = 0
    precondition(EVP_EncryptUpdate(cipher, bytes, &produced, bytes, Int32(count)) == 1, "the cipher has a key")
  }

  /// Not inlined, because the address of `errno` changes when the session moves to another thread.
  @inline(never) private static func failure(_ action: String) -> SQLError {
    let code = errno
    let state: SQLState =
      switch code {
      case ENOSPC, EDQUOT: .diskFull
      case EMFILE, ENFILE: .insufficientResources
      default: .ioError
      }
    return SQLError(state, "could not \(action) a temporary file: \(String(cString: strerror(code)))")
  }
}
