import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLCatalog
import FSSQLExecutor
import FSSQLSession
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes
import FSSchema
import FSTables

/// Serves a get, a lookup or a scan. An instance exists only with a permit.
struct RowReads {
  /// The rows of one table that a call asks for.
  private struct Query {
    enum Target {
      case row([Datum])
      case rows([[Datum]])
      /// The range is set if the request has bounds that are encoded already.
      case page(ScanQuery, KeyRange? = nil)
    }

    /// Set if the table is partitioned.
    let routes: RowRoutes?
    let table: RowTable
    let columns: [Int]
    let format: ResponsePrinter.Format
    let target: Target

    var printer: ResponsePrinter { ResponsePrinter(table: table.facade, columns: columns, format: format) }

    /// The layout of the table's own storage. The functions that take it ask `routes` for that of a row.
    func layout() throws -> TableLayout { try routes?.root().layout ?? table.layout() }

    /// Returns nil if no row can have these values in its primary key.
    func stateKey(_ values: [Datum], _ layout: TableLayout) throws -> [UInt8]? {
      try (routes?.accessedPartition(for: values).layout ?? layout).uniqueKey(values)
    }

    /// Returns those of the selected values that are outside a row.
    func largeValues(of row: KeyedRow, _ layout: TableLayout) throws -> RowTable.LargeValues {
      try routes?[row.key].largeValues(of: row.row, columns: columns)
        ?? table.largeValues(of: row.row, in: layout, columns: columns)
    }
  }

  /// Thrown if locking a table has loaded a newer catalog, with which the call has to be authorized and parsed again.
  private struct CatalogReloaded: Error {}

  private let call: RowCall
  private let permit: RowPermit
  private var transaction: SQLTransaction { call.currentTransaction }
  private var bytesMax: Int { call.request.responseBytesMax }
  private var source: LargeValueReader.Source { call.request.transaction?.lock == nil ? .snapshot : .lockedRow }

  /// A page ends at this size. Admission control reserves no more for one row, since a larger one is charged to SQL's memory.
  static let pageBytes = TableLimits.pageBytesMax / 4
  /// The rows that a scan under row-level security reads at a time.
  private static let testedRows = 256

  static func run(_ call: RowCall) throws -> Reply {
    var operation = call.request.operation
    var snapshot = Timestamp?.none
    var isFollower = false
    if case .snapshot(let timestamp, let read) = operation {
      operation = read
      snapshot = timestamp
    }
    if case .follower(let read) = operation {
      operation = read
      isFollower = true
    }
    if snapshot == nil, var reply = try latestRow(operation, call) {
      if isFollower, reply.problem == nil { reply.staleness = Nanoseconds(0) }
      return reply
    }
    return try readInTransaction(operation, at: snapshot, isFollower: isFollower, call)
  }

  /// Serves any read. It is not inlined, so that a read of the latest row does not pay for the variables that its closures capture.
  @inline(never) private static func readInTransaction(
    _ operation: Operation, at snapshot: Timestamp?, isFollower: Bool, _ call: RowCall
  ) throws -> Reply {
    let reads = if case .lookups(let lookups) = operation { lookups } else { [operation] }
    let names = try reads.map { read in
      guard case .lookup(let body) = read else { return read.table ?? "" }
      return try body.withBytes { try LookupRequest($0).table }
    }
    /// Throws `NoSQLTable` if the node can serve the call.
    func authorize(in transaction: SQLTransaction) throws -> RowReads {
      let reader = RowReads(call: call, permit: try .forReading(call))
      if let snapshot { try OldSnapshotGate(call.access, transaction).check(snapshot, of: names.compactMap(call.find)) }
      if !reader.permit.isRestricted, !operation.scansIndex, reads.allSatisfy(reader.isEncodedForStorage) {
        try call.requireSQL(among: names)
      }
      return reader
    }
    func readRows(in transaction: SQLTransaction) throws -> Reply {
      while true {
        let reader = try authorize(in: transaction)
        let queries = try reads.map(reader.query)
        do {
          if case .lookups = operation { return try reader.combined(queries, of: reads) }
          return try reader.read(queries[0], after: 0)
        } catch is CatalogReloaded {
          try call.node.checkInterrupt()
        } catch let error as Rejection where error.code == .rowNotFound && call.request.transaction?.lock != nil {
          // A missing row is a result too. Rolling back the call would release the lock on its key.
          try transaction.commit()
          throw error
        }
      }
    }
    func serve(in transaction: SQLTransaction) throws -> Reply {
      var reply = try readRows(in: transaction)
      guard reply.problem == nil else { return reply }
      // The leader's answer is never stale.
      if isFollower { reply.staleness = Nanoseconds(0) }
      if call.request.transaction == nil, reply.etag == nil {
        reply.snapshot = snapshot ?? transaction.storage.beginTimestamp
      }
      try transaction.commit()
      return reply
    }
    do { return try call.transaction(.repeatableRead, at: snapshot, serve) } catch let error as SQLError
      where snapshot != nil && error.cause?.code == .snapshotTooOld
    {
      // A quiet shard can have a snapshot that the catalog's shard no longer has. The node reads typed storage without that catalog.
      try call.transaction(.repeatableRead) { transaction in
        if names.allSatisfy({ call.find($0)?.hasNamedStorage == true }) { _ = try authorize(in: transaction) }
      }
      throw error
    }
  }

