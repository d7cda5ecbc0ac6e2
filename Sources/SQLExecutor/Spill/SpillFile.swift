import FSCOpenSSL
import FSPrimitives
import FSSQLTypes
import Glibc

/// A temporary file of batches, which is written once and then read once.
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
    let descriptor = open(environment.spillDirectory ?? "", Self.unnamed | O_RDWR | O_CLOEXEC, 0o600)
    guard descriptor >= 0 else { throw Self.failure("create") }
    guard let cipher = EVP_CIPHER_CTX_new() else { preconditionFailure("a cipher can be allocated") }
    (self.environment, space, self.descriptor, self.cipher) = (environment, environment.spillSpace, descriptor, cipher)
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
  func append(_ batch: Batch) throws {
    var row = 0
    while row < batch.count {
      var block = try codec.encode(batch, from: &row, bytesMin: Self.blockBytes)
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
    (size, uncheckedBytes) = (size + bytes, uncheckedBytes + bytes)
    guard uncheckedBytes >= Self.checkIntervalBytes else { return }
    var status = statvfs()
    guard fstatvfs(descriptor, &status) == 0, status.f_bavail * status.f_frsize >= Self.freeBytesMin else {
      throw SQLError(.diskFull, "the disk has too little free space for temporary files")
    }
    uncheckedBytes = 0
  }

  /// Returns the rows in the order in which they were appended.
  func reader() throws -> Operator {
    restartCipher()
    return Operator(environment) { [self] _ in
      guard offset < size else { return nil }
      let length = try read(4).withUnsafeBytes { Int($0.loadUnaligned(as: UInt32.self)) }
      guard length <= size - offset else { throw BatchCodec.damaged }
      return try codec.decode(read(length))
    }
  }

  private func read(_ count: Int) throws -> [UInt8] {
    var bytes = [UInt8](repeating: 0, count: count)
    guard pread(descriptor, &bytes, count, offset) == count else { throw Self.failure("read from") }
    offset += count
    transform(&bytes)
    return bytes
  }
}

/// Rows that are divided among several files by the hash of their keys.
final class Partitions {
  private let environment: any ExecutionEnvironment
  private let level: Int
  private var files = [SpillFile?](repeating: nil, count: 16)

  /// A partition can be divided again, with other bits of the hash.
  static let levelsMax = 4

  init(level: Int, _ environment: any ExecutionEnvironment) { (self.level, self.environment) = (level, environment) }

  func add(_ batch: Batch, keys: [[Datum]]) throws {
    var rows = files.map { _ in [Int]() }
    for (row, hash) in KeyTable.hashes(of: keys, count: batch.count).enumerated() {
      rows[Int(hash >> (16 + 4 * level)) & 15].append(row)
    }
    for number in files.indices where !rows[number].isEmpty {
      if files[number] == nil { files[number] = try SpillFile(environment) }
      try files[number]?.append(batch.selecting(rows[number]))
    }
  }

  /// Returns one operator for each partition, also for the empty ones.
  func readers() throws -> [Operator] { try files.map { try $0?.reader() ?? Operator(environment) { _ in nil } } }
}

/// Rows that are read after all of them have been added. They are kept in memory at first, and then on disk.
final class RowBuffer {
  private let environment: any ExecutionEnvironment
  private let memory: MemoryReservation
  private var rows = Batch(nulls: 0, in: [])
  private var file: SpillFile?

  init(_ environment: any ExecutionEnvironment) {
    (self.environment, memory) = (environment, MemoryReservation(environment.memory))
  }

  func append(_ batch: Batch) throws {
    if file == nil, memory.bytes > environment.spillBytes { file = try SpillFile(environment) }
    if let file { return try file.append(batch) }
    try memory.add(batch.byteCount)
    rows.append(batch)
  }

  func reader() throws -> Operator {
    let first = Operator(environment, all: { [self] _ in rows })
    guard let file else { return first }
    // A cursor keeps the current block for as long as it is open.
    let block = MemoryReservation(environment.memory)
    let rest = try file.reader().map { batch in
      try block.resize(to: batch.byteCount)
      return batch
    }
    return Operator(environment, concatenating: [first, rest])
  }
}
