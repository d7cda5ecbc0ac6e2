import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLCatalog
import FSSQLExecutor
import FSSQLPlanner
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSTables

/// A random sample of a table's rows, with the values of their columns and of the expressions that have statistics. That of a
/// partitioned table is drawn from all partitions.
struct TableSample {
  /// `leaf` is the position of the table that stores the row, and `place` its position in the sample.
  private typealias StoredRow = (row: KeyedRow, leaf: Int, place: Int)

  /// The number of all rows. It is an estimate for a large table.
  private(set) var tableRows = 0
  /// The values of each column, and then of each expression. Those of an expression that has failed for a row are nil.
  private(set) var values: [[SampledValue]?] = []
  let expressions: [MeasuredExpression]

  private let editor: SchemaEditor
  private let columns: [ColumnID]
  /// Each has the positions at which it stores the table's columns.
  private let leaves: [(table: TableDescriptor, layout: TableLayout, positions: [Int])]
  private let memory: MemoryReservation
  /// The values of one row, and the rows of a full sample.
  private let width: Int
  private let size: Int
  /// A row that has been decoded already is nil.
  private var reservoir: [StoredRow?] = []
  private var offeredRows = 0
  private var random: SeededRandom

  private static let rowsMax = 10_000
  private static let valuesMax = 160_000
  private static let batchRows = 200
  /// Decoding and sorting the sample is not counted, so only a small one stays on the lane.
  private static let laneValuesMax = 512
  private static let laneBytesMax = 32 << 10

  init(of table: TableDescriptor, _ editor: SchemaEditor) throws {
    self.editor = editor
    let binder = Binder(editor.statement, names: editor.names)
    columns = binder.scope(for: table).columns
    expressions = MeasuredExpression.all(of: table, columns: columns, includingIndexes: true, binder)
    leaves = try editor.names.catalog.stored.leaves(of: table).map {
      ($0, try editor.transaction.layout(of: $0.ignoringCollatorVersions), try $0.positions(ofColumnsOf: table))
    }
    memory = MemoryReservation(editor.node.memory)
    width = max(1, columns.count + expressions.count)
    size = min(Self.rowsMax, Self.valuesMax / width, editor.node.engine.memory.limit / (1_024 * width) + 1)
    random = SeededRandom(seed: editor.node.host.random())
    values = Array(repeating: [], count: columns.count + expressions.count)
    try draw()
  }

  /// Reads all rows, unless the table turns out to be so large that `PageSampler` should choose some.
  private mutating func draw() throws {
    if let sampler = try scanUnlessLarge() {
      reservoir = []
      offeredRows = 0
      values = Array(repeating: [], count: values.count)
      memory.releaseAll()
      let seed = random.next()
      tableRows = try sampler.draw(seed: seed) { row, leaf in try offer(from: leaf) { row } }
    } else {
      tableRows = offeredRows
    }
    for start in stride(from: 0, to: reservoir.count, by: Self.batchRows) {
      try decode(reservoir[start...].prefix(Self.batchRows).compactMap { $0 })
    }
    reservoir = []
  }

  /// Offers all rows and returns nil, or stops early and returns the sampler to use instead. A small table costs no further request.
  private mutating func scanUnlessLarge() throws -> PageSampler? {
    let storage = editor.transaction.storage
    let block = RowBlock(keepsKeys: true)
    var tableBytes = 0
    var hasProbed = false
    for leaf in leaves.indices {
      let reader = RangeReader()
      var ranges = [leaves[leaf].layout.wholeRange]
      reader.begin(&ranges, .never, storage)
      while !reader.isFinished {
        try editor.node.checkInterrupt()
        try reader.read(rowsMax: SQLLimits.batchRowsMax, into: block, storage)
        tableBytes += block.byteCount
        if (offeredRows + block.count) * width > Self.laneValuesMax || tableBytes > Self.laneBytesMax {
          editor.node.leaveLane()
        }
        for index in 0..<block.count {
          try offer(from: leaf) {
            KeyedRow(key: [UInt8](copying: block.key(at: index)), row: [UInt8](copying: block.row(at: index)))
          }
        }
        guard !hasProbed, tableBytes > PageSampler.probedBytesMin else { continue }
        hasProbed = true
        if let sampler = try PageSampler(of: leaves.map { $0.layout }, count: size, editor) { return sampler }
      }
    }
    return nil
  }

