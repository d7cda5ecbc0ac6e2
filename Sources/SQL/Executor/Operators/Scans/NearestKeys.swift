import FSEncoding
import FSSQLFunctions
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSSchema

/// Supplies the keys of all rows by descending similarity of a column to a text, with nulls last.
///
/// A trigram index tells how many of the text's `n` trigrams each row has. The similarity of a row with `k` of them is at most
/// `k / n`. Rows are measured in descending order of `k`, and a row is returned once no unmeasured row can be more similar (Seidl and
/// Kriegel, "Optimal Multi-Step k-Nearest Neighbor Search", SIGMOD 1998). The rows without any of the trigrams come from a scan of
/// the table.
final class NearestKeys: KeySource {
  private enum State {
    case starting
    /// `levels[k - 1]` has the unmeasured rows with `k` trigrams.
    case measuring(Trigrams, trigramCount: Int)
    /// The table is scanned for the other values, and then again for the nulls.
    case scanning(findsNulls: Bool)
  }

  /// Tells the inner scan which rows to read. Nil stands for all.
  private final class Selection: KeySource {
    var points: [[UInt8]]?

    func supply(_ keys: ScanKeys, in layout: TableLayout, _ environment: any ExecutionEnvironment) -> Bool {
      if let points = points.take() { keys.points = points } else { keys.ranges = [layout.wholeRange] }
      return false
    }

    func reset() { points = nil }
  }

  private let operand: ScalarExpression
  private let measure: Trigrams.Measure
  private let terms: InvertedTerms
  private var index: ResolvedLayout
  private let selection = Selection()
  /// Reads the column and the keys.
  private let rows: TableScanOperator
  private let texts: Vector
  private let storedKeys: Vector

  private var state = State.starting
  private var levels: [[RowKey]] = []
  /// The rows that have been measured but not returned. The most similar one is last.
  private var waiting: [(similarity: Float, key: [UInt8])] = []
  /// Never iterated.
  private var measured: Set<[UInt8]> = []
  private var memory: MemoryReservation?

  init(_ scan: Scan, _ nearest: Access.Nearest, _ compiler: ExpressionCompiler) throws {
    guard let used = scan.access.index else { preconditionFailure("an index provides the order") }
    let position = scan.table.position(ofColumn: used.columns[nearest.column].id)
    operand = try ScalarExpression(nearest.operand, compiler)
    measure = nearest.measure
    terms = try InvertedTerms(used, column: nearest.column, type: .text)
    index = ResolvedLayout(scan.table, index: used)
    var inner = scan
    inner.positions = [position]
    inner.returnsStoredRow = true
    rows = try TableScanOperator(inner, keysFrom: selection, compiler)
    texts = rows.output.vector(of: scan.columns[position])
    storedKeys = rows.output.vector(of: scan.keyColumn)
  }

  func supply(_ keys: ScanKeys, in layout: TableLayout, _ environment: any ExecutionEnvironment) throws -> Bool {
    switch state {
    case .starting: try countTrigrams(environment)
    case .measuring(let wanted, let trigramCount):
      guard let level = levels.popLast() else {
        try startScan(findingNulls: false)
        break
      }
      if !level.isEmpty { try measure(level, against: wanted, layout, environment) }
      let bound = Float(levels.count) / Float(trigramCount)
      while let best = waiting.last, best.similarity >= bound { keys.points.append(waiting.removeLast().key) }
    case .scanning(let findsNulls):
      guard let count = try rows.next() else {
        if !findsNulls { try startScan(findingNulls: true) }
        return !findsNulls
      }
      for row in 0..<count where texts[row].isNull == findsNulls {
        if case let key = storedKeys[row].bytes, !measured.contains(key) { keys.points.append(key) }
      }
    }
    return true
  }

  private func countTrigrams(_ environment: any ExecutionEnvironment) throws {
    let text = try operand.value()
    guard !text.isNull else { return try startScan(findingNulls: false) }
    environment.charge(work: 4 * text.byteCount)
    let search = PostingSearch(in: try index.resolve(environment), rows.context.reservation(&memory), environment)
    let lists = try terms.codes(of: text, environment).map { try search.keys(matching: .code($0)) }
    let found = try KeyCounts(merging: lists[...], environment)
    var grouped = [[RowKey]](repeating: [], count: lists.count)
    for (key, count) in zip(found.keys, found.counts) { grouped[count - 1].append(key) }
    levels = grouped
    state = .measuring(try Trigrams(text.bytes, environment), trigramCount: lists.count)
  }

  private func measure(
    _ level: [RowKey], against wanted: Trigrams, _ layout: TableLayout, _ environment: any ExecutionEnvironment
  ) throws {
    try memory?.add(level.reduce(0) { $0 + 2 * $1.byteCount })
    try rows.open()
    selection.points = try level.map { try layout.stateKey(of: $0) }
    while let count = try rows.next() {
      for row in 0..<count where !texts[row].isNull {
        let text = texts[row].bytes
        let key = storedKeys[row].bytes
        if measure == .whole { environment.charge(work: 2 * text.count) } else { environment.leaveLane() }
        waiting.append((try wanted.similarity(to: Trigrams(text, environment), measure, environment), key))
        measured.insert(key)
      }
    }
    waiting.sort { $0.similarity < $1.similarity }
  }

  private func startScan(findingNulls: Bool) throws {
    precondition(waiting.isEmpty, "the bound after the last level is 0")
    state = .scanning(findsNulls: findingNulls)
    try rows.open()
  }

  func reset() {
    rows.close()
    state = .starting
    levels = []
    waiting = []
    measured = []
    memory = nil
  }
}