  /// Serves a read of one row from its latest version, which needs neither a snapshot nor a transaction of the node. The
  /// catalog is confirmed together with the row.
  ///
  /// - Returns: Nil if the call is another read, if it needs large values, or if anything fails that the cached catalog or a failover could explain.
  private static func latestRow(_ read: Operation, _ call: RowCall) throws -> Reply? {
    guard call.request.transaction == nil, read.readsOneRow else { return nil }
    return try call.withCachedCatalog { transaction in
      guard let reader = RowPermit.ifUnaudited(call).map({ RowReads(call: call, permit: $0) }),
        let query = try? reader.query(read), !query.table.descriptor.isImplicit,
        case .row(let values) = query.target, let layout = try? query.layout(),
        let key = try? query.stateKey(values, layout)
      else { return nil }
      do {
        guard let (row, etag) = try transaction.committedRow(key) else { throw Self.rowNotFound }
        let found = KeyedRow(key: key, row: row)
        guard try query.largeValues(of: found, layout).isEmpty else { return nil }
        return try reader.reply(with: found, ofSize: row.count, etag: etag, to: query, layout)
      } catch let error where error.allowsRetry {
        call.noteRetry(after: error)
        return nil
      }
    }
  }

  static let rowNotFound = Rejection(.rowNotFound, "There is no row with this key.")

  private func reply(with row: KeyedRow, ofSize size: Int, etag: Timestamp?, to query: Query, _ layout: TableLayout)
    throws -> Reply
  {
    let needed = min(size, Self.pageBytes)
    guard needed <= bytesMax else { return Reply(responseBytesNeeded: needed) }
    var reply = Reply(outcome: .result, etag: etag)
    try append(row, in: query, layout, to: &reply.body)
    return reply
  }

  /// Returns the stored size of a row together with the large values that a query selects.
  private func size(of row: KeyedRow, in query: Query, _ layout: TableLayout) throws -> Int {
    try query.largeValues(of: row, layout).reduce(row.row.count) { $0 + $1.pointer.byteCount }
  }

  /// Returns nil unless some of the rows have values outside of them. Each row has the key at its position.
  private func readAhead(
    for rows: some Sequence<[UInt8]?>, keys: some Sequence<[UInt8]>, of query: Query, _ layout: TableLayout
  ) throws -> ChunkReadAhead? {
    var readAhead: ChunkReadAhead?
    for case (let key, let row?) in zip(keys, rows) where row.withBytes(PointerRow.isFormat(ofRow:)) {
      let values = try query.largeValues(of: KeyedRow(key: key, row: row), layout)
      if readAhead == nil { readAhead = ChunkReadAhead() }
      readAhead?.expect(values.map { $0.pointer }, in: query.routes?[key].layout ?? layout)
    }
    return readAhead
  }

