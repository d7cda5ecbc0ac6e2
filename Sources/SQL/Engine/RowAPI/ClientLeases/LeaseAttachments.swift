import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLCatalog
import FSSQLExecutor
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// The rows that are attached to one lease, within the transaction of a call (Docs/Decisions/0223).
///
///     count/ID       database 4 | count 4     the number of entries in the list. Its lock orders attaching and deleting
///     list/ID/ROW    table 4 | key as JSON    a row that has been attached, and may still be. ROW is a hash of this value
///     row/ROW        a `LeaseClaim`           the lease to which the row was last attached
///
/// A claim is written in the same transaction as its row, so both have the same etag. Any later write of the row thus detaches it,
/// and no other writer has to know about leases.
///
/// The table is the one that the write has named, also if it is partitioned. So an entry still finds its row when that has moved to other
/// storage, and only the claim knows the storage in which the row was attached.
///
/// Locks are taken in this order: count, claims, list. A writer has locked its own rows before.
struct LeaseAttachments {
  /// An entry of the list.
  struct Entry {
    let table: OID
    let key: [UInt8]
    /// The part of the keys that identifies the row.
    let name: String

    var claimKey: String { ClientLeaseTable.claimPrefix + name }
    var value: [UInt8] { LeaseAttachments.bytes(of: table) + key }
  }

  struct Count {
    var database: OID
    var entries: Int
  }

  /// A listed row whose table exists.
  struct Row {
    let entry: Entry
    let location: RowLocation

    var table: RowTable { location.table }
    var key: [UInt8] { location.key }
  }

  let id: ClientLeaseID
  private let call: RowCall
  private let leases: ServiceTable
  private let largeValues = LargeValueReader()

  /// The work that is counted for each row (`WorkCounter`).
  static let rowWork = 512
  /// The start of the keys of all lists.
  static let listsPrefix = "list/"

  /// Returns nil if no lease has ever been granted.
  init?(of id: ClientLeaseID, _ call: RowCall) throws {
    if ServiceTable(ClientLeaseTable.name, call.node) == nil { try call.node.perform(.refreshDirectory) }
    guard let leases = ServiceTable(ClientLeaseTable.name, call.node) else { return nil }
    self.id = id
    self.call = call
    self.leases = leases
  }

  private var storage: StorageTransaction { call.currentTransaction.storage }
  private var countKey: String { "count/\(id)" }
  private var listPrefix: String { "\(Self.listsPrefix)\(id)/" }

  private static func bytes(of number: UInt32) -> [UInt8] { withUnsafeBytes(of: number.littleEndian) { Array($0) } }

  // MARK: - The lease and its count

  /// Reads the latest state of the lease and of its count, outside the transaction.
  func readLatest() throws -> (record: ClientLeaseRecord?, count: Count?) {
    let keys = [ClientLeaseTable.key(of: id), countKey].map(leases.key)
    let values = try call.node.perform(.getLatest(keys)).rows.map { row in
      row.map { Array(KeyValueTable.value(in: $0)) }
    }
    return (values[0].flatMap(ClientLeaseRecord.init(value:)), Self.count(in: values[1]))
  }

  /// Returns nil if no row has been attached.
  func lockCount() throws -> Count? {
    let lock = SessionLock(.update, ignoresSnapshot: true)
    return Self.count(in: try storage.lock([leases.key(countKey)], lock)[0].map { Array(KeyValueTable.value(in: $0)) })
  }

  private static func count(in value: [UInt8]?) -> Count? {
    guard let value else { return nil }
    return try? decode(value) { (reader) throws(DecodeError) in
      Count(database: try reader.read(), entries: Int(try reader.read(UInt32.self)))
    }
  }

  func write(_ count: Count) throws {
    try leases.write([(countKey, Self.bytes(of: count.database) + Self.bytes(of: UInt32(count.entries)))], in: storage)
  }

  /// Deletes the lease itself, whose list must be empty.
  func deleteLease() throws { try leases.write([(countKey, nil), (ClientLeaseTable.key(of: id), nil)], in: storage) }

  // MARK: - Attaching

