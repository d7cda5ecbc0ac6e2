import FSEncoding
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSTables
import FSVectors

/// An operator whose rows are partial aggregates.
protocol PartialRowSource: Operator {
  /// For each row of the output, the number of the table's rows that it stands for.
  var rowCounts: Vector { get }

  /// Starts the scan of an open operator. Returns false if the shards cannot or need not aggregate in this run.
  func startScan() throws -> Bool
}

/// Returns the partial aggregates that the shards compute for a scan, as rows that an `AggregateOperator` combines.
///
/// A partial row has the keys, the number of the table's rows that it stands for, and a count and a value for each aggregate. A
/// shard returns groups, and also the rows for which it could not compute an exact result. Each of those becomes a partial row of
/// its own.
final class PartialRowsOperator: Operator, PartialRowSource {
  private let partial: PartialAggregation
  /// The kind of each aggregate, and the type of its argument.
  private let kinds: [(kind: ScanProgram.Aggregate.Kind, type: SQLType)]
  /// It returns results of its program instead of rows. Its vectors hold the rows that are in no group.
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
  /// Whether the scan's program has the grouping. That of a partition may lack it.
  private let hasGrouping: Bool
  /// Whether this run makes a partial row of each of the table's rows.
  private var readsRows = false

  init(_ partial: PartialAggregation, of plan: Scan, isPartition: Bool = false, fanOut: FanOut?, _ plans: PlanCompiler)
    throws
  {
    let stateColumns = partial.stateColumns
    hasGrouping = plan.pushdown?.aggregation != nil
    let keyValues = partial.keys.map { $0.value }
    let output = VectorSet(partial.keys.map { $0.column } + stateColumns)
    self.partial = partial
    kinds = zip(partial.grouping.aggregates, partial.partials).map { (kind: $0.kind, type: $1.argument.type) }
    keys = Array(output.vectors.prefix(keyValues.count))
    states = Array(output.vectors.dropFirst(keyValues.count))

    let unread = plan.unreadDocuments(besides: partial.columnsNeededAsValues)
    scan = try TableScanOperator(
      plan, isPartition: isPartition, isReadToEnd: true, unreadDocuments: unread, plans.expressions(for: VectorSet([])))
    try scan.join(fanOut, topN: nil, as: plan, isPartition: isPartition)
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

  var rowCounts: Vector { states[0] }

  func startScan() throws -> Bool {
    try scan.open()
    return try scan.startAggregating(partial.grouping)
  }

  /// Like `startScan`, for a partition. If its shards cannot aggregate, the other partitions' still can.
  func startPartition() throws {
    readsRows = try !(hasGrouping && startScan())
    if readsRows { try scan.open() }
  }

  override func addReads(to reads: ExtraReads, wanted: Int) throws {
    try scan.offerReads(to: reads, wanted: Batch.sizeMax)
  }

  override func produce(wanted: Int) throws -> Int? {
    if readsRows { return try scan.next().map { try addRows(count: $0) } }
    if let count = try scan.nextHeldRows() { return try addRows(count: count) }
    guard let result = try scan.nextAggregates() else { return nil }
    return try addGroups(in: result) + addRows(count: scan.decodeRows(of: result))
  }

  override func release() {
    scan.close()
    groups.vectors.reset()
    for conditions in [rowConditions, groupConditions] { conditions.reset() }
    for list in [rowArguments, rowKeys, groupKeys] { list.reset() }
  }

  private func append(_ sources: some Collection<Vector>, to targets: [Vector], count: Int) {
    for (source, target) in zip(sources, targets) { target.append(source.values(at: Rows(count: count)), count: count) }
  }

  private func addGroups(in result: ScanResult) throws -> Int {
    guard result.groupCount > 0 else { return 0 }
    groups.vectors.removeValues()
    context.environment.charge(work: result.groups.count / 16)
    try scan.decodingGroups { try decodeGroups(in: result, with: $0) }
    let count = try groupConditions.filter(groups, count: result.groupCount)
    try groupKeys.evaluate(count: count)
    append(groupKeys.vectors, to: keys, count: count)
    append(groups.vectors.suffix(states.count), to: states, count: count)
    return count
  }

  /// Adds the rows in the scan's vectors.
  private func addRows(count scanned: Int) throws -> Int {
    guard scanned > 0 else { return 0 }
    let count = try rowConditions.filter(scan.output, count: scanned)
    try rowArguments.evaluate(count: count)
    try rowKeys.evaluate(count: count)
    append(rowKeys.vectors, to: keys, count: count)
    rowCounts.append(.int(1), count: count)
    for (position, arguments) in rowArguments.vectors.enumerated() {
      let isCount = kinds[position].kind == .count
      for row in 0..<count {
        let present = Datum.int(arguments.isNull(at: row) ? 0 : 1)
        states[1 + 2 * position].append(present)
        states[2 + 2 * position].append(isCount ? present : arguments[row])
      }
    }
    return count
  }

  private func decodeGroups(in result: ScanResult, with decoder: BlockDecoder) throws {
    let keyColumns = partial.grouping.keys
    let vectors = groups.vectors
    var cellBytesMax = 0
    try result.groups.withUnsafeBytes { bytes in
      var reader = ByteReader(bytes)
      for _ in 0..<result.groupCount {
        for position in keyColumns.indices {
          let cell = try reader.readCell()
          cellBytesMax = max(cellBytesMax, cell?.count ?? 0)
          vectors[position].append(try cell.map { try decoder.value($0, ofColumn: keyColumns[position]) } ?? .null)
        }
        let scales = try reader.readBytes(kinds.count)
        let count = Int64(clamping: try reader.readVarint())
        vectors[keyColumns.count].append(.int(count))
        for position in kinds.indices {
          let coefficient = try reader.read(Int128.self)
          let isNull = scales[position] == ScanResult.nullScale
          let first = keyColumns.count + 1 + 2 * position
          vectors[first].append(.int(isNull ? 0 : count))
          vectors[first + 1].append(isNull ? .null : try value(coefficient, scale: scales[position], of: position))
        }
      }
    }
    if cellBytesMax > SQLLimits.smallValueBytes { context.environment.noteValue(bytes: cellBytesMax) }
  }

  private func value(_ coefficient: Int128, scale: UInt8, of position: Int) throws -> Datum {
    let (kind, type) = kinds[position]
    guard kind != .count else { return .int(0) }
    guard type != .numeric, let integer = Int64(exactly: coefficient) else {
      guard type == .numeric || kind == .sum else { throw BinaryReader.invalid }
      return .numeric(Numeric(coefficient, scale: Int(scale)))
    }
    return kind == .sum ? .int(integer) : try withUnsafeBytes(of: integer.littleEndian) { try RowCodec.value($0, type) }
  }
}

extension PartialAggregation {
  fileprivate var columnsNeededAsValues: ColumnSet {
    var columns: ColumnSet = []
    let expressions: [Expression] = conditions + keys.map { $0.value } + partials.map { $0.argument }
    for expression in expressions { expression.addColumnsNeededAsValues(to: &columns) }
    return columns
  }
}