  private func append(
    _ row: KeyedRow, in query: Query, _ layout: TableLayout, readAhead: ChunkReadAhead? = nil, to body: inout [UInt8]
  ) throws {
    if let routes = query.routes {
      try routes[row.key].append(
        row, of: query.table, columns: query.columns, as: query.format, from: source, readAhead: readAhead, to: &body)
    } else {
      try query.table.append(
        row, in: layout, columns: query.columns, as: query.format, from: source, readAhead: readAhead, to: &body)
    }
    // A message to another node has a limit, and so has one that the lane converts for gRPC.
    guard body.count > TableLimits.pageBytesMax, query.format == .typed || call.request.client == nil else { return }
    throw Rejection(
      .tooLarge,
      "The row has more than \(TableLimits.pageBytesMax) bytes. Select fewer columns, or read it with SQL or with "
        + "an HTTP request outside a transaction.", table: query.table.descriptor.name)
  }

  private func combined(_ queries: [Query], of lookups: [Operation]) throws -> Reply {
    var bodies: [[UInt8]] = []
    for query in queries {
      let reply = try read(query, after: bodies.reduce(0) { $0 + $1.count })
      guard reply.problem == nil else { return reply }
      bodies.append(reply.body)
    }
    return Reply(outcome: .result, body: lookups.combine(bodies: bodies))
  }

  // MARK: - Parsing

  /// The node knows only the layout of the storage, and gRPC may have used that of the table's description.
  private func isEncodedForStorage(_ read: Operation) -> Bool {
    guard case .read(let typed) = read else { return true }
    return call.find(typed.table.name)?.typedStorage?.layoutHash == typed.table.layoutHash
  }

  private func routes(of table: RowTable) throws -> RowRoutes? {
    table.isPartitioned ? try call.routes(of: table) : nil
  }

  private func query(_ read: Operation) throws -> Query {
    func columns(_ table: RowTable, _ text: [UInt8]?) throws -> [Int] {
      try text.map { try $0.withBytes(table.facade.projection) } ?? permit.defaultPositions(of: table)
    }
    switch read {
    case .get(let path, let names):
      let table = try call.table(path.table)
      return Query(
        routes: try routes(of: table), table: table, columns: try columns(table, names), format: .json,
        target: .row(try table.key(path: path.key)))
    case .scan(let scan):
      let table = try call.table(scan.table)
      return Query(
        routes: try routes(of: table), table: table, columns: try columns(table, scan.columns),
        format: scan.lines ? .lines : .json,
        target: .page(scan))
    case .lookup(let body): return try query(lookup: body)
    case .read(let typed): return try query(typed)
    default: throw Problem(.invalidArgument, "This call cannot be used with this table.")
    }
  }

  private func query(lookup body: [UInt8]) throws -> Query {
    let request = try body.withBytes { try LookupRequest($0) }
    let table = try call.table(request.table)
    var columns = request.columns == nil ? permit.defaultPositions(of: table) : []
    for name in request.columns ?? [] { columns.append(try table.facade.projected(Array(name.utf8), after: columns)) }
    guard case .array(let elements) = try JSONValue.parse(Array(body[request.keys])) else {
      throw Rejection(.invalidJSON, "keys must be an array.")
    }
    guard elements.count <= TableLimits.lookupKeysMax else {
      throw Rejection(
        .tooLarge, "A lookup has at most \(TableLimits.lookupKeysMax) keys: split it.", table: request.table)
    }
    let keys = try elements.enumerated().map { position, element in
      do { return try table.key(json: element.bytes[...]) } catch let error as Rejection {
        throw error.of(operation: position)
      }
    }
    return Query(routes: try routes(of: table), table: table, columns: columns, format: .json, target: .rows(keys))
  }

  private func query(_ read: TypedRead) throws -> Query {
    let table = try call.table(read.table)
    let encoding = try table.encoding(of: read.table)
    let target: Query.Target
    switch read.target {
    case .row(let key): target = .row(try table.key(encoded: key, for: encoding))
    case .rows(let keys): target = .rows(try keys.map { try table.key(encoded: $0, for: encoding) })
    case .page(let typed):
      let scan = ScanQuery(typed, table: read.table.name)
      target = .page(scan, encoding.description.isSQL ? nil : try KeyRange(table.layout().stored, typed))
    }
    let columns = read.columns?.compactMap(table.facade.column(id:)) ?? permit.defaultPositions(of: table)
    return Query(routes: try routes(of: table), table: table, columns: columns, format: .typed, target: target)
  }

