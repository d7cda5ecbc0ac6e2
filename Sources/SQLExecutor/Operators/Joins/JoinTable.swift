import FSSQLTypes
import FSVectors

/// The rows of a join's right input, hashed by the join keys. Without keys, all rows have the same empty key.
///
///     keys ─► number ─► first[number] ─► next[row] ─► next[row] ─► -1
///
/// The rows with one key form a list in the order of the input, so a join returns its pairs in a predictable order.
final class JoinTable {
  /// Corresponds to the right input's output.
  let rows: VectorSet
  private(set) var count = 0
  /// The join keys of the right input's current batch.
  let inputKeys: ExpressionList
  private let input: VectorSet
  private var keys: KeyTable
  private let first = Selection()
  /// For each row, the next one with its key. Until `finish`, the number of its key.
  private let next = Selection()
  private var memory: MemoryReservation?
  private let context: ExecutionContext

  init(for input: VectorSet, keys inputKeys: ExpressionList, _ context: ExecutionContext) {
    self.input = input
    self.inputKeys = inputKeys
    self.context = context
    rows = input.withNewVectors()
    keys = KeyTable(width: inputKeys.vectors.count)
  }

  /// The number of distinct keys.
  var keyCount: Int { keys.count }
  var reservedBytes: Int { memory?.bytes ?? 0 }

  /// Returns the memory that the right input's current batch would take here, apart from its keys.
  func byteCount(adding more: Int) -> Int { input.byteCount(rows: more) + 16 * more }

  /// Takes the right input's current batch, and charges `bytes` for it. Throws 53200.
  func add(count more: Int, bytes: Int) throws {
    let memory = context.reservation(&memory)
    try memory.add(bytes)
    try inputKeys.evaluate(count: more)
    try keys.insert(inputKeys.vectors, count: more, memory)
    for row in 0..<more { next.append(keys.numbers[row]) }
    rows.takeAll(from: input)
    count += more
  }

  /// Links the rows, after the last has been added.
  func finish() {
    inputKeys.reset()
    for _ in 0..<keys.count { first.append(-1) }
    for row in (0..<count).reversed() {
      let number = next[row]
      next[row] = first[number]
      first[number] = row
    }
  }

  /// Replaces the contents with all rows of one run of the right input.
  func build(from right: Operator) throws {
    reset()
    try right.open()
    while let count = try right.next() { try add(count: count, bytes: byteCount(adding: count)) }
    finish()
  }

  /// Sets `candidates` to the first row with the same key for each of `count` keys, or to -1. A key with a null matches no row.
  func findCandidates(for probeKeys: [Vector], count: Int, in candidates: Selection) {
    keys.find(probeKeys, count: count)
    candidates.removeAll()
    for row in 0..<count { candidates.append(keys.numbers[row] < 0 ? -1 : first[keys.numbers[row]]) }
    for vector in probeKeys {
      for row in 0..<count where vector[row].isNull { candidates[row] = -1 }
    }
  }

  /// Returns the next row with the same key, or -1.
  func row(after row: Int) -> Int { next[row] }

  func reset() {
    rows.vectors.reset()
    count = 0
    inputKeys.reset()
    keys.reset()
    first.reset()
    next.reset()
    memory = nil
  }
}
