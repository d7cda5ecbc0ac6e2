import FSSQLStorage
import FSSQLTypes
import FSVectors

/// The rows of a join's right input, hashed by the join keys. Without keys, all rows have the same empty key.
///
///     keys ─► number ─► first[number] ─► next[row] ─► next[row] ─► -1
///
/// The rows with one key form a list in the order of the input, so a join returns its pairs in a predictable order.
final class JoinTable {
  /// Corresponds to `input`.
  let rows: VectorSet
  private(set) var count = 0
  /// The join keys of the right input's current batch.
  let inputKeys: ExpressionList
  /// The vectors in which the right input's batches arrive.
  let input: VectorSet
  private let keys: KeySet
  private let first = Selection()
  /// For each row, the next one with its key. Until `finish`, the number of its key.
  private let next = Selection()
  private var hasNullRow = false
  private var memory: MemoryReservation?
  private let context: ExecutionContext

  init(for input: VectorSet, keys inputKeys: ExpressionList, _ context: ExecutionContext) {
    self.input = input
    self.inputKeys = inputKeys
    self.context = context
    rows = input.withNewVectors()
    keys = KeySet(context)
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
    let numbers = keys.numbers.rows
    let added = next.resize(to: count + more) + count
    for row in 0..<more { added[row] = numbers[row] }
    rows.takeAll(from: input)
    count += more
  }

  /// Links the rows, after the last has been added.
  func finish() {
    inputKeys.reset()
    let heads = first.resize(to: keys.count)
    let links = next.resize(to: count)
    heads.update(repeating: -1, count: keys.count)
    for row in (0..<count).reversed() {
      let number = links[row]
      links[row] = heads[number]
      heads[number] = row
    }
  }

  /// Replaces the contents with the next rows of the open right input, until they exceed `bytesMax`. Returns whether the input has
  /// ended.
  @discardableResult func fill(from right: Operator, bytesMax: Int = .max) throws -> Bool {
    reset()
    var hasEnded = false
    while !hasEnded, reservedBytes <= bytesMax {
      if let count = try right.next() {
        try add(count: count, bytes: byteCount(adding: count))
      } else {
        hasEnded = true
      }
    }
    finish()
    return hasEnded
  }

  /// Sets `candidates` to the first row with the same key for each of `count` keys, or to -1. A key with a null matches no row.
  func findCandidates(for probeKeys: [Vector], count: Int, in candidates: Selection) {
    keys.find(probeKeys, count: count)
    let numbers = keys.numbers.rows
    let heads = first.rows
    let found = candidates.resize(to: count)
    for row in 0..<count { found[row] = numbers[row] < 0 ? -1 : heads[numbers[row]] }
    for vector in probeKeys {
      if let column = vector.typed, column.marks == nil { continue }
      let values = vector.values(at: Rows(count: count))
      for row in 0..<count where values.isNull(at: row) { found[row] = -1 }
    }
  }

  /// Returns the position of a row of nulls in `rows`, which has no key and is not counted. The table must be finished.
  func addNullRow() -> Int {
    if !hasNullRow { rows.appendNulls(count: 1) }
    hasNullRow = true
    return count
  }

  /// Returns the next row with the same key, or -1.
  func row(after row: Int) -> Int { next[row] }

  /// `row(after:)` for all rows. Valid until the table changes.
  var successors: Rows { next.rows }

  func reset() {
    rows.vectors.reset()
    count = 0
    hasNullRow = false
    inputKeys.reset()
    keys.reset()
    first.reset()
    next.reset()
    memory = nil
  }
}