  // MARK: - Reading

  /// `earlier` is the size of the response so far, in bytes.
  private func read(_ query: Query, after earlier: Int) throws -> Reply {
    // The existence of a row and the cursor of a page reveal keys.
    try permit.require(.select, at: query.columns + query.table.keyPositions, of: query.table.descriptor)
    let layout = try query.layout()
    var reply = Reply(outcome: .result)
    switch query.target {
    case .page(let scan, let range): return try page(scan, in: range, of: query, layout)
    case .row(let values):
      guard let key = try query.stateKey(values, layout), let state = try states([key], of: query)[0],
        let row = state.row
      else {
        throw Self.rowNotFound
      }
      let found = KeyedRow(key: key, row: row)
      return try self.reply(
        with: found, ofSize: size(of: found, in: query, layout), etag: state.etag, to: query, layout)
    case .rows(let list):
      query.printer.openList(&reply.body)
      for (number, part) in try list.map({ try query.stateKey($0, layout) }).chunks(ofCount: Batch.sizeMax).enumerated()
      {
        let keys = part.compactMap(\.self)
        var found = try states(keys, of: query)[...]
        let chunks = try readAhead(for: found.lazy.map { $0?.row }, keys: keys, of: query, layout)
        for (position, key) in part.enumerated() {
          if number > 0 || position > 0 { query.printer.separate(&reply.body) }
          if let key, let row = found.removeFirst()?.row {
            try append(KeyedRow(key: key, row: row), in: query, layout, readAhead: chunks, to: &reply.body)
          } else {
            query.printer.appendMissing(to: &reply.body)
          }
          guard earlier + reply.body.count <= TableLimits.pageBytesMax else {
            throw Rejection(.tooLarge, "A lookup returns at most \(TableLimits.pageBytesMax) bytes: split it.")
          }
          guard earlier + reply.body.count <= bytesMax else { return .lookupTooLarge(for: bytesMax) }
        }
      }
      query.printer.closeList(cursor: nil, &reply.body)
    }
    return reply
  }

  /// Locks the definitions of the tables that store these keys, as SQL does before it locks rows. A row lock applies only to the
  /// present storage, which TRUNCATE or a rewrite would otherwise replace. Throws `CatalogReloaded`.
  private func lockTables(of keys: [[UInt8]], _ query: Query) throws {
    let table = query.table.descriptor
    guard !keys.isEmpty, !table.isImplicit else { return }
    let catalog = transaction.stored
    if let routes = query.routes {
      let partitions: [RowPartition] = keys.map { routes[$0] }
      // `keyShare` would admit a new partition for a key that has none.
      let mode: LockMode = partitions.allSatisfy(\.isLeaf) ? .keyShare : .share
      try PartitionLocker(call).lock([(table: table.oid, leaves: partitions.map { $0.descriptor })], mode)
    } else {
      try transaction.lockDescriptors([table.oid], .keyShare)
    }
    guard transaction.stored === catalog else { throw CatalogReloaded() }
  }

  /// Returns nil for a row that a policy hides. Such a row is not locked. This is the only function through which a read locks rows.
  private func states(_ keys: [[UInt8]], of query: Query) throws -> [RowState?] {
    if call.request.transaction?.lock != nil { try lockTables(of: keys, query) }
    let read = call.request.transaction?.lock.map(SessionRead.locked) ?? .snapshot
    guard permit.isRestricted else { return try transaction.storage.inspect(keys, read) }
    var states = try visibleStates(keys, of: query, .snapshot, from: .snapshot)
    guard call.request.transaction?.lock != nil else { return states }
    let positions: [Int] = keys.indices.filter { states[$0] != nil }
    let locked = try visibleStates(positions.map { keys[$0] }, of: query, read, from: .lockedRow)
    for (position, state) in zip(positions, locked) { states[position] = state }
    return states
  }

