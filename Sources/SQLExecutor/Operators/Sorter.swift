import FSSQLPlanner
import FSSQLTypes

/// Sorts stably. If only the first rows are needed, the others are dropped as the input is read. An input that is too large is
/// written to disk in sorted runs, which are then merged.
final class Sorter {
  /// A run that is being merged, and its next row.
  private struct Head {
    let source: Operator
    var batch: Batch
    var keys: [[Datum]]
    var row = 0
  }

  private let input: Operator
  private let columns: [ColumnID]
  private let orders: [SortOrder]
  private let count: Int
  private let evaluator: Evaluator
  private let memory: MemoryReservation
  private var output: Operator?

  /// When there are this many runs of one size, they are merged into one.
  private static let runsPerMerge = 16

  init(_ input: Operator, by keys: [SortColumn], keeping count: Int, _ evaluator: Evaluator) {
    (self.input, columns, self.count, self.evaluator) = (input, keys.map(\.column), count, evaluator)
    orders = keys.map { SortOrder(isDescending: $0.isDescending, nullsFirst: $0.nullsFirst) }
    memory = MemoryReservation(evaluator.context.environment.memory)
  }

  private var environment: any ExecutionEnvironment { evaluator.context.environment }

  func produce(wanted: Int) throws -> Batch? {
    if let output { return try output.next(wanted) }
    var (rows, runs) = (Batch(nulls: 0, in: []), [(file: SpillFile, level: Int)]())
    while let batch = try input.next() {
      // Sorting copies the vectors.
      try memory.add(batch.byteCount + 16 * batch.count * batch.columns.count)
      rows.append(batch)
      if rows.count / 2 > max(count, Batch.sizeMax) {
        rows = try sorted(rows)
        memory.releaseAll()
        try memory.add(rows.byteCount)
      }
      guard memory.bytes > environment.spillBytes else { continue }
      try addRun(exchange(&rows, with: Batch(nulls: 0, in: [])), to: &runs)
      memory.releaseAll()
    }
    let last = Operator(environment, all: { [sorted = try sorted(rows)] _ in sorted })
    output = runs.isEmpty ? last : try merge(runs.map { try $0.file.reader() } + [last])
    return try output?.next(wanted)
  }

  private func addRun(_ rows: Batch, to runs: inout [(file: SpillFile, level: Int)]) throws {
    func write(_ source: Operator) throws -> SpillFile {
      let file = try SpillFile(environment)
      while let batch = try source.next() { try file.append(batch) }
      return file
    }
    runs.append((try write(Operator(environment, all: { [self] _ in try sorted(rows) })), 0))
    while case let last = runs.suffix(Self.runsPerMerge), last.count == Self.runsPerMerge, let level = last.last?.level,
      last.first?.level == level
    {
      runs.replaceSubrange(last.indices, with: [(try write(merge(last.map { try $0.file.reader() })), level + 1)])
    }
  }

  private static func compare(_ a: [[Datum]], _ first: Int, _ b: [[Datum]], _ second: Int, _ orders: [SortOrder]) -> Int
  {
    for key in orders.indices {
      let order = orders[key].compare(a[key][first], b[key][second])
      if order != 0 { return order }
    }
    return 0
  }

  private func sorted(_ rows: Batch) throws -> Batch {
    guard rows.count > 1 else { return rows }
    let (keys, environment, orders) = (evaluator.vectors(columns: columns, rows), environment, orders)
    let positions = try (0..<rows.count).sorted { a, b in
      try environment.checkInterruptOccasionally()
      return Self.compare(keys, a, keys, b, orders) < 0
    }
    return rows.selecting(positions.prefix(count))
  }

  /// Of equal rows, those of earlier runs come first.
  private func merge(_ runs: [Operator]) throws -> Operator {
    let (evaluator, columns, orders) = (evaluator, columns, orders)
    func head(of source: Operator) throws -> Head? {
      try source.next().map { Head(source: source, batch: $0, keys: evaluator.vectors(columns: columns, $0)) }
    }
    var heads = try runs.compactMap(head)
    return Operator(environment) { wanted in
      guard let ids = heads.first?.batch.columns else { return nil }
      var rows: [[Datum]] = []
      while rows.count < wanted,
        let best = heads.indices.min(by: {
          Self.compare(heads[$0].keys, heads[$0].row, heads[$1].keys, heads[$1].row, orders) < 0
        })
      {
        rows.append(evaluator.vectors(columns: ids, heads[best].batch).row(heads[best].row))
        heads[best].row += 1
        guard heads[best].row == heads[best].batch.count else { continue }
        if let next = try head(of: heads[best].source) { heads[best] = next } else { heads.remove(at: best) }
      }
      return Batch(columns: ids, rows: rows)
    }
  }
}