  /// Attaches rows that the transaction has just written. Returns the number of entries that the list has gained.
  func attach(_ rows: [(location: RowLocation, row: KeyedRow)]) throws -> Int {
    var claims: [(key: String, value: [UInt8]?)] = []
    var listed: [(key: String, value: [UInt8]?)] = []
    for (location, row) in rows {
      call.node.charge(work: Self.rowWork)
      let table = location.table
      let values = try values(of: row, at: location)
      let entry = entry(table: table.descriptor.oid, key: try keyJSON(of: values, table))
      guard try entry.location(in: table, routes: call.routes(of:))?.key == row.key else {
        throw Problem(
          .notSupported, "A row with this key cannot be attached to a lease, because JSON cannot express it.")
      }
      var columns = try hashes(of: values, table)
      if table.descriptor.rowSecurity.isEnabled { columns += try digest(of: values, at: table.allPositions, table) }
      let claim = LeaseClaim(
        lease: id, isRestored: false, storage: LeaseClaim.storageHash(at: location), columns: columns)
      claims.append((entry.claimKey, claim.value))
      listed.append((listPrefix + entry.name, entry.value))
    }
    try leases.write(claims, in: storage)
    let added = zip(listed, try leases.lock(listed.map(\.key), in: storage)).filter { $0.1 == nil }.map { $0.0 }
    try leases.write(added, in: storage)
    return added.count
  }

  private func entry(table: OID, key: [UInt8]) -> Entry {
    Entry(table: table, key: key, name: Self.name(ofRow: key, in: table, database: call.database.oid))
  }

  /// Returns an `Entry.name`.
  static func name(ofRow key: [UInt8], in table: OID, database: OID) -> String {
    let hash = Digest.sha256(Self.bytes(of: database) + Self.bytes(of: table) + key)
    return Hex.encode(hash.prefix(16))
  }

  private func json(of values: [Datum], at positions: [Int], _ table: RowTable) throws -> [UInt8] {
    var json = [UInt8(ascii: "[")]
    for position in positions {
      if json.count > 1 { json.append(UInt8(ascii: ",")) }
      try table.value(values[position], at: position).appendJSON(to: &json)
    }
    return json + [UInt8(ascii: "]")]
  }

  /// As in a batch, only a composite key is an array.
  private func keyJSON(of values: [Datum], _ table: RowTable) throws -> [UInt8] {
    let list = try json(of: values, at: table.keyPositions, table)
    return table.keyPositions.count == 1 ? Array(list.dropFirst().dropLast()) : list
  }

  /// Returns the values of the latest version of a row, including the large ones. They are paid for until the next call.
  private func values(of row: KeyedRow, at location: RowLocation) throws -> [Datum] {
    largeValues.release()
    let values = try largeValues.decode(
      key: row.key, row: row.row, in: location.layout(), from: .lockedRow, call.statement)
    return location.partition?.columns.forTable(values) ?? values
  }

  private func hashes(of values: [Datum], _ table: RowTable) throws -> [LeaseClaim.Column] {
    try table.allPositions.map { position in
      let json = try json(of: values, at: [position], table)
      call.node.charge(work: json.count / 8)
      return LeaseClaim.Column(id: table.descriptor.columns[position].id, hash: json.withBytes { stableHash($0) })
    }
  }

  /// Returns the first 128 bits of the SHA-256 of some values.
  private func digest(of values: [Datum], at positions: [Int], _ table: RowTable) throws -> [LeaseClaim.Column] {
    let json = try json(of: values, at: positions, table)
    call.node.charge(work: json.count / 8)
    let hash = Array(Digest.sha256(json))
    return [0, 8].map { offset in
      LeaseClaim.Column(id: LeaseClaim.digestID, hash: hash.withBytes { $0.littleEndian(offset, as: UInt64.self) })
    }
  }

  // MARK: - Finding the attached rows

  /// Reads the list at the transaction's snapshot.
  func entries() throws -> [Entry] {
    var entries: [Entry] = []
    try storage.scan(leases.range(listPrefix), .never) { rows in
      entries += rows.compactMap { Entry(listed: $0, in: leases) }
    }
    return entries
  }

  /// Looks up the tables of entries in the transaction's catalog, and leaves out those of dropped tables.
  func rows(of entries: [Entry]) throws -> [Row] {
    // Never iterated.
    var tables: [OID: RowTable] = [:]
    let partitions = RowPartitionCache()
    return try entries.compactMap { entry in
      call.node.charge(work: Self.rowWork)
      guard let descriptor = call.catalog.stored.table(entry.table) else { return nil }
      let table = try tables[entry.table] ?? RowTable(descriptor, call.statement)
      tables[entry.table] = table
      table.partitionCache = partitions
      return try entry.location(in: table, routes: call.routes(of:)).map { Row(entry: entry, location: $0) }
    }
  }

  /// Returns those of the rows that are still attached. Any other stays detached until it is attached to this lease again.
  func attached(among rows: [Row]) throws -> [Row] {
    let states = try storage.inspect(rows.map(\.key), .latest)
    let claims = try storage.inspect(rows.map { leases.key($0.entry.claimKey) }, .latest)
    var versions = ClaimedVersions(call.currentTransaction)
    var found: [Row] = []
    for (position, row) in rows.enumerated() {
      if try isAttached(row, states[position], claim: claims[position], &versions) { found.append(row) }
    }
    return found
  }

