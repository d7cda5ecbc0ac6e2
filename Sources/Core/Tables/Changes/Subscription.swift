import FSEncoding
import FSPrimitives
import FSSchema

/// A consumer's claim on the changes of one table or of all tables. It is a row of `fs_subscriptions`.
/// Users know a named one as a *bookmark* (Docs/Decisions/0247).
///
/// A named subscription lasts until it is dropped, and its consumer moves the cursor. Feeds without one share a
/// *temporary* subscription for their table, which they renew, and whose cursor follows them at a distance.
///
/// The subscription of a replication slot covers the tables of one SQL database, which is part of its name
/// (Docs/Decisions/0151). So does that of a table whose rows are, or will be, in other stored tables (Docs/Decisions/0339).
package struct Subscription: Hashable, Sendable {
  package var name: String
  /// Nil stands for all tables, including future ones.
  package var table: TableID?
  package var owner: String
  package var createdAt: Timestamp
  /// The changes after this timestamp are retained.
  package var cursor: Timestamp
  /// Whether it covers all tables of the SQL database of `table`, including future ones. It needs cluster version 4.
  package var coversDatabase = false
  var lease: Lease?

  /// The state of a temporary subscription. Times are milliseconds on the system shard's clock.
  struct Lease: Hashable, Sendable {
    /// The lowest position that a feed has reported since `since`. It becomes the cursor one period later.
    var lowest: Timestamp
    var since: UInt64
    var until: UInt64
  }

  package static let countMax = 1_024

  package var isTemporary: Bool { lease != nil }

  package var isForSlot: Bool { Self.isSlotName(name) }

  package func covers(_ id: TableID, in catalog: Catalog) -> Bool {
    guard isForSlot || coversDatabase else { return table ?? id == id }
    return catalog.table(id).map { covers($0.description, in: catalog) } ?? false
  }

  func covers(_ description: TableDescription, in catalog: Catalog) -> Bool {
    guard isForSlot || coversDatabase else { return table ?? description.id == description.id }
    let group = description.owningDatabase ?? KeyValueTable.defaultDatabase
    guard coversDatabase else { return slotDatabase.elementsEqual(group.utf8) }
    guard let own = table.flatMap(catalog.table)?.description else { return false }
    return Name(own.owningDatabase ?? KeyValueTable.defaultDatabase) == Name(group)
  }

  /// Whether both belong to slots of one database.
  package func sharesDatabase(with other: Subscription) -> Bool {
    isForSlot && other.isForSlot && slotDatabase.elementsEqual(other.slotDatabase)
  }

  private var slotDatabase: Substring.UTF8View { name.utf8.drop { $0 != UInt8(ascii: "@") }.dropFirst() }

  private static var slotPrefix: String { "fs_slot_" }

  private static var allTablesPrefix: String { slotPrefix + "x" }

  /// The database of a slot whose consumer gets all tables, whether or not they are published (Docs/Decisions/0238).
  package var databaseWithAllTables: String? {
    name.utf8.starts(with: Self.allTablesPrefix.utf8) ? String(decoding: slotDatabase, as: UTF8.self) : nil
  }

  /// `group` is the colocation group of the slot's database.
  package static func slotName(id: UInt64, group: String, hasAllTables: Bool = false) -> String {
    "\(hasAllTables ? allTablesPrefix : slotPrefix)\(String(id, radix: 16))@\(group)"
  }

  package static func isSlotName(_ name: String) -> Bool { name.utf8.starts(with: slotPrefix.utf8) }

  package static func temporaryName(for table: TableID?, coversDatabase: Bool = false) -> String {
    "fs_watch_\(table?.rawValue ?? 0)" + (coversDatabase ? "_database" : "")
  }

  /// Whether a user may give a subscription this name.
  package static func isValidName(_ name: String) -> Bool { Name(name).isValid && !Name(name).isReserved }
}

// MARK: Row encoding

extension Subscription {
  var key: [Value] { [.string(name)] }

  var row: [Value] {
    let sign: Int64 = coversDatabase ? -1 : 1
    let tableColumn: Value = table.map { .int64(sign * Int64($0.rawValue)) } ?? .null
    let numbers = [createdAt.rawValue, cursor.rawValue, lease?.lowest.rawValue, lease?.since, lease?.until]
    return [.string(owner), tableColumn] + numbers.map { $0.map { .int64(Int64($0)) } ?? .null }
  }

