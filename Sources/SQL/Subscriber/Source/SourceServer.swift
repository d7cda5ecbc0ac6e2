import FSPGClient
import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// A table as the subscription's publications have it.
struct SourceTable {
  let oid: OID?
  let name: Syntax.Name
  let isPartitioned: Bool
  var columns: [SubscribedTable.Column] = []
  /// The condition on the rows, in the source's SQL.
  var filter: String?
}

/// A replication connection to the source, and the commands and queries that a subscriber sends. They throw `PGError`.
final class SourceServer {
  let connection: PGConnection
  private let definition: SubscriptionDescriptor
  private var slot: String { definition.slot ?? "" }
  private var publicationList: String { definition.publications.map(PGQuoting.literal).joined(separator: ", ") }

  /// The text of values must not depend on the source's defaults. A policy must cause an error, and not hide rows.
  private static let settings = """
    SET DateStyle = ISO; SET IntervalStyle = postgres; SET TimeZone = 'UTC'; SET bytea_output = hex;
    SET extra_float_digits = 3; SET lc_monetary = 'C'; SET standard_conforming_strings = on; SET search_path = '';
    SET row_security = off; SET statement_timeout = 0; SET lock_timeout = 0; SET idle_in_transaction_session_timeout = 0
    """

  /// Each wait runs on a worker thread, and ends if the session is interrupted.
  init(_ definition: SubscriptionDescriptor, _ service: SubscriptionService, _ node: NodeClient) throws {
    self.definition = definition
    let text = try ConnectionVault.requireConnection(of: definition, service)
    var target = try PGConnectionString(text).confined(toFilesIn: service.filesDirectory)
    target["replication"] = "database"
    if target["application_name"]?.isEmpty != false { target["application_name"] = definition.name }
    for keyword in ["keepalives_idle", "keepalives_interval"] where target[keyword] == nil { target[keyword] = "10" }
    connection = try PGConnection(target) {
      node.leaveLane()
      try node.checkInterrupt()
    }
    guard connection.serverVersion >= 130_000 else { throw SQLError.unsupported("a source older than PostgreSQL 13") }
    guard connection.serverVersion >= 140_000 || !definition.isBinary else {
      throw SQLError.unsupported("the option binary with a source older than PostgreSQL 14")
    }
    try connection.query(Self.settings + (connection.serverVersion >= 170_000 ? "; SET transaction_timeout = 0" : ""))
  }

  /// Returns rows with at least `width` values, in which null is empty.
  private func rows(_ sql: String, width: Int) throws -> [[String]] {
    let rows = try connection.query(sql)
    guard rows.allSatisfy({ $0.count >= width }) else { throw SQLError.malformedMessage }
    return rows.map { row in row.map { $0 ?? "" } }
  }

  private static func lsn(_ text: String?) throws -> UInt64 {
    try LogSequenceNumber(text: Array((text ?? "").utf8)).position
  }

  // MARK: - Publications

  func missingPublications() throws -> [String] {
    let found = try rows("SELECT pubname FROM pg_publication WHERE pubname IN (\(publicationList))", width: 1)
    return definition.publications.filter { name in !found.contains { $0[0] === name } }
  }

