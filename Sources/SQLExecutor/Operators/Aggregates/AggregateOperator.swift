import FSSQLPlanner
import FSSQLTypes
import FSVectors

/// Groups rows in a hash table and computes their aggregates. Groups are returned in the order of their first rows. Without keys
/// there is exactly one group, even for no rows.
///
/// A pass reads its whole input, and then returns all its groups. Once the table has outgrown `spillBytes`, it admits no further
/// group: the rows of other groups are written to partitions on disk, by the hash of their keys. Each partition is then the input
/// of a later pass, which may partition it again.
final class AggregateOperator: Operator {
  private struct Pass {
    /// The operator's input, or a partition that is read into the input's vectors.
    let input: Operator
    /// How often its rows have been partitioned.
    let level: Int
  }

  private let input: Operator
  private let keys: ExpressionList
  private let aggregates: [GroupedAggregate]
  private var groups: KeyTable
  /// The passes that remain. The last one comes first.
  private var passes: [Pass] = []
  /// Pays for the groups of the current pass, until they have been returned.
  private var memory: MemoryReservation?

  /// An estimate of one aggregate's state for one group, in bytes.
  private static let stateBytes = 160

  /// `output` has a vector for each key, and then one for each call. The compiler is that for the input.
  init(
    _ input: Operator, keys: [ColumnID], _ calls: [AggregateCall], filling output: VectorSet,
    _ compiler: ExpressionCompiler
  ) throws {
    self.input = input
    self.keys = ExpressionList(columns: keys, compiler)
    aggregates = try calls.map { try GroupedAggregate($0, compiler) }
    groups = KeyTable(width: keys.count)
    super.init(filling: output, compiler.context)
  }

  override func start() throws {
    passes.append(Pass(input: input, level: 0))
    try input.open()
  }

  override func produce(wanted: Int) throws -> Int? {
    guard let pass = passes.popLast() else { return nil }
    defer { pass.input.close() }
    if pass.level > 0 { try pass.input.open() }
    let memory = context.reservation(&memory)
    memory.releaseAll()
    try consume(pass, memory)
    let count = groups.count
    for (position, aggregate) in aggregates.enumerated() {
      try aggregate.finish(appendingTo: output.vectors[groups.vectors.count + position], memory)
    }
    for (target, source) in zip(output.vectors, groups.vectors) { target.takeAll(from: source) }
    resetGroups()
    return count
  }

  private func consume(_ pass: Pass, _ memory: MemoryReservation) throws {
    let hasKeys = !keys.vectors.isEmpty
    var partitions: Partitions?
    if !hasKeys { try addGroups(count: 1, memory) }
    while let count = try pass.input.next() {
      try keys.evaluate(count: count)
      context.environment.charge(work: count * keys.vectors.count)
      if let partitions {
        try spillOtherGroups(count: count, to: partitions)
      } else {
        try addGroups(count: count, memory)
        if hasKeys, pass.level < Partitions.levelsMax, memory.bytes > context.environment.spillBytes {
          partitions = Partitions(level: pass.level, context)
        }
      }
      for aggregate in aggregates { try aggregate.add(groups: groups.numbers, memory) }
    }
    guard let scans = partitions?.scans(filling: input.output) else { return }
    passes += scans.reversed().map { Pass(input: $0, level: pass.level + 1) }
  }

  /// Finds or creates the group of each row of the input's batch.
  private func addGroups(count: Int, _ memory: MemoryReservation) throws {
    try groups.insert(keys.vectors, count: count, memory, extraBytes: Self.stateBytes * aggregates.count)
    for aggregate in aggregates { aggregate.extend(toGroups: groups.count) }
  }

  /// Finds the group of each row of the input's batch, and moves the rows that have none to the partitions.
  private func spillOtherGroups(count: Int, to partitions: Partitions) throws {
    groups.find(keys.vectors, count: count)
    let numbers = groups.numbers
    let kept = Selection()
    let spilled = Selection()
    for row in 0..<count { (numbers[row] < 0 ? spilled : kept).append(row) }
    try partitions.add(input.output, spilled.rows, keys: keys.vectors, count: count)
    input.output.keep(kept.rows)
    for index in 0..<kept.count { numbers[index] = numbers[kept[index]] }
    numbers.truncate(to: kept.count)
  }

  private func resetGroups() {
    keys.reset()
    groups.reset()
    for aggregate in aggregates { aggregate.reset() }
  }

  override func release() {
    input.close()
    passes.recycle()
    resetGroups()
    memory = nil
  }
}
