import FSAdmin
import FSPGClient

/// Compares one table in both databases, in memory that does not depend on its size, and without sorting.
///
/// The hash of a row's key assigns the row to a bucket. `summarize` adds the hashes of the source's rows to their buckets, and
/// subtracts those of the target's, so only a bucket with a difference ends other than zero. `explain` reads the rows again, and keeps
/// those of a few such buckets. Each generated column has buckets of its own, because each server computes it for itself.
///
/// A table without a primary key has all its copied columns as the key. `Hasher` is SipHash with a random key for each process.
struct TableComparison {
  struct Summary {
    var sourceRows = 0
    var targetRows = 0
    /// The buckets of the copied columns, followed by those of each generated column.
    fileprivate var sums: [[Int]]

    var isEqual: Bool { sums.allSatisfy { $0.allSatisfy { $0 == 0 } } }
  }

  struct Difference {
    /// Examples, each of which names a row and says how it differs. Empty if only generated columns differ.
    var rows: [String] = []
    /// A lower bound for the number of those rows.
    var rowCount = 0
    /// The generated columns that differ although the copied ones do not, each with the name of one such row.
    var computed: [(label: String, example: String)] = []
  }

  /// The rows with one key.
  private struct Sample {
    let name: String
    /// These have an element for the source, and one for the target.
    var counts = [0, 0]
    var fieldHashes: [[Int]] = [[], []]
  }

  private let layout: TableLayout
  private let databases: [MigratedDatabase]
  private let copies: [String]
  /// The key, the other copied columns, and the generated ones.
  private let columns: [String]
  private let keyCount: Int
  private let copiedCount: Int

  private static let bucketCount = 1 << 14
  private static let examplesMax = 10
  private static let shownBytesMax = 60
  private static let tab = UInt8(ascii: "\t")

  /// `sourceRows` replaces the table in the source's FROM clause.
  init(_ layout: TableLayout, source: MigratedDatabase, target: MigratedDatabase, sourceRows: String? = nil) throws {
    let copied = layout.columnNames(generated: false)
    var key = try source.query(
      """
      SELECT attname FROM pg_constraint JOIN pg_attribute ON attrelid = conrelid AND attnum = ANY (conkey)
      WHERE conrelid = $1::regclass AND contype = 'p' ORDER BY array_position(conkey, attnum)
      """, layout.quotedName
    ).map { $0[0] }
    if key.isEmpty || !key.allSatisfy(copied.contains) { key = copied }
    self.layout = layout
    databases = [source, target]
    columns = key + copied.filter { !key.contains($0) } + layout.columnNames(generated: true)
    keyCount = key.count
    copiedCount = copied.count
    let list = columns.map(PGQuoting.identifier).joined(separator: ", ")
    let table = "ONLY \(layout.quotedName)"
    copies = [sourceRows ?? table, table].map { "COPY (SELECT \(list) FROM \($0)) TO STDOUT" }
  }

  func summarize() throws -> Summary {
    let zeros = [Int](repeating: 0, count: Self.bucketCount)
    var summary = Summary(sums: Array(repeating: zeros, count: 1 + columns.count - copiedCount))
    try forEachRow { side, row in
      let sign = side == 0 ? 1 : -1
      let key = Self.hash(Self.fields(keyCount, of: row))
      let copied = copiedCount == columns.count ? row : Self.fields(copiedCount, of: row)
      summary.sums[0][Self.bucket(of: key)] &+= sign &* Self.hash(copied)
      if copiedCount < columns.count {
        for (number, field) in Self.split(row).dropFirst(copiedCount).enumerated() {
          summary.sums[1 + number][Self.bucket(of: key)] &+= sign &* Self.hash(field, seed: key)
        }
      }
      if side == 0 { summary.sourceRows += 1 } else { summary.targetRows += 1 }
    }
    return summary
  }

  /// Both sessions must have the snapshots that they had for `summary`.
  func explain(_ summary: Summary) throws -> Difference {
    let differing: [[Int]] = summary.sums.map { sums in sums.indices.filter { sums[$0] != 0 } }
    var difference = Difference(rowCount: differing[0].count)
    guard differing[0].isEmpty else {
      let examples = try samples(in: Set(differing[0].prefix(Self.examplesMax))).compactMap(describe)
      difference.rows = Array(examples.prefix(Self.examplesMax))
      difference.rowCount = max(difference.rowCount, examples.count)
      return difference
    }
    let samples = try samples(in: Set(differing.compactMap(\.first)))
    for position in copiedCount..<columns.count where !differing[1 + position - copiedCount].isEmpty {
      let example = samples.first {
        $0.fieldHashes[0].dropFirst(position).first != $0.fieldHashes[1].dropFirst(position).first
      }
      difference.computed.append(
        ("COLUMN \(layout.schema).\(layout.name).\(columns[position])", example?.name ?? "some rows"))
    }
    return difference
  }

