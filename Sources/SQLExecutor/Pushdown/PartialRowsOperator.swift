import FSPrimitives
import FSSQLPlanner
import FSSQLTypes
import FSTables
import FSVectors

/// Returns the partial aggregates that the shards compute for a scan, as rows that an `AggregateOperator` combines.
///
/// A partial row has the keys, the number of the table's rows that it stands for, and a count and a value for each aggregate. A
/// shard returns groups, and also the rows for which it could not compute an exact result. Each of those becomes a partial row of
/// its own.
final class PartialRowsOperator: Operator {
  private let partial: PartialAggregation
  /// Only computes the range and the program, and lends its vectors for the shards' leftover rows.
  private let scan: TableScanOperator
  private let rowConditions: Conjunction
  private let rowArguments: ExpressionList
  private let rowKeys: ExpressionList
  /// The shards' grouping columns, followed by the columns of `states`.
  private let groups: VectorSet
  private let groupConditions: Conjunction
  private let groupKeys: ExpressionList
  /// The two parts of the output.
  private let keys: [Vector]
  private let states: [Vector]
  private var shards: ShardScan?

  init(_ partial: PartialAggregation, of plan: Scan, _ plans: PlanCompiler) throws {
    let stateColumns = ([partial.rows] + partial.partials.flatMap { [$0.count, $0.value] }).compactMap { $0.column }
    let keyValues = partial.keys.map { $0.value }
    let output = VectorSet(partial.keys.map { $0.column } + stateColumns)
    self.partial = partial
    keys = Array(output.vectors.prefix(keyValues.count))
    states = Array(output.vectors.dropFirst(keyValues.count))

    scan = try TableScanOperator(plan, plans.expressions(for: VectorSet([])))
    let rows = plans.expressions(for: scan.output)
    rowConditions = try Conjunction(partial.conditions, rows)
    rowArguments = try ExpressionList(partial.partials.map { $0.argument }, rows)
    rowKeys = try ExpressionList(keyValues, rows)

    let scanColumns = plan.outputColumns
    groups = VectorSet(partial.grouping.keys.map { scanColumns[$0] } + stateColumns)
    let grouped = plans.expressions(for: groups)
    groupConditions = try Conjunction(partial.groupConditions, grouped)
    groupKeys = try ExpressionList(keyValues, grouped)
    super.init(filling: output, plans.context)
  }

  /// For each row of the output, the number of the table's rows that it stands for.
  var rowCounts: Vector { states[0] }

  /// Starts the scan of an open operator. Returns false if the shards cannot aggregate in this run.
  func startScan() throws -> Bool {
    try scan.open()
    shards = try scan.startShardScan(grouping: partial.grouping)
    return shards != nil
  }

  override func produce(wanted: Int) throws -> Int? {
    guard let shards, let result = try shards.next(limit: Batch.sizeMax) else { return nil }
    return try addGroups(in: result, of: shards) + addRows(in: result, of: shards)
  }

  override func release() {
    shards = nil
    scan.close()
    groups.vectors.reset()
    for conditions in [rowConditions, groupConditions] { conditions.reset() }
    for list in [rowArguments, rowKeys, groupKeys] { list.reset() }
  }

  private func append(_ sources: some Collection<Vector>, to targets: [Vector], count: Int) {
    for (source, target) in zip(sources, targets) { target.append(source.values(at: Rows(count: count)), count: count) }
  }

  private func addGroups(in result: ScanResult, of shards: ShardScan) throws -> Int {
    groups.vectors.removeValues()
    context.environment.charge(work: result.groups.count / 16)
    try shards.decoding { try decodeGroups(in: result, types: shards.types) }
    let count = try groupConditions.filter(groups, count: result.groupCount)
    try groupKeys.evaluate(count: count)
    append(groupKeys.vectors, to: keys, count: count)
    append(groups.vectors.suffix(states.count), to: states, count: count)
    return count
  }

  private func addRows(in result: ScanResult, of shards: ShardScan) throws -> Int {
    guard result.rowCount > 0 else { return 0 }
    scan.output.vectors.removeValues()
    try shards.decodeRows(in: result, appendingTo: scan.output.vectors)
    let count = try rowConditions.filter(scan.output, count: result.rowCount)
    try rowArguments.evaluate(count: count)
    try rowKeys.evaluate(count: count)
    append(rowKeys.vectors, to: keys, count: count)
    rowCounts.append(.int(1), count: count)
    for (position, arguments) in rowArguments.vectors.enumerated() {
      let isCount = partial.grouping.aggregates[position].kind == .count
      for row in 0..<count {
        let present = Datum.int(arguments[row].isNull ? 0 : 1)
        states[1 + 2 * position].append(present)
        states[2 + 2 * position].append(isCount ? present : arguments[row])
      }
    }
    return count
  }

  private func decodeGroups(in result: ScanResult, types: [SQLType]) throws {
    try result.groups.withUnsafeBytes { bytes in
      var reader = ByteReader(bytes)
      for _ in 0..<result.groupCount {
        var row = try partial.grouping.keys.map { key in
          try reader.readCell().map { try RowCodec.value($0, types[key]) } ?? .null
        }
        let scales = try reader.readBytes(partial.partials.count)
        let count = Datum.int(Int64(clamping: try reader.readVarint()))
        row.append(count)
        for position in partial.partials.indices {
          let coefficient = try reader.read(Int128.self)
          let isNull = scales[position] == ScanResult.nullScale
          row.append(isNull ? .int(0) : count)
          row.append(isNull ? .null : try value(coefficient, scale: scales[position], of: position))
        }
        groups.append(row: row)
      }
    }
  }

  private func value(_ coefficient: Int128, scale: UInt8, of position: Int) throws -> Datum {
    let kind = partial.grouping.aggregates[position].kind
    let type = partial.partials[position].argument.type
    guard kind != .count else { return .int(0) }
    guard type != .numeric, let integer = Int64(exactly: coefficient) else {
      guard type == .numeric || kind == .sum else { throw BinaryReader.invalid }
      return .numeric(Numeric(coefficient, scale: Int(scale)))
    }
    return kind == .sum ? .int(integer) : try withUnsafeBytes(of: integer.littleEndian) { try RowCodec.value($0, type) }
  }
}
