import FSPrimitives
import FSSQLTypes
import FSVectors

/// A temporary file of rows, which is written once and then read once.
final class SpillFile {
  private let environment: any ExecutionEnvironment
  private let file: TemporaryFile
  private var codec = BatchCodec()
  private var offset = 0

  /// A reader holds about this much of each file.
  private static let blockBytes = 64 << 10

  init(_ environment: any ExecutionEnvironment) throws {
    self.environment = environment
    file = try TemporaryFile(environment)
  }

  /// Throws 53100 if there is no space.
  func append(_ rows: Rows, of vectors: [Vector]) throws {
    environment.leaveLane()
    var index = 0
    while index < rows.count {
      try environment.checkInterrupt()
      var block = try codec.encode(rows, of: vectors, from: &index, bytesMin: Self.blockBytes)
      try block.withUnsafeMutableBytes(file.append)
    }
  }

  /// Appends the rows of the next block to as many vectors as were written, and returns their number, or nil at the end. Nothing
  /// can be appended to the file any more.
  func readBlock(appendingTo vectors: [Vector]) throws -> Int? {
    guard offset < file.size else { return nil }
    let length = try read(4).withUnsafeBytes { Int($0.loadUnaligned(as: UInt32.self)) }
    guard length <= file.size - offset else { throw BatchCodec.damaged }
    return try codec.decode(read(length), appendingTo: vectors)
  }

  private func read(_ count: Int) throws -> [UInt8] {
    var bytes = [UInt8](repeating: 0, count: count)
    try bytes.withUnsafeMutableBytes { try file.read(at: offset, into: $0) }
    offset += count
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
