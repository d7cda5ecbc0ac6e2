import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSVectors

/// Groups rows in a hash table and computes their aggregates. Groups are returned in the order of their first rows. Without keys
/// there is exactly one group, even for no rows.
///
/// A pass reads its whole input, and then returns all its groups. Once the table has outgrown `spillBytes`, it admits no further
/// group: the rows of other groups are written to partitions on disk, by the hash of their keys. Each partition is then the input
/// of a later pass, which may partition it again.
final class AggregateOperator: Operator {
  private let input: Operator
  /// Set if that is the input.
  private let segments: SegmentReader?
  private let keys: ExpressionList
  private let aggregates: [GroupedAggregate]
  /// Nil without keys.
  private let groups: KeySet?
  /// The keys as each group's first row has them.
  private let groupKeys: [Vector]
  /// Without keys, the group of each row.
  private let zeros = Selection()
  /// The inputs of the passes that remain: the operator's own, or partitions that are read into its vectors. The last one comes first.
  private var passes: [Partition] = []
  /// Pays for the groups of the current pass, until they have been returned.
  private var memory: MemoryReservation?

  /// `output` has a vector for each key, and then one for each call. The compiler is that for the input.
  init(
    _ input: Operator, keys: [ColumnID], _ calls: [AggregateCall], filling output: VectorSet,
    _ compiler: ExpressionCompiler
  ) throws {
    self.input = input
    segments = input as? SegmentReader
    self.keys = ExpressionList(columns: keys, compiler)
    let share = calls.count { $0.arrangesRows }
    aggregates = try calls.map { try GroupedAggregate($0, share: share, compiler) }
    groups = keys.isEmpty ? nil : KeySet(compiler.context)
    groupKeys = [Vector](width: keys.count)
    super.init(filling: output, compiler.context)
  }

  override func start() throws {
    passes.append(Partition(scan: input, level: 0))
    try input.open()
  }

  override func produce(wanted: Int) throws -> Int? {
    guard let pass = passes.popLast() else { return nil }
    defer { pass.scan.close() }
    if pass.level > 0 { try pass.scan.open() }
    let memory = context.reservation(&memory)
    memory.releaseAll()
    for aggregate in aggregates { aggregate.begin() }
    if let groups { try consume(pass, into: groups, memory) } else { try consumeAsOneGroup(memory) }
    let count = groups?.count ?? 1
    for (position, aggregate) in aggregates.enumerated() {
      try aggregate.finish(groups: count, into: output.vectors[groupKeys.count + position], memory)
    }
    for (target, source) in zip(output.vectors, groupKeys) { target.takeAll(from: source) }
    resetGroups()
    return count
  }

  override func addReads(to reads: ExtraReads, wanted: Int) throws {
    try input.offerReads(to: reads, wanted: Batch.sizeMax)
  }

  private func consumeAsOneGroup(_ memory: MemoryReservation) throws {
    for aggregate in aggregates { aggregate.extend(toGroups: 1) }
    while let count = try input.next() {
      if count != zeros.count { zeros.resize(to: count).update(repeating: 0, count: count) }
      for aggregate in aggregates { try aggregate.add(groups: zeros, memory) }
    }
  }

  private func consume(_ pass: Partition, into groups: KeySet, _ memory: MemoryReservation) throws {
    var partitions: Partitions?
    while let count = try pass.scan.next() {
      try keys.evaluate(count: count)
      if segments?.isSingleRun == false {
        // Spilling would mix up the runs of a segment, which is only one batch.
        try addGroups(to: groups, count: count, memory)
      } else if partitions == nil {
        // Each key is kept twice: as a value and in normal form.
        let freeBytes = (Partitions.bytesMax(at: pass.level, context) - memory.bytes) / 2
        let admitted = KeySet.rowsThatFit(in: freeBytes, keys: keys.vectors, count: count)
        try addGroups(to: groups, count: admitted, memory)
        if admitted < count { partitions = Partitions(level: pass.level, context) }
      }
      if let partitions { try spillRows(outside: groups, count: count, to: partitions) }
      var sortedBytes = 0
      for aggregate in aggregates {
        try aggregate.add(groups: groups.numbers, memory)
        sortedBytes += aggregate.sortedBytes
      }
      if partitions == nil, memory.bytes + sortedBytes > Partitions.bytesMax(at: pass.level, context) {
        partitions = Partitions(level: pass.level, context)
      }
    }
    if let partitions { passes += try partitions.finish(filling: input.output).reversed() }
  }

  /// Finds or creates the group of each of the first `count` rows of the input's batch.
  private func addGroups(to groups: KeySet, count: Int, _ memory: MemoryReservation) throws {
    try groups.insert(keys.vectors, count: count, memory)
    let newRows = groups.newRows.rows
    guard newRows.count > 0 else { return }
    let stateBytes = aggregates.reduce(0) { $0 + $1.bytesPerGroup }
    try memory.add(keys.vectors.reduce(stateBytes * newRows.count) { $0 + $1.byteCount(at: newRows) })
    groupKeys.append(newRows, of: keys.vectors)
    for aggregate in aggregates { aggregate.extend(toGroups: groups.count) }
  }

  /// Finds the group of each row of the input's batch, and moves the rows that have none to the partitions.
  private func spillRows(outside groups: KeySet, count: Int, to partitions: Partitions) throws {
    groups.find(keys.vectors, count: count)
    try partitions.addUnknown(of: input.output.vectors, to: groups)
    let numbers = groups.numbers
    let kept = Selection()
    for row in 0..<count where numbers[row] >= 0 { kept.append(row) }
    input.output.keep(kept.rows)
    for index in 0..<kept.count { numbers[index] = numbers[kept[index]] }
    numbers.truncate(to: kept.count)
  }

  private func resetGroups() {
    keys.reset()
    groups?.reset()
    groupKeys.reset()
    zeros.reset()
    for aggregate in aggregates { aggregate.reset() }
  }

  override func release() {
    input.close()
    passes.recycle()
    resetGroups()
    memory = nil
  }
}
