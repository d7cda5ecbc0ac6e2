import FSCOpenSSL
import FSPrimitives
import FSSQLTypes
import Glibc

/// A temporary file of rows, which is written once and then read once.
///
/// The file has no name, so a crash leaves nothing behind. It is encrypted with AES-CTR under a key that exists only in memory.
final class SpillFile {
  private let environment: any ExecutionEnvironment
  private let space: MemoryPool
  private let descriptor: Int32
  private let cipher: OpaquePointer
  private let key = (0..<32).map { _ in UInt8.random(in: .min ... .max) }
  private var codec = BatchCodec()
  private var size = 0
  private var offset = 0
  private var uncheckedBytes = checkIntervalBytes

  /// A reader holds about this much of each file.
  private static let blockBytes = 64 << 10
  private static let checkIntervalBytes = 4 << 20
  /// The node's own files need this much space more urgently.
  private static let freeBytesMin: UInt64 = 1 << 30
  /// O_TMPFILE, which Swift cannot import.
  private static let unnamed: Int32 = 0o20000000 | O_DIRECTORY

  init(_ environment: any ExecutionEnvironment) throws {
    environment.leaveLane()
    let descriptor = open(environment.spillDirectory ?? "", Self.unnamed | O_RDWR | O_CLOEXEC, 0o600)
    guard descriptor >= 0 else { throw Self.failure("create") }
    guard let cipher = EVP_CIPHER_CTX_new() else { preconditionFailure("a cipher can be allocated") }
    self.environment = environment
    space = environment.spillSpace
    self.descriptor = descriptor
    self.cipher = cipher
    restartCipher()
  }

  deinit {
    close(descriptor)
    EVP_CIPHER_CTX_free(cipher)
    space.give(size)
  }

  private static func failure(_ action: String) -> SQLError {
    let state: SQLState =
      errno == ENOSPC ? .diskFull : errno == EMFILE || errno == ENFILE ? .insufficientResources : .ioError
    return SQLError(state, "could not \(action) a temporary file: \(String(cString: strerror(errno)))")
  }

  private func restartCipher() {
    precondition(
      EVP_EncryptInit_ex(cipher, EVP_aes_256_ctr(), nil, key, [UInt8](repeating: 0, count: 16)) == 1, "AES is available"
    )
  }

  /// In counter mode, encryption and decryption are the same.
  private func transform(_ bytes: inout [UInt8]) {
    var count = Int32(bytes.count)
    bytes.withUnsafeMutableBufferPointer {
      precondition(EVP_EncryptUpdate(cipher, $0.baseAddress, &count, $0.baseAddress, count) == 1)
    }
  }

  /// Throws 53400 or 53100 if there is no space.
  func append(_ rows: Rows, of vectors: [Vector]) throws {
    environment.leaveLane()
    var index = 0
    while index < rows.count {
      try environment.checkInterrupt()
      var block = try codec.encode(rows, of: vectors, from: &index, bytesMin: Self.blockBytes)
      try reserve(block.count)
      transform(&block)
      guard write(descriptor, block, block.count) == block.count else { throw Self.failure("write to") }
    }
  }

  private func reserve(_ bytes: Int) throws {
    guard space.take(bytes) else {
      throw SQLError(
        .configurationLimitExceeded, "temporary files exceed their limit of \(space.limit >> 20) MiB",
        hint: "Process fewer rows at a time, add an index, or increase the node's memory setting.")
    }
    size += bytes
    uncheckedBytes += bytes
    guard uncheckedBytes >= Self.checkIntervalBytes else { return }
    var status = statvfs()
    guard fstatvfs(descriptor, &status) == 0, status.f_bavail * status.f_frsize >= Self.freeBytesMin else {
      throw SQLError(.diskFull, "the disk has too little free space for temporary files")
    }
    uncheckedBytes = 0
  }

  /// Appends the rows of the next block to as many vectors as were written, and returns their number, or nil at the end. Nothing
  /// can be appended to the file any more.
  func readBlock(appendingTo vectors: [Vector]) throws -> Int? {
    guard offset < size else { return nil }
    environment.leaveLane()
    if offset == 0 { restartCipher() }
    let length = try read(4).withUnsafeBytes { Int($0.loadUnaligned(as: UInt32.self)) }
    guard length <= size - offset else { throw BatchCodec.damaged }
    return try codec.decode(read(length), appendingTo: vectors)
  }

  private func read(_ count: Int) throws -> [UInt8] {
    var bytes = [UInt8](repeating: 0, count: count)
    guard pread(descriptor, &bytes, count, offset) == count else { throw Self.failure("read from") }
    offset += count
    transform(&bytes)
    return bytes
  }
}

/// Returns the rows of a `SpillFile` in the order in which they were appended. It serves one run, after which the file is deleted.
final class SpillScanOperator: Operator {
  /// Nil for a file without rows, which is never created.
  private var file: SpillFile?

  init(_ file: SpillFile?, filling output: VectorSet, _ context: ExecutionContext) {
    self.file = file
    super.init(filling: output, context)
  }

  override func produce(wanted: Int) throws -> Int? { try file?.readBlock(appendingTo: output.vectors) }

  override func release() { file = nil }
}
