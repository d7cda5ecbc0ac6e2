import FSSQLStorage
import FSSQLTypes
import FSVectors

/// INTERSECT ALL and EXCEPT ALL. Without ALL, the left input is a `DistinctOperator`.
///
/// When the first left row arrives, the rows of the right input are counted in a hash table. Each left row then uses up one equal
/// right row, if any is left. INTERSECT returns the rows that have found one, and EXCEPT the others.
///
/// Once the table has outgrown `spillBytes`, it admits no further values. The rows of both inputs whose values it lacks are written
/// to partitions on disk, and each pair of partitions later takes the place of the inputs.
final class HashSetOperator: Operator {
  private let returnsMatches: Bool
  private let original: InputPair
  /// The vectors of the inputs' columns.
  private let leftKeys: [Vector]
  private let rightKeys: [Vector]
  /// The original inputs, or a pair of their partitions.
  private var inputs: InputPair
  /// The pairs that remain. The last one comes first.
  private var pending: [InputPair] = []
  /// The values of the right rows, and for each the number of unused rows.
  private let values: KeySet
  private let unusedCounts = Selection()
  /// Set once `values` is full.
  private var overflow: (left: Partitions, right: Partitions)?
  private let kept = Selection()
  private var memory: MemoryReservation?

  /// Both inputs have the same number of columns. `returnsMatches` is true for INTERSECT.
  init(left: Operator, right: Operator, returnsMatches: Bool) {
    self.returnsMatches = returnsMatches
    original = InputPair(left: left, right: right, level: 0)
    inputs = original
    leftKeys = left.output.columnVectors
    rightKeys = right.output.columnVectors
    values = KeySet(left.context)
    super.init(passingOn: left.output, left.context)
  }

  override func start() throws {
    try inputs.left.open()
    try inputs.right.open()
  }

  override func produce(wanted: Int) throws -> Int? {
    guard let count = try inputs.left.next(wanted) else { return try startNextPair() ? 0 : nil }
    while let rightCount = try inputs.right.next() { try countRightRows(count: rightCount) }
    values.find(leftKeys, count: count)
    try overflow?.left.addUnknown(of: output.vectors, to: values)
    let returnsUnknown = !returnsMatches && overflow == nil
    let numbers = values.numbers
    kept.removeAll()
    for row in 0..<count {
      let number = numbers[row]
      let isMatch = number >= 0 && unusedCounts[number] > 0
      if isMatch { unusedCounts[number] -= 1 }
      if number < 0 ? returnsUnknown : isMatch == returnsMatches { kept.append(row) }
    }
    output.keep(kept.rows)
    return kept.count
  }

  private func countRightRows(count: Int) throws {
    if overflow == nil {
      let memory = context.reservation(&memory)
      let bytesMax = Partitions.bytesMax(at: inputs.level, context)
      let admitted = KeySet.rowsThatFit(in: bytesMax - memory.bytes, keys: rightKeys, count: count)
      try values.insert(rightKeys, count: admitted, memory, extraBytes: MemoryLayout<Int>.stride)
      while unusedCounts.count < values.count { unusedCounts.append(0) }
      if admitted < count || memory.bytes > bytesMax {
        overflow = (Partitions(level: inputs.level, context), Partitions(level: inputs.level, context))
      }
    }
    if let overflow {
      values.find(rightKeys, count: count)
      try overflow.right.addUnknown(of: inputs.right.output.vectors, to: values)
    }
    let numbers = values.numbers
    for row in 0..<count where numbers[row] >= 0 { unusedCounts[numbers[row]] += 1 }
  }

  private func startNextPair() throws -> Bool {
    if let (lefts, rights) = overflow {
      pending += InputPair.pairing(
        try lefts.finish(filling: original.left.output), try rights.finish(filling: original.right.output))
    }
    guard let next = pending.popLast() else { return false }
    closeInputs()
    inputs = next
    try start()
    return true
  }

  private func closeInputs() {
    inputs.left.close()
    inputs.right.close()
    values.reset()
    unusedCounts.reset()
    overflow = nil
    memory = nil
  }

  override func release() {
    closeInputs()
    inputs = original
    pending.recycle()
    kept.reset()
  }
}