  /// Throws 0A000 if two publications have different columns of a table.
  func tables() throws -> [SourceTable] {
    // Before version 18, `attnames` can list generated columns although they are never sent. A partition's changes are sent under
    // the name of its highest published ancestor. Row filters and column lists came with version 15.
    let hasFilters = connection.serverVersion >= 150_000
    let sql = """
      WITH published AS MATERIALIZED (
        SELECT p.*, c.oid AS id, c.relkind, c.relispartition FROM pg_publication_tables p
        JOIN pg_namespace n ON n.nspname = p.schemaname
        JOIN pg_class c ON c.relnamespace = n.oid AND c.relname = p.tablename
        WHERE p.pubname IN (\(publicationList)))
      SELECT p.schemaname, p.tablename, p.pubname, p.relkind, \(hasFilters ? "p.rowfilter" : "NULL"), a.attname,
        a.atttypid, a.atttypmod, p.id
      FROM published p LEFT JOIN pg_attribute a ON a.attrelid = p.id
        AND \(hasFilters ? "a.attname = ANY (p.attnames)" : "a.attnum > 0")
        AND NOT a.attisdropped \(connection.serverVersion < 180_000 ? "AND a.attgenerated = ''" : "")
      WHERE NOT p.relispartition OR NOT EXISTS (
        SELECT FROM pg_partition_ancestors(p.id) AS up (id)
        WHERE up.id::oid <> p.id AND up.id::oid IN (SELECT id FROM published))
      ORDER BY 1, 2, 3, a.attnum
      """
    var entries: [SourceTable] = []
    var previous: ArraySlice<String> = []
    for row in try rows(sql, width: 9) {
      if !row[..<3].elementsEqual(previous, by: { $0 === $1 }) {
        let name = Syntax.Name(schema: row[0], name: row[1])
        entries.append(
          SourceTable(oid: OID(row[8]), name: name, isPartitioned: row[3] == "p", filter: row[4].isEmpty ? nil : row[4])
        )
      }
      previous = row[..<3]
      guard let type = OID(row[6]), let modifier = Int32(row[7]) else { continue }
      entries[entries.count - 1].columns.append(SubscribedTable.Column(name: row[5], type: type, modifier: modifier))
    }
    return try Self.merge(entries)
  }

  /// Merges the adjacent entries that several publications have for one table. A row is published if any of them includes it.
  private static func merge(_ entries: [SourceTable]) throws -> [SourceTable] {
    var tables: [SourceTable] = []
    for entry in entries {
      guard let last = tables.last, last.name.quoted === entry.name.quoted else {
        tables.append(entry)
        continue
      }
      guard last.columns == entry.columns else {
        throw SQLError.unsupported("subscribing to different column lists of table \(entry.name.quoted)")
      }
      tables[tables.count - 1].filter = last.filter.flatMap { first in entry.filter.map { "\(first) OR \($0)" } }
    }
    return tables
  }

  // MARK: - Slots

  /// Returns the slot's first LSN.
  func createSlot() throws -> UInt64 {
    let snapshot = connection.serverVersion >= 150_000 ? "(SNAPSHOT 'nothing')" : "NOEXPORT_SNAPSHOT"
    let command = "CREATE_REPLICATION_SLOT \(PGQuoting.identifier(slot)) LOGICAL pgoutput \(snapshot)"
    return try Self.lsn(rows(command, width: 2).first?[1])
  }

  /// Waits until the slot is unused. Returns false if it does not exist.
  func dropSlot() throws -> Bool {
    do { try connection.query("DROP_REPLICATION_SLOT \(PGQuoting.identifier(slot)) WAIT") } catch let error as PGError
      where error.code == SQLState.undefinedObject.code
    {
      return false
    }
    return true
  }

  /// Checks that the slot continues exactly at the stored position, because the source would silently start later. It stores the
  /// slot's position if there is none yet, or if SKIP has accepted the gap. Throws 42704 or 55000.
  func verifyPosition(of target: TargetSession) throws {
    let startAgain = "For a complete copy, drop the subscription, truncate its tables, and create it again."
    var position = target.position
    guard let system = try rows("IDENTIFY_SYSTEM", width: 3).first else { throw SQLError.malformedMessage }
    guard position.system ?? system[0] == system[0], try position.lsn <= Self.lsn(system[2]) else {
      throw SQLError(
        .objectNotInPrerequisiteState, "the source is another server, or has lost transactions that were applied here",
        hint: "Check the connection string. " + startAgain)
    }
    let query = "SELECT confirmed_flush_lsn, wal_status FROM pg_replication_slots WHERE slot_name = "
    let found = try rows(query + PGQuoting.literal(slot), width: 2).first
    guard let found, found[1] != "lost" else {
      throw SQLError(
        found == nil ? .undefinedObject : .objectNotInPrerequisiteState,
        "replication slot \"\(slot)\" \(found == nil ? "does not exist" : "has been invalidated") at the source",
        hint: startAgain + " To continue without the lost changes, create the slot again.")
    }
    let confirmed = try Self.lsn(found[0])
    if confirmed > position.lsn, position.lsn > 0 {
      guard definition.skipLSN == confirmed else {
        throw SQLError(
          .objectNotInPrerequisiteState, "replication slot \"\(slot)\" is ahead of the subscription",
          detail: "The changes from \(position.lsn.asLSN) to \(confirmed.asLSN) are no longer available.",
          hint: startAgain + " To continue without them, run ALTER SUBSCRIPTION … SKIP (lsn = '\(confirmed.asLSN)').")
      }
      target.clearSkip()
    }
    position.lsn = max(position.lsn, confirmed)
    position.system = system[0]
    if position != target.position { try target.commit(position) }
  }