  /// Decodes a row. Returns nil if it is malformed.
  init?(key: [Value], row: [Value]) {
    guard let name = key[0].stringValue, let owner = row[0].stringValue, let createdAt = row[2].count,
      let cursor = row[3].count
    else { return nil }
    self.init(name: name, table: nil, owner: owner, createdAt: Timestamp(createdAt), cursor: Timestamp(cursor))
    if case .int64(let number) = row[1] {
      table = UInt32(exactly: number.magnitude).map { TableID($0) }
      coversDatabase = number < 0
    }
    if let lowest = row[4].count, let since = row[5].count, let until = row[6].count {
      lease = Lease(lowest: Timestamp(lowest), since: since, until: until)
    }
    guard self.row == row else { return nil }
  }
}

/// A change to the subscriptions, or to a dropped table that they retain. The system shard applies it.
///
///     1 | table 4 | sized name | sized owner        2 | table 4 | position 8 | period 4        3 | sized name | cursor 8
///     4 | sized name                                5 | table 4                                6 | table 4
///     7 | table 4 | sized name                      8 | table 4 | position 8 | period 4 | sized owner
///     9 | command 1, 2, 7 or 8                      10 | old table 4 | new table 4             11 | table 4 | sized name
///     31 | sized name | kind 1 | outcome
///
/// Table 0 stands for all tables, and position 0 for none. Command 9 sets `coversDatabase`, which needs a table and cluster version 4.
package enum SubscriptionCommand: Equatable, Sendable {
  /// Creates a named subscription whose cursor is the command's timestamp. The shards must be capturing already.
  case create(name: String, table: TableID?, owner: String, coversDatabase: Bool = false)
  /// Creates or renews a temporary subscription for `period` milliseconds. A feed must report its position at least once
  /// in each period. A new subscription counts against the share of `owner`, which needs cluster version 4.
  case renew(table: TableID?, position: Timestamp?, period: UInt32, owner: String? = nil, coversDatabase: Bool = false)
  /// Moves the cursor forward. An older cursor has no effect.
  case acknowledge(name: String, Timestamp)
  case drop(name: String)
  /// Starts a named subscription again on another table, like `create`.
  case move(name: String, to: TableID, coversDatabase: Bool = false)
  /// Makes the subscriptions of a table cover its database, and keeps their cursors. If the second table is another one, it takes the
  /// place of the first, and only named subscriptions are changed. It can be repeated, and needs cluster version 4.
  case redirect(from: TableID, to: TableID)
  /// Makes a named subscription cover only its table, if that is still this one. It needs cluster version 4.
  case narrow(name: String, to: TableID)
  /// Completes the drop of a table whose shards are all closed, and keeps its changes.
  case retain(TableID)
  /// Starts removing such a table.
  case release(TableID)
  /// Starts dropping a table whose `TableLock` has committed at this timestamp. It can be repeated.
  case replace(TableID, at: Timestamp)
  /// Updates a `BackupResult` of the subscription. It needs cluster version 4.
  case recordBackup(name: String, BackupResult.Kind, BackupResult.Outcome, destination: String)
  /// Like `replace` or, without a timestamp, a drop, but keeps the closed shards even without a subscription. It needs cluster version 4.
  case retire(TableID, replacedAt: Timestamp?)

  private static var databaseTag: UInt8 { 9 }

  /// Whether it sets or clears `Subscription.coversDatabase`, and so needs cluster version 4.
  package var changesCoverage: Bool {
    switch self {
    case .redirect, .narrow: true
    default: coversDatabase
    }
  }

  private var coversDatabase: Bool {
    switch self {
    case .create(_, let table, _, let covers), .renew(let table, _, _, _, let covers): covers && table != nil
    case .move(_, _, let covers): covers
    default: false
    }
  }

  package func encode(into writer: inout ByteWriter) {
    func write(_ tag: UInt8, _ table: TableID?) {
      writer.write(tag)
      writer.write(table?.rawValue ?? 0)
    }
    if coversDatabase { writer.write(Self.databaseTag) }
    switch self {
    case .create(let name, let table, let owner, _):
      write(1, table)
      writer.writeSized(name)
      writer.writeSized(owner)
    case .renew(let table, let position, let period, let owner, _):
      write(owner == nil ? 2 : 8, table)
      writer.writeTimestamp(position)
      writer.write(period)
      if let owner { writer.writeSized(owner) }
    case .acknowledge(let name, let cursor):
      writer.write(UInt8(3))
      writer.writeSized(name)
      writer.writeTimestamp(cursor)
    case .drop(let name):
      writer.write(UInt8(4))
      writer.writeSized(name)
    case .move(let name, let table, _):
      write(7, table)
      writer.writeSized(name)
    case .redirect(let old, let new):
      write(10, old)
      writer.write(new.rawValue)
    case .narrow(let name, let table):
      write(11, table)
      writer.writeSized(name)
    case .retain(let table): write(5, table)
    case .release(let table): write(6, table)
    case .replace(let table, let timestamp):
      write(77, table)
      writer.writeTimestamp(timestamp)
    case .recordBackup(let name, let kind, let outcome, let destination):
      writer.write(UInt8(31))
      writer.writeSized(name)
      writer.write(kind.rawValue)
      outcome.encode(into: &writer)
      writer.writeSized(destination)
    case .retire(let table, let timestamp):
      write(78, table)
      writer.writeTimestamp(timestamp)
    }
  }

  package init(from reader: inout ByteReader) throws(DecodeError) {
    func table() throws(DecodeError) -> TableID? {
      let number: UInt32 = try reader.read()
      return number == 0 ? nil : TableID(number)
    }
    func name() throws(DecodeError) -> String {
      let name = try reader.readText(limit: TableLimits.nameBytesMax)
      guard Subscription.isValidName(name) || name == LinkRecord.subscription || Subscription.isSlotName(name) else {
        throw .invalid("an invalid subscription name")
      }
      return name
    }
    var tag: UInt8 = try reader.read()
    let covers = tag == Self.databaseTag
    if covers { tag = try reader.read() }
    switch tag {
    case 1:
      let table = try table()
      self = .create(
        name: try name(), table: table, owner: try reader.readText(limit: TableLimits.pinOwnerBytesMax),
        coversDatabase: covers)
    case 2:
      self = .renew(
        table: try table(), position: try reader.readTimestamp(), period: try reader.read(), coversDatabase: covers)
    case 3: self = .acknowledge(name: try name(), try reader.readTimestamp() ?? .zero)
    case 4: self = .drop(name: try name())
    case 5: self = .retain(TableID(try reader.read()))
    case 6: self = .release(TableID(try reader.read()))
    case 7:
      guard let table = try table() else { throw .invalid("a subscription is moved to no table") }
      self = .move(name: try name(), to: table, coversDatabase: covers)
    case 8:
      self = .renew(
        table: try table(), position: try reader.readTimestamp(), period: try reader.read(),
        owner: try reader.readText(limit: TableLimits.pinOwnerBytesMax), coversDatabase: covers)
    case 10:
      guard let old = try table(), let new = try table() else { throw .invalid("a redirection lacks a table") }
      self = .redirect(from: old, to: new)
    case 11:
      guard let table = try table() else { throw .invalid("a subscription is narrowed to no table") }
      self = .narrow(name: try name(), to: table)
    case 31:
      let name = try name()
      guard let kind = BackupResult.Kind(rawValue: try reader.read()) else {
        throw .invalid("an unknown kind of result")
      }
      let outcome = try BackupResult.Outcome(from: &reader)
      let destination = try reader.readText(limit: BackupResult.destinationBytesMax)
      self = .recordBackup(name: name, kind, outcome, destination: destination)
    case 77:
      guard let table = try table(), let timestamp = try reader.readTimestamp() else { throw .truncated }
      self = .replace(table, at: timestamp)
    case 78:
      guard let table = try table() else { throw .truncated }
      self = .retire(table, replacedAt: try reader.readTimestamp())
    default: throw .invalid("an unknown command for subscriptions")
    }
    guard coversDatabase == covers else { throw .invalid("a command that cannot cover a database") }
  }
}