  private func visibleStates(
    _ keys: [[UInt8]], of query: Query, _ read: SessionRead, from source: LargeValueReader.Source
  ) throws -> [RowState?] {
    let event: PolicyEvent = call.request.transaction?.lock == nil ? .select : .update
    return try zip(keys, transaction.storage.inspect(keys, read)).map { (key: [UInt8], state: RowState) -> RowState? in
      guard let row = state.row else { return state }
      let violation = try permit.violation(
        by: KeyedRow(key: key, row: row), of: query.table, in: query.routes?[key], for: event, from: source)
      return violation == nil ? state : nil
    }
  }

  /// Returns a page of a table's or an index's entries without those of hidden rows. The rest starts after a visible row, so neither
  /// the cursor nor the size of the page depends on a hidden one.
  private func visiblePage(_ range: KeyRange, limit: Int, of query: Query, isIndex: Bool) throws -> (
    [KeyedRow], KeyRange?
  ) {
    var visible: [KeyedRow] = []
    var bytes = 0
    var next: KeyRange? = range
    while let part = next, !part.isEmpty {
      let (entries, rest) = try transaction.storage.execute([.scan(part, limit: Self.testedRows, .ifSerializable)])[0]
        .page
      let keys: [[UInt8]] = try entries.map { isIndex ? try query.table.layout().rowKey(in: $0) : $0.key }
      for (entry, state) in zip(entries, try visibleStates(keys, of: query, .snapshot, from: .snapshot))
      where state?.row != nil {
        visible.append(entry)
        bytes += entry.row.count
        if visible.count >= limit || bytes >= Self.pageBytes {
          return (visible, range.rest(after: range.through(entry.key)))
        }
      }
      next = rest
    }
    return (visible, nil)
  }

  private func page(_ scan: ScanQuery, in known: KeyRange?, of query: Query, _ primary: TableLayout) throws -> Reply {
    let table = query.table
    let (index, types) = try Self.order(of: scan, in: table, call)
    if let routes = query.routes {
      let leaves = try PartitionScan(scan, index: index, types: types, routes, call.statement)
      return try page(leaves, limit: limit(of: scan, using: index, table), of: query, primary)
    }
    let layout = try transaction.layout(of: table.descriptor, index: index)
    let range = try known ?? Self.range(scan, types: types, table, layout)
    let limit = try limit(of: scan, using: index, table)
    var entries: [KeyedRow] = []
    var rest: KeyRange?
    if permit.isRestricted {
      (entries, rest) = try visiblePage(range, limit: limit, of: query, isIndex: index != nil)
    } else if !range.isEmpty {
      (entries, rest) = try transaction.storage.execute([.scan(range, limit: limit, .ifSerializable)])[0].page
    }
    call.node.charge(work: 4 * entries.count)
    let keys = try entries.map { index == nil ? $0.key : try primary.rowKey(in: $0) }
    return try page(with: keys, rows: index == nil ? entries.map(\.row) : [], of: query, primary) { count in
      if count < keys.count { rest = range.rest(after: range.through(entries[count - 1].key)) }
      guard let rest else { return nil }
      guard table.isBeingRewritten, table.typed == nil else { return ScanCursor(rest).encoded(layout.stored) }
      return PortableCursor(range: SuffixRange(rest, in: layout)).encoded(
        signature: PortableCursor.signature(of: layout, types: types))
    }
  }