  /// Reservoir sampling (Vitter's algorithm R). Most rows that enter the sample of a long scan are replaced again, so a row is
  /// decoded only at the end, unless it is large.
  @inline(__always) private mutating func offer(from leaf: Int, _ makeRow: () -> KeyedRow) throws {
    offeredRows += 1
    let place = offeredRows <= size ? offeredRows - 1 : Int(random.next() % UInt64(offeredRows))
    guard place < size else { return }
    let rowBytes = 128 * width
    if offeredRows <= size {
      try memory.add(rowBytes + width * MemoryLayout<SampledValue>.stride)
      reservoir.append(nil)
    }
    let row = makeRow()
    let isSmall = row.key.count + row.row.count <= rowBytes
    reservoir[place] = isSmall ? (row, leaf, place) : nil
    if !isSmall { try decode([(row, leaf, place)]) }
  }

  private mutating func decode(_ stored: [StoredRow]) throws {
    guard !stored.isEmpty else { return }
    var buffer: [UInt8] = []
    for (row, number, place) in stored {
      let positions = leaves[number].positions
      let own = try leaves[number].layout.decodeInline(key: row.key, row: row.row)
      for column in columns.indices { set(column, at: place, SampledValue(own[positions[column]], using: &buffer)) }
      for pointer in try leaves[number].layout.pointers(in: row.row) {
        guard let column = positions.firstIndex(where: { leaves[number].table.columns[$0].id == pointer.column })
        else { continue }
        set(column, at: place, SampledValue(largeValueOfRow: row.key))
      }
    }
    if !expressions.isEmpty { try measureExpressions(of: stored) }
    try editor.node.checkInterrupt()
  }

  /// Reads the medium values that the expressions use, and takes larger ones for null.
  private mutating func measureExpressions(of stored: [StoredRow]) throws {
    let used = expressions.reduce(into: ColumnSet()) { $0.formUnion($1.value.freeColumns) }
    let readAhead = ChunkReadAhead()
    var wanted: [[(column: Int, pointer: ValuePointer)]] = []
    for (row, number, _) in stored {
      let leaf = leaves[number]
      var pointers: [(column: Int, pointer: ValuePointer)] = []
      for pointer in try leaf.layout.pointers(in: row.row)
      where pointer.byteCount <= LargeValueSettings.mediumValueBytesMax {
        let column = leaf.positions.firstIndex { leaf.table.columns[$0].id == pointer.column }
        if let column, used.contains(columns[column]) { pointers.append((column, pointer)) }
      }
      readAhead.expect(pointers.map { $0.pointer }, in: leaf.layout)
      wanted.append(pointers)
    }
    let reader = LargeValueReader(readAhead: readAhead)
    var rows: [[Datum]] = []
    for (index, (row, number, _)) in stored.enumerated() {
      let leaf = leaves[number]
      let own = try leaf.layout.decodeInline(key: row.key, row: row.row)
      var arranged = leaf.positions.map { own[$0] }
      let loaded = try reader.values(
        wanted[index].map { $0.pointer }, of: leaf.layout, editor.statement,
        fetch: editor.transaction.storage.getWithoutValidation)
      for (place, value) in zip(wanted[index], loaded) { arranged[place.column] = value }
      rows.append(arranged)
      guard reader.byteCount >= LargeValueReader.batchBytes || index == stored.count - 1 else { continue }
      evaluateExpressions(of: stored[index + 1 - rows.count...index], rows: rows)
      rows = []
      reader.release()
    }
  }

  private mutating func evaluateExpressions(of stored: ArraySlice<StoredRow>, rows: [[Datum]]) {
    var buffer: [UInt8] = []
    for (column, expression) in zip(columns.count..., expressions) where values[column] != nil {
      // The expression of a partial index need not be defined for all rows.
      let evaluator = Evaluator(ExecutionContext(editor.statement, parameters: []))
      guard let results = try? evaluator.vectors([expression.value], Batch(columns: columns, rows: rows))[0] else {
        values[column] = nil
        continue
      }
      for (row, result) in zip(stored, results) { set(column, at: row.place, SampledValue(result, using: &buffer)) }
    }
  }

  /// The places that this skips are set later.
  private mutating func set(_ column: Int, at place: Int, _ value: SampledValue) {
    while let count = values[column]?.count, count <= place { values[column]?.append(value) }
    values[column]?[place] = value
  }
}