  private func samples(in buckets: Set<Int>) throws -> [Sample] {
    var samples: [Int: Sample] = [:]
    try forEachRow { side, row in
      let key = Self.hash(Self.fields(keyCount, of: row))
      guard buckets.contains(Self.bucket(of: key)) else { return }
      let fields = Self.split(row)
      var sample = samples[key] ?? Sample(name: name(of: fields))
      sample.counts[side] += 1
      sample.fieldHashes[side] = fields.map { Self.hash($0) }
      samples[key] = sample
    }
    return samples.values.sorted { $0.name < $1.name }
  }

  /// Returns nil if the copied columns are equal.
  private func describe(_ sample: Sample) -> String? {
    switch (sample.counts[0], sample.counts[1]) {
    case (_, 0): return "\(sample.name) is only in PostgreSQL"
    case (0, _): return "\(sample.name) is only in FileStore"
    case (let source, let target) where source != target:
      return
        "\(sample.name) is \(Pretty.count(source, "time")) in PostgreSQL, and \(Pretty.count(target, "time")) in FileStore"
    default:
      let positions = (keyCount..<copiedCount).filter { sample.fieldHashes[0][$0] != sample.fieldHashes[1][$0] }
      return positions.isEmpty
        ? nil : "\(sample.name) differs in \(positions.map { columns[$0] }.joined(separator: ", "))"
    }
  }

  /// Returns text such as `row (a, b)=(1, null)`.
  private func name(of fields: [UnsafeRawBufferPointer]) -> String {
    let values = fields.prefix(keyCount).map { (field: UnsafeRawBufferPointer) -> String in
      let text = String(decoding: field.prefix(Self.shownBytesMax), as: UTF8.self)
      return text == "\\N" ? "null" : text + (field.count > Self.shownBytesMax ? "…" : "")
    }
    return "row (\(columns.prefix(keyCount).joined(separator: ", ")))=(\(values.joined(separator: ", ")))"
  }

  // MARK: - The text format of COPY

  /// Reads from the servers in turn, so that both work at once. `side` is 0 for the source. A row lacks its line feed.
  private func forEachRow(_ visit: (_ side: Int, _ row: UnsafeRawBufferPointer) -> Void) throws {
    var reading: [Int] = []
    // After an error of one server, the other's session must leave its COPY too.
    var failure: PGError?
    for side in 0...1 where failure == nil {
      do {
        try databases[side].query(copies[side])
        reading.append(side)
      } catch let error as PGError { failure = error }
    }
    while !reading.isEmpty, failure?.isTransient != true {
      for side in reading {
        do {
          if let row = try databases[side].nextCopiedRow() {
            visit(side, UnsafeRawBufferPointer(rebasing: row.dropLast()))
            continue
          }
        } catch let error as PGError { failure = failure ?? error }
        reading.removeAll { $0 == side }
      }
    }
    if let failure { throw failure }
  }

  /// Returns the first fields of a row. A tab within a value is escaped.
  private static func fields(_ count: Int, of row: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
    var end = -1
    for _ in 0..<count {
      guard let next = row[(end + 1)...].firstIndex(of: tab) else { return row }
      end = next
    }
    return UnsafeRawBufferPointer(rebasing: row[..<max(end, 0)])
  }

  private static func split(_ row: UnsafeRawBufferPointer) -> [UnsafeRawBufferPointer] {
    row.split(separator: tab, omittingEmptySubsequences: false).map { UnsafeRawBufferPointer(rebasing: $0) }
  }

  private static func hash(_ bytes: UnsafeRawBufferPointer, seed: Int = 0) -> Int {
    var hasher = Hasher()
    hasher.combine(seed)
    hasher.combine(bytes: bytes)
    return hasher.finalize()
  }

  private static func bucket(of keyHash: Int) -> Int { keyHash & (bucketCount - 1) }
}