  /// Like the other `page`, for a partitioned table. As in `visiblePage`, the result does not depend on hidden rows.
  private func page(_ scan: PartitionScan, limit: Int, of query: Query, _ primary: TableLayout) throws -> Reply {
    let merge = PartitionMerge(scan, rows: permit.isRestricted ? Self.testedRows : limit, call)
    var entries: [PartitionMerge.Entry] = []
    var visible = ArraySlice<PartitionMerge.Entry>()
    func next() throws -> PartitionMerge.Entry? {
      guard permit.isRestricted else { return try merge.next() }
      while visible.isEmpty {
        var part: [PartitionMerge.Entry] = []
        var partBytes = 0
        while part.count < Self.testedRows, partBytes < Self.pageBytes, let entry = try merge.next() {
          part.append(entry)
          partBytes += entry.stored.count
        }
        guard !part.isEmpty else { return nil }
        let states = try visibleStates(part.map { $0.rowKey }, of: query, .snapshot, from: .snapshot)
        visible = zip(part, states).filter { $0.1?.row != nil }.map { $0.0 }[...]
      }
      return visible.removeFirst()
    }
    var bytes = 0
    var isFull = false
    while !isFull, let entry = try next() {
      entries.append(entry)
      bytes += entry.stored.count
      isFull = entries.count == limit || bytes >= Self.pageBytes
    }
    let hasRest = isFull && (permit.isRestricted || merge.mayHaveMore)
    let rows: [[UInt8]?] = scan.index == nil ? entries.map { $0.stored } : []
    return try page(with: entries.map { $0.rowKey }, rows: rows, of: query, primary) { count in
      hasRest || count < entries.count ? scan.cursor(after: entries.prefix(count)) : nil
    }
  }

  /// Also checks that the user may read the columns of the index.
  private func limit(of scan: ScanQuery, using index: IndexDescriptor?, _ table: RowTable) throws -> Int {
    let limit = try scan.withParameters { try ReadWriter.limit($0.limit, table.facade) }
    try permit.require(
      .select, at: (index?.usedColumns ?? []).map(table.descriptor.position(ofColumn:)), of: table.descriptor)
    return limit
  }

  /// Prints the rows with these keys, as far as they fit into a page.
  ///
  /// - Parameter known: The rows at the snapshot, or empty if they have not been read.
  /// - Parameter cursorAfter: Gets the number of keys that the page covers, which is at least one if there are any.
  private func page(
    with keys: [[UInt8]], rows known: [[UInt8]?], of query: Query, _ primary: TableLayout,
    cursorAfter: (Int) -> [UInt8]?
  ) throws -> Reply {
    var reply = Reply(outcome: .result)
    var rows = call.request.transaction?.lock == nil ? known[...] : []
    var chunks = try readAhead(for: rows, keys: keys, of: query, primary)
    var count = 0
    var covered = 0
    query.printer.openList(&reply.body)
    for key in keys {
      guard count == 0 || reply.body.count < min(bytesMax, Self.pageBytes) else { break }
      if rows.isEmpty {
        rows = try states(Array(keys[covered...].prefix(256)), of: query).map { $0?.row }[...]
        chunks = try readAhead(for: rows, keys: keys[covered...], of: query, primary)
      }
      if let stored = rows.removeFirst() {
        let row = KeyedRow(key: key, row: stored)
        if count > 0, (query.routes?[key].layout ?? primary).hasPointers(stored),
          try size(of: row, in: query, primary) > Self.pageBytes
        {
          break
        }
        if count > 0 { query.printer.separate(&reply.body) }
        try append(row, in: query, primary, readAhead: chunks, to: &reply.body)
        count += 1
      }
      covered += 1
    }
    let cursor = cursorAfter(covered)
    query.printer.closeList(cursor: cursor, &reply.body)
    if query.format != .json { reply.cursor = cursor }
    return reply
  }

  /// Returns the secondary index of a scan, if it has one, and the types of the columns by which it is ordered.
  static func order(of scan: ScanQuery, in table: RowTable, _ call: RowCall) throws -> (
    index: IndexDescriptor?, types: [SQLType]
  ) {
    guard let index = try scan.index.flatMap({ try secondaryIndex($0, of: table.descriptor) }) else {
      return (nil, table.keyTypes)
    }
    let keys = try call.statement.definitionPrinter.keys(of: index, in: table.descriptor, isPretty: false)
    return (index, keys.map(\.type))
  }

  /// Returns nil for the primary key.
  private static func secondaryIndex(_ name: String, of table: TableDescriptor) throws -> IndexDescriptor? {
    let usable = table.allIndexes.filter { $0.method == .btree && $0.isValid }
    guard let index = usable.first(where: { $0.name === name }) else {
      throw Rejection(
        .invalidArgument,
        "Table \(table.name) has no ordered index \(name). It has: \(usable.map(\.name).joined(separator: ", ")).")
    }
    return index.storage == nil ? nil : index
  }