  private func isAttached(_ row: Row, _ state: RowState, claim claimState: RowState, _ versions: inout ClaimedVersions)
    throws -> Bool
  {
    #if PLANTED_BUGS
      if PlantedBug.clientLeaseDeletesReplacedRow.isPlanted { return state.row != nil }
    #endif
    guard let stored = state.row, let claim = LeaseClaim.of(claimState), claim.lease == id else { return false }
    switch try versions.verdict(on: state, at: row.location, claim, claimState) {
    case .unchanged: return true
    case .written: return false
    case .copied:
      return claim.hasValues(
        of: try hashes(of: values(of: KeyedRow(key: row.key, row: stored), at: row.location), row.table))
    }
  }

  /// Returns those of the attached rows that the lease's owner may delete. The session must act as that owner, and the rows must be locked.
  ///
  /// A row that has the values with which it was attached has passed the policies then. Any other was changed later in the same
  /// transaction, by whichever call or trigger, and is tested now.
  func deletable(among attached: [Row]) throws -> [Row] {
    guard attached.contains(where: { $0.table.descriptor.rowSecurity.isEnabled }) else { return attached }
    let states = try storage.inspect(attached.map(\.key), .latest)
    let claims = try storage.inspect(attached.map { leases.key($0.entry.claimKey) }, .latest)
    let restrictions = RowRestrictions(call.access, call.statement)
    return try attached.indices.filter { position in
      let location = attached[position].location
      let table = location.table
      guard table.descriptor.rowSecurity.isEnabled else { return true }
      guard let stored = states[position].row, let claim = LeaseClaim.of(claims[position]) else { return false }
      let row = KeyedRow(key: attached[position].key, row: stored)
      return try wasTested(row, at: location, claim)
        || restrictions.violation(by: row, of: table.descriptor, in: location.layout(), for: .delete, from: .lockedRow)
          == nil
    }.map { attached[$0] }
  }

  /// Whether a row has the values that it had when it was attached. Columns that have been added since do not count.
  private func wasTested(_ row: KeyedRow, at location: RowLocation, _ claim: LeaseClaim) throws -> Bool {
    let table = location.table
    let values = try values(of: row, at: location)
    guard !claim.digest.isEmpty else { return claim.hasValues(of: try hashes(of: values, table)) }
    let ids = Set(claim.columns.map(\.id))
    let positions = table.allPositions.filter { ids.contains(table.descriptor.columns[$0].id) }
    return try claim.digest == digest(of: values, at: positions, table)
  }

  /// Removes entries from the list, and those of their claims that no other lease has taken over.
  func remove(_ entries: [Entry]) throws {
    let keys = entries.map(\.claimKey)
    try leases.lock(keys, in: storage)
    let claims = try storage.inspect(keys.map(leases.key), .latest)
    let own = zip(keys, claims).filter { LeaseClaim.of($0.1)?.lease == id }.map { $0.0 }
    try leases.write((own + entries.map { listPrefix + $0.name }).map { ($0, nil) }, in: storage)
  }
}

extension LeaseAttachments.Entry {
  /// Decodes a row of any lease's list. Returns nil if it is malformed.
  init?(listed row: KeyedRow, in leases: ServiceTable) {
    let listed = leases.decode(row)
    guard listed.value.count > 4, let name = listed.key.split(separator: "/").last else { return nil }
    let table: OID = listed.value.withBytes { $0.littleEndian(0, as: UInt32.self) }
    self.init(table: table, key: Array(listed.value[4...]), name: String(name))
  }

  /// Finds the row in the entry's table. Returns nil if the table's key has changed so that no row can have this one.
  func location(in table: RowTable, routes: (RowTable) throws -> RowRoutes) throws -> RowLocation? {
    guard let values = try? table.key(json: key[...]) else { return nil }
    // Unlike an invalid key, storage that this node does not know yet must be an error.
    let partition: RowPartition? = table.isPartitioned ? try routes(table).partition(for: values) : nil
    let layout = try partition?.layout ?? table.layout()
    return (try? layout.key(values)).map { RowLocation(table: table, partition: partition, key: $0) }
  }
}

extension LeaseClaim {
  /// Returns the `storage` of a claim on the row.
  static func storageHash(at location: RowLocation) -> UInt32 {
    let name = location.holder.storage
    return UInt32(truncatingIfNeeded: Array(name.utf8).withBytes { stableHash($0) })
  }
}