package enum SubscriptionResult: UInt8, Sendable {
  case done = 1
  case exists, notFound, tooMany
  /// The cursor is later than every timestamp that has been issued.
  case cursorInFuture
}

extension Catalog {
  package func subscription(named name: String) -> Subscription? { subscriptions.first { Name($0.name) == Name(name) } }

  /// Returns the oldest cursor among the subscriptions that cover the table, or nil if none does.
  package func oldestCursor(of table: TableID) -> Timestamp? {
    subscriptions.lazy.filter { $0.covers(table, in: self) }.map(\.cursor).min()
  }

  /// Like `oldestCursor(of:)`, for all tables of a user shard.
  package func oldestCursor(in shard: ShardID) -> Timestamp? {
    guard let own = self.shard(shard)?.table else { return nil }
    // A table that has been detached counts too, because this node may know of the detach before the shard's state does.
    return subscriptions.lazy.filter { $0.covers(own, in: self) || $0.table.flatMap { directory.parents[$0] } == own }
      .map(
        \.cursor
      )
      .min()
  }

  /// Whether the table has been dropped, or is being dropped, and is kept for its changes.
  package func isRetained(_ table: TableID) -> Bool {
    let index = retained.partition { $0 >= table }
    return index < retained.count && retained[index] == table
  }

  /// Whether an unfinished job may still change which shards have the table's rows.
  package func isResharding(_ table: TableID) -> Bool {
    jobs.contains { !$0.isOver && $0.changesSpans && ($0.detachedTable ?? shard($0.shard)?.table) == table }
  }
}