  /// Returns a bound of a scan as a path.
  static func path(of bound: [UInt8], in scan: ScanQuery, keyCount: Int, _ table: RowTable) throws -> [UInt8] {
    try scan.hasTextBounds
      ? bound.withBytes { try KeyRange.pathKey(textBound: $0, of: table.facade, keyCount: keyCount) } : bound
  }

  /// Whether the last value of a prefix with this many also matches the values that start with it. A hashed value must be complete.
  static func isOpenEnded(prefixOf count: Int, types: [SQLType], _ layout: TableLayout) -> Bool {
    [.text, .varchar, .bytea].contains(types[count - 1]) && (count > 1 || !layout.hasBuckets)
  }

  static func range(_ scan: ScanQuery, types: [SQLType], _ table: RowTable, _ layout: TableLayout) throws -> KeyRange {
    if let typed = table.typed, layout.index?.storage == nil {
      return try scan.withParameters { try KeyRange(typed.facade(of: layout.stored), $0) }
    }
    func values(_ bound: [UInt8]) throws -> [Datum] {
      try table.values(path: path(of: bound, in: scan, keyCount: types.count, table), as: types)
    }
    func key(_ values: [Datum]) throws -> [UInt8] {
      guard let key = layout.keyPrefix(values) else {
        throw Rejection(.tooLarge, "A key has at most \(TableLimits.keyBytesMax) bytes.")
      }
      return key
    }
    if layout.hasBuckets, scan.start != nil || scan.end != nil {
      let firsts = try [scan.start, scan.end, scan.prefix].compactMap { try $0.map { try key([values($0)[0]]) } }
      guard firsts.count > 1, Set(firsts).count == 1 else { throw KeyRange.unorderedBounds(in: table.facade) }
    }
    var range = layout.wholeRange
    if let start = scan.start { range.narrow(from: try key(values(start))) }
    if let end = scan.end { range.narrow(to: try key(values(end))) }
    if let prefix = try scan.prefix.map(values), let last = prefix.last {
      let exact = try key(prefix)
      let leading = try key(prefix.dropLast())
      var bounds = (exact, prefixEnd(exact))
      if isOpenEnded(prefixOf: prefix.count, types: types, layout) {
        guard layout.index?.columns[prefix.count - 1].collator == nil else {
          throw SQLError.unsupported("a prefix of a column that has a linguistic collation", hint: "Use start and end.")
        }
        let next =
          last.bytes.allSatisfy { $0 == 0xFF } ? nil : try key(prefix.dropLast() + [.bytes(prefixEnd(last.bytes))])
        let isReversed = layout.index?.columns[prefix.count - 1].isDescending == true
        bounds = isReversed ? (next.map(prefixEnd) ?? leading, prefixEnd(exact)) : (exact, next ?? prefixEnd(leading))
      }
      range.narrow(from: bounds.0)
      range.narrow(to: bounds.1)
    }
    try scan.withParameters { parameters in
      let cursor = try parameters.cursor.map { text -> ScanCursor in
        let name = table.descriptor.name
        guard PortableCursor.isOne(text) else { return try ScanCursor(text, layout.stored, name: name) }
        let signature = PortableCursor.signature(of: layout, types: types)
        return ScanCursor(try PortableCursor.decoding(text, signature: signature, of: name).range.keys(in: layout))
      }
      try range.resume(at: cursor, isDescending: KeyRange.isDescending(parameters.order, table.facade), table.facade)
    }
    return range
  }
}

extension ScanQuery {
  init(_ typed: TypedRead.Scan, table: String) {
    self.init(table: table)
    start = typed.start
    end = typed.end
    prefix = typed.prefix
    cursor = typed.cursor
    limit = Array(String(typed.limit).utf8)
    order = typed.isDescending ? Array("desc".utf8) : nil
  }
}

extension Operation {
  var readsOneRow: Bool {
    switch self {
    case .get: true
    case .read(let read): if case .row = read.target { true } else { false }
    default: false
    }
  }
}
