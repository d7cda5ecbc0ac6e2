import FSSQLStorage
import FSSQLTypes
import FSVectors

/// Returns rows that were all added after it was opened. They are kept in memory at first, and then on disk.
final class RowBufferOperator: Operator {
  /// The first rows, which correspond to the output's.
  private let rows: VectorSet
  /// Those of `rows` that have not been returned.
  private var remaining = 0..<0
  private var file: SpillFile?
  /// Pays for `rows`, and later for the current block of the file, which a cursor keeps for as long as it is open.
  private var memory: MemoryReservation?

  init(columns: [ColumnID], _ context: ExecutionContext) {
    rows = VectorSet(columns)
    super.init(filling: rows.withNewVectors(), context)
  }

  /// Copies the `count` rows of a set with the same columns. Throws 53200, or the errors of a temporary file.
  func append(count: Int, from source: VectorSet) throws {
    if file == nil, let memory, memory.bytes > context.environment.spillBytes {
      file = try SpillFile(context.environment)
    }
    if let file { return try file.append(Rows(count: count), of: source.columnVectors) }
    try context.reservation(&memory).add(source.byteCount(rows: count))
    rows.appendColumns(of: source, count: count)
    remaining = 0..<remaining.upperBound + count
  }

  override func produce(wanted: Int) throws -> Int? {
    if case let part = remaining.prefix(wanted), !part.isEmpty {
      output.take(Rows(part), from: rows)
      remaining = part.upperBound..<remaining.upperBound
      return part.count
    }
    guard let count = try file?.readBlock(appendingTo: output.vectors) else { return nil }
    rows.vectors.reset()
    try memory?.resize(to: output.byteCount(rows: count))
    return count
  }

  override func release() {
    rows.vectors.reset()
    remaining = 0..<0
    file = nil
    memory = nil
  }
}
