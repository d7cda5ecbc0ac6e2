import FSSQLCatalog
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSTables

/// One destination of a `RewriteTarget`, compiled. It encodes rows and computes their entries, but locks and writes no row.
final class MirrorDestination {
  struct Index {
    let writer: IndexWriter
    /// The positions of the columns that its entries depend on.
    let positions: [Int]
    /// Whether the source's constraints do not rule out a conflict in this index.
    let checksConflicts: Bool
  }

  let table: TableDescriptor
  let indexes: [Index]
  /// The positions of the columns that an index or a constraint needs. Never iterated.
  let usedPositions: Set<Int>
  private let indexedColumns: TupleDecoder
  private let constraints: ConstraintChecker
  private var resolved: ResolvedLayout
  private let context: ExecutionContext
  private var buffer: [UInt8] = []

  init(_ destination: MirrorRules.Destination, _ context: ExecutionContext) throws {
    let rules = destination.rules
    let table = rules.table
    let indexes = try rules.indexes.map { rule in
      Index(
        writer: try IndexWriter(unopened: rule, of: rules, context),
        positions: BulkWriter.positions(for: rule.index, of: table),
        checksConflicts: destination.changedConflictIndexes.contains(rule.index.oid))
    }
    let constraints = ConstraintChecker(destination.changedConstraints, Evaluator(context))
    let indexed = Set(indexes.flatMap { $0.positions })
    let notNull = table.columns.indices.filter { destination.changedConstraints.table.columns[$0].isNotNull }
    self.table = table
    self.indexes = indexes
    self.constraints = constraints
    self.context = context
    usedPositions = indexed.union(notNull).union(constraints.usedColumns.map(table.position(ofColumn:)))
    indexedColumns = TupleDecoder(table, positions: indexed.sorted())
    resolved = ResolvedLayout(table, index: nil)
  }

  /// Finds the storage. Must precede the first use in each statement.
  func open() throws {
    let generation = context.environment.directoryGeneration
    try resolved.resolve(context.environment, generation: generation)
    for index in indexes { try index.writer.open(generation: generation) }
  }

  var layout: TableLayout { resolved.layout }

  /// Checks a row, creates the chunks of its large values, and returns its stored form. The columns of `kept` must be null in `values`.
  /// `LargeValueWriter.writeChunks` must precede the write of the row.
  func store(_ values: [Datum], keeping kept: [ValuePointer] = []) throws -> [UInt8] {
    try constraints.check([values])
    let stored = try layout.encode(values, buffer: &buffer)
    if stored.count > SQLLimits.smallValueBytes { context.environment.noteValue(bytes: stored.count) }
    return try context.largeValues.store(stored, keeping: kept, in: layout)
  }

  /// Returns a stored row's values, in which the columns that no index uses are null.
  func indexedValues(key: [UInt8], row: [UInt8], from source: LargeValueReader.Source, _ reader: LargeValueReader)
    throws -> [Datum]
  {
    let decoded = try reader.decode(
      key: key, row: row, with: indexedColumns, in: layout, from: source, context.environment)
    var values = [Datum](repeating: .null, count: table.columns.count)
    for (position, value) in zip(indexedColumns.positions, decoded) { values[position] = value }
    return values
  }

  /// Returns the error for a row whose primary key is taken.
  func duplicate(_ values: [Datum]) throws -> SQLError {
    try table.duplicate(layout.keyValues(of: values), in: layout.index, context.environment)
  }
}
