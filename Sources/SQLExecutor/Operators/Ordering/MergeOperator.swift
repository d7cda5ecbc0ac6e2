import FSVectors

/// Merges sorted runs, by taking the least of their next rows again and again. Of equal rows, those of earlier runs come first, so
/// the sort stays stable. There are few runs, so they are searched linearly.
final class MergeOperator: Operator {
  /// A run, and the rows of its current batch that have not been returned.
  private struct Head {
    let run: Operator
    var rows: Range<Int>
  }

  private let runs: [Operator]
  private let comparator: RowComparator
  /// The runs that have more rows.
  private var heads: [Head] = []

  /// The outputs of the runs correspond to `output`.
  init(_ runs: [Operator], _ comparator: RowComparator, filling output: VectorSet, _ context: ExecutionContext) {
    self.runs = runs
    self.comparator = comparator
    super.init(filling: output, context)
  }

  override func start() throws {
    for run in runs {
      try run.open()
      if let count = try run.next() { heads.append(Head(run: run, rows: 0..<count)) }
    }
  }

  override func produce(wanted: Int) throws -> Int? {
    var count = 0
    while count < wanted, !heads.isEmpty {
      var least = 0
      for other in 1..<heads.count where precedes(heads[other], heads[least]) { least = other }
      output.take(Rows(only: heads[least].rows.removeFirst()), from: heads[least].run.output)
      count += 1
      guard heads[least].rows.isEmpty else { continue }
      if let more = try heads[least].run.next() { heads[least].rows = 0..<more } else { heads.remove(at: least) }
    }
    return count > 0 ? count : nil
  }

  private func precedes(_ a: Head, _ b: Head) -> Bool {
    comparator.compare(a.run.output, a.rows.lowerBound, b.run.output, b.rows.lowerBound) < 0
  }

  override func release() {
    for run in runs { run.close() }
    heads = []
  }
}