  func startReplication(at lsn: UInt64) throws {
    let names = PGQuoting.literal(definition.publications.map(PGQuoting.identifier).joined(separator: ","))
    let options = "proto_version '1', publication_names \(names)" + (definition.isBinary ? ", binary 'true'" : "")
    try connection.query("START_REPLICATION SLOT \(PGQuoting.identifier(slot)) LOGICAL \(lsn.asLSN) (\(options))")
  }

  // MARK: - The first copy

  /// Begins a transaction that sees exactly the commits below the returned LSN. The slot ends with the connection.
  func beginSnapshot(nonce: UInt64) throws -> UInt64 {
    try connection.query("BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ")
    let snapshot = connection.serverVersion >= 150_000 ? "(SNAPSHOT 'use')" : "USE_SNAPSHOT"
    let command = "CREATE_REPLICATION_SLOT filestore_copy_\(nonce) TEMPORARY LOGICAL pgoutput \(snapshot)"
    return try Self.lsn(rows(command, width: 2).first?[1])
  }

  /// Locks tables against schema changes. Throws 40001 if one was rewritten or replaced after the snapshot, in which it would
  /// then be empty. `pg_class` shows the snapshot, whereas the functions and the casts show the present.
  func lock(_ tables: [SourceTable]) throws {
    let names: [String] = tables.map { $0.name.quoted }
    try connection.query("LOCK TABLE \(names.joined(separator: ", ")) IN ACCESS SHARE MODE")
    // FileStore keeps the storage that a snapshot needs.
    guard try rows("SELECT 1 WHERE current_setting('server_version') LIKE '%FileStore%'", width: 1).isEmpty else {
      return
    }
    let literals: String = names.map(PGQuoting.literal).joined(separator: ", ")
    let oids: String = tables.map { String($0.oid ?? 0) }.joined(separator: ",")
    // By renaming a schema, an owner can still give a locked table's name to a view, whose functions would run as this user.
    let sql = """
      SELECT set_config(name, 'view', true) FROM pg_settings WHERE name = 'restrict_nonsystem_relation_kind';
      SELECT part.id FROM unnest(ARRAY[\(literals)]::regclass[], '{\(oids)}'::oid[]) AS top (id, published),
        LATERAL (SELECT top.id UNION SELECT relid FROM pg_partition_tree(top.id)) AS part (id)
      WHERE top.id <> top.published OR NOT EXISTS (
        SELECT FROM pg_class c WHERE c.oid = part.id AND c.relfilenode = coalesce(pg_relation_filenode(part.id), 0))
      """
    for row in try rows(sql, width: 1) {
      throw SQLError(.serializationFailure, "table \(row[0]) was rewritten at the source as its copy began")
    }
  }
}

extension Syntax.Name {
  var quoted: String { (schema.map { PGQuoting.identifier($0) + "." } ?? "") + PGQuoting.identifier(name) }
}

extension UInt64 {
  var asLSN: String { LogSequenceNumber(position: self).text }
}

extension SQLError {
  static let malformedMessage = SQLError(.protocolViolation, "the source has sent a malformed message")

  /// Also converts the errors of the source.
  init(ofSubscription error: any Error) {
    guard let remote = error as? PGError else {
      self.init(error)
      return
    }
    guard remote.isConnectionFailure else {
      let state = remote.code.utf8.count == 5 ? SQLState(remote.code) : .protocolViolation
      self.init(state, "publisher: " + remote.message, detail: remote.detail, hint: remote.hint)
      return
    }
    self.init(
      .connectionFailure, "could not connect to the publisher: " + remote.message,
      hint: remote.hint ?? "Check the connection string, and that every node can reach the source.")
  }
}
