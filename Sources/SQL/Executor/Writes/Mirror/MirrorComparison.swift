import FSSQLCatalog
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSTables

/// Compares a table with its `RewriteTarget` at the statement's snapshot, once all rows have been copied. It takes no lock.
///
/// Writers change a row and its copy atomically, so different rows can be compared at different snapshots.
package final class MirrorComparison {
  /// A stored table whose keys are compared with their counterparts.
  package enum Part {
    /// Each row must have a copy with the same values, and with all its entries.
    case source
    /// Each row must be the copy of a source row.
    case rows(destination: Int)
    /// Each entry must belong to a row.
    case entries(destination: Int, index: Int)
  }

  private let converter: RowConverter
  /// For the other tables with the same destination. Never iterated.
  private var otherConverters: [OID: RowConverter] = [:]
  private let reader = LargeValueReader()
  private let context: ExecutionContext
  private var environment: any ExecutionEnvironment { context.environment }
  private var catalog: StoredCatalog { environment.catalog.stored }

  /// The table must have a target.
  package init(of source: TableDescriptor, _ environment: any ExecutionEnvironment) throws {
    environment.leaveLane()
    let context = ExecutionContext(environment, parameters: [])
    converter = try RowConverter(source, for: .existing, context)
    self.context = context
  }

  /// The parts in a fixed order. A destination of several tables is among the parts of only the first.
  package var parts: [Part] {
    let source = converter.source
    var parts: [Part] = [.source]
    for (number, destination) in (source.rewrite?.target?.destinations ?? []).enumerated()
    where catalog.tables(rewrittenInto: destination.table.storage).first?.oid == source.oid {
      parts.append(.rows(destination: number))
      parts += destination.table.indexes.indices.map { Part.entries(destination: number, index: $0) }
    }
    return parts
  }

  package func layout(of part: Part) throws -> TableLayout {
    switch part {
    case .source: try converter.sourceLayout()
    case .rows(let number): try converter.destination(number).layout
    case .entries(let number, let index): try converter.destination(number).indexes[index].writer.layout
    }
  }

  /// Compares about a batch of a part's rows. Throws XX001 for a difference.
  package func compare(_ rows: [KeyedRow], of part: Part) throws {
    defer { reader.release() }
    switch part {
    case .source: try compareWithCopies(rows)
    case .rows(let number): try requireSources(of: rows, in: converter.destination(number))
    case .entries(let number, let index):
      let destination = try converter.destination(number)
      try requireRows(of: rows, in: destination.indexes[index].writer, of: destination)
    }
  }

  // MARK: - From the source

  private func compareWithCopies(_ rows: [KeyedRow]) throws {
    let source = try converter.sourceLayout()
    var placed: [(row: MirrorRow, place: MirrorPlace)] = []
    for stored in rows {
      var row = try converter.row(stored, from: .snapshot)
      let place = try converter.place(of: &row, reader)
      placed.append((row, place))
    }
    let copies = try environment.storage.get(placed.map { $0.place.key })
    let readAhead = ChunkReadAhead()
    for (position, copy) in copies.enumerated() {
      let layout = placed[position].place.destination.layout
      readAhead.expect(valuesOf: rows[position].row, for: source.decoder, in: source)
      if let copy { readAhead.expect(valuesOf: copy, for: layout.decoder, in: layout) }
    }
    reader.release()
    let pageReader = LargeValueReader(readAhead: readAhead)
    var expected: [(entry: KeyedRow, position: Int, subject: String)] = []
    for position in placed.indices {
      try environment.checkInterruptOccasionally()
      let place = placed[position].place
      let layout = place.destination.layout
      guard let copy = copies[position] else { throw try difference(rows[position], in: source, "has no copy") }
      var row = placed[position].row
      try converter.complete(&row, pageReader)
      let whole =
        try layout.hasPointers(copy)
        ? layout.encode(pageReader.decode(key: place.key, row: copy, in: layout, from: .snapshot, environment)) : copy
      guard try whole == layout.encode(row.values) else {
        throw try difference(rows[position], in: source, "differs from its copy")
      }
      if let origin = place.origin { expected.append((origin, position, "its copy's record of its source")) }
      for index in place.destination.indexes {
        let subject = "an entry in index \"\(index.writer.descriptor.name)\""
        for entry in try index.writer.entries(of: row.values, rowKey: place.key) {
          expected.append((KeyedRow(key: entry.key, row: entry.value), position, subject))
        }
      }
      pageReader.release()
    }
    for start in stride(from: 0, to: expected.count, by: Batch.sizeMax) {
      let part = expected[start...].prefix(Batch.sizeMax)
      for (wanted, found) in zip(part, try environment.storage.get(part.map { $0.entry.key }))
      where found != wanted.entry.row {
        throw try difference(rows[wanted.position], in: source, "lacks \(wanted.subject)")
      }
    }
  }

  // MARK: - From a destination

  private func requireSources(of copies: [KeyedRow], in destination: MirrorDestination) throws {
    let originKeys = try copies.compactMap { try converter.originKey(for: $0.key) }
    let origins = try environment.storage.get(originKeys)
    let isShared = catalog.tables(rewrittenInto: destination.table.storage).count > 1
    var sources: [(converter: RowConverter, key: [UInt8])] = []
    for (position, copy) in copies.enumerated() {
      let found =
        try originKeys.isEmpty
        ? derivedSource(of: copy, in: destination, isShared: isShared) : origins[position].flatMap(recordedSource)
      guard let found else { throw try orphan(copy, in: destination) }
      sources.append(found)
    }
    let rows = try environment.storage.get(sources.map { $0.key })
    for (position, source) in sources.enumerated() {
      guard let stored = rows[position] else { throw try orphan(copies[position], in: destination) }
      var row = try source.converter.row(KeyedRow(key: source.key, row: stored), from: .snapshot)
      guard try source.converter.place(of: &row, reader).key == copies[position].key else {
        throw try orphan(copies[position], in: destination)
      }
      reader.release()
    }
  }

  private func recordedSource(_ origin: [UInt8]) throws -> (converter: RowConverter, key: [UInt8])? {
    guard let (table, suffix) = RowConverter.origin(in: origin), let found = try converter(of: table) else {
      return nil
    }
    return (found, StateKey.rowPrefix(try found.sourceLayout().stored.id) + suffix)
  }

  /// Without `RewriteTarget.sources`, the conversion loses nothing of the key, and so can be reversed.
  private func derivedSource(of copy: KeyedRow, in destination: MirrorDestination, isShared: Bool) throws -> (
    converter: RowConverter, key: [UInt8]
  )? {
    defer { reader.release() }
    let table = destination.table
    let values = try reader.decode(key: copy.key, row: copy.row, in: destination.layout, from: .snapshot, environment)
    func value(of column: ColumnDescriptor) throws -> Datum {
      guard let position = table.columns.firstIndex(where: { $0.name === column.name }) else {
        throw SQLError.invalidCatalog
      }
      let type = table.columns[position].type
      let value = values[position]
      guard !value.isNull, type != column.type, !(type.isInteger && column.type.isInteger) else { return value }
      return try TextFormat.parse(TextFormat.format(value, as: type, environment), as: column.type, environment)
    }
    guard let leaf = try isShared ? leaf(withValues: value) : converter.source.oid, let found = try converter(of: leaf)
    else { return nil }
    let layout = try found.sourceLayout()
    guard layout.index != nil else { return (found, try layout.key(withRowIDOf: copy.key, in: destination.layout)) }
    return (found, try layout.key(layout.keyPositions.map { try value(of: layout.table.columns[$0]) }))
  }

  /// Tables with the same destination are the leaves of a distributed table, whose keys are columns.
  private func leaf(withValues value: (ColumnDescriptor) throws -> Datum) throws -> OID? {
    var level = catalog.ancestors(of: converter.source).last
    while let table = level, let key = table.partitionKey {
      guard key.expressions.isEmpty else { throw SQLError.invalidCatalog }
      let map = try catalog.partitionMap(of: table.oid)
      let position = map.position(of: try key.columns.map { try value(table.column($0.id)) })
      level = position.flatMap { catalog.table(map.partitions[$0].oid) }
    }
    return level?.oid
  }

  /// Returns nil unless the table has a target.
  private func converter(of oid: OID) throws -> RowConverter? {
    if oid == converter.source.oid { return converter }
    if let known = otherConverters[oid] { return known }
    guard let table = catalog.table(oid), table.rewrite?.target != nil else { return nil }
    let created = try RowConverter(table, for: .existing, context)
    otherConverters[oid] = created
    return created
  }

  private func requireRows(of entries: [KeyedRow], in index: IndexWriter, of destination: MirrorDestination) throws {
    let keys = try entries.map { try destination.layout.rowKey(in: $0) }
    let rows = try environment.storage.get(keys)
    let name = index.descriptor.name
    for (position, entry) in entries.enumerated() {
      try environment.checkInterruptOccasionally()
      let key = keys[position]
      guard let row = rows[position] else { throw difference("An entry in index \"\(name)\" has no row.") }
      // Computing all terms of a row for each of its entries would take quadratic time.
      guard !index.descriptor.method.isInverted else { continue }
      let values = try destination.indexedValues(key: key, row: row, from: .snapshot, reader)
      guard try index.entries(of: values, rowKey: key).contains(where: { $0.key == entry.key }) else {
        throw try difference(
          KeyedRow(key: key, row: row), in: destination.layout, "has an old entry in index \"\(name)\"")
      }
      reader.release()
    }
  }

  // MARK: - Errors

  private func orphan(_ copy: KeyedRow, in destination: MirrorDestination) throws -> SQLError {
    try difference(copy, in: destination.layout, "exists only in the new storage")
  }

  private func difference(_ row: KeyedRow, in layout: TableLayout, _ predicate: String) throws -> SQLError {
    let subject = try converter.describe(row, in: layout).map { "The row \($0)" } ?? "A row"
    return difference("\(subject) \(predicate).")
  }

  private func difference(_ detail: String) -> SQLError {
    SQLError(
      .dataCorrupted, "the new storage of table \"\(converter.source.name)\" differs from the table", detail: detail,
      hint: "Check that the functions in the table's indexes are immutable, and run \"fscluster check\".")
  }
}
