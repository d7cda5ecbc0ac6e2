import ArgumentParser
import FSAdmin
import FSBackup
import FSSchema
import FileStoreClient

import struct FSTables.FenceMarker

/// `fscluster dc verify`: compares the rows of both clusters at one timestamp, while they keep running.
struct VerifyStandby: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "verify", abstract: "Compare every row of the standby with the primary, at one timestamp.",
    discussion: "The exit code is 3 if they differ. A table that is created or dropped meanwhile is skipped.")

  @OptionGroup var options: DatacenterCommand.Options

  private struct Report: Codable {
    var timestamp: String
    var tables = 0
    var rows = 0
    var differences: [String] = []
  }

  private static let leaseSeconds: UInt64 = 60

  func run() throws(CommandError) {
    let standby = try options.connect().standby()
    if case let state = try standby.status().state, state != "following" {
      throw .usage("the standby is \(state)", next: "Run the command when `fscluster dc status` shows `following`.")
    }
    let primary = try standby.other()
    let names = try primary.cluster.tableNames()
    // The primary's pin retains its history from before the standby's snapshot.
    let report = try pinning(primary) { (pinned) throws(CommandError) in
      let isLater = { (status: LinkStatus) in UInt64(status.replicatedTimestamp ?? "") ?? 0 > UInt64(pinned) ?? 0 }
      guard isLater(try standby.wait(seconds: 60, until: isLater)) else {
        throw .failed("the standby did not catch up within a minute", next: "See `fscluster dc status`.")
      }
      return try pinning(standby) { (snapshot) throws(CommandError) in
        try compare(names, standby, at: snapshot, primary)
      }
    }
    let summary = "\(Pretty.count(report.rows, "row")) in \(Pretty.count(report.tables, "table"))"
    let lines =
      report.differences.isEmpty ? ["Equal at timestamp \(report.timestamp): \(summary)."] : report.differences
    options.json ? Console.out(Console.json(report)) : lines.forEach(Console.out)
    if !report.differences.isEmpty { throw .silent(.degraded) }
  }

  private func pinning(_ site: LinkedCluster, _ body: (String) throws(CommandError) -> Report) throws(CommandError)
    -> Report
  {
    try SnapshotLease.withSnapshot(
      of: site.cluster, configuration: site.configuration, seconds: Self.leaseSeconds, onFailure: {}, body)
  }

  private func compare(_ names: [String], _ standby: LinkedCluster, at snapshot: String, _ primary: LinkedCluster)
    throws(CommandError) -> Report
  {
    guard let timestamp = try standby.status(at: snapshot).replicatedTimestamp else {
      throw .failed("the clusters have changed their roles", next: "Run the command again.")
    }
    let copies = try standby.cluster.tableNames()
    let current = try primary.cluster.tableNames()
    var (report, progress) = (Report(timestamp: timestamp), ProgressMeter(title: "verifying", unit: "rows"))
    defer { progress.clear() }
    report.differences = copies.filter { !names.contains($0) && !current.contains($0) }.map {
      "\(Pretty.printable(standby.cluster.usersName(of: $0))): only the standby has this table"
    }
    let retained = try primary.cluster.retainedStorage(among: current, at: nil)
    for name in names where current.contains(name) && !retained.contains(name) {
      guard copies.contains(name) else {
        report.differences.append(
          "\(Pretty.printable(primary.cluster.usersName(of: name))): only the primary has this table")
        continue
      }
      if FenceMarker.isName(name) { continue }
      var (original, copy) = (
        RowReader(primary.cluster, name, at: timestamp), RowReader(standby.cluster, name, at: snapshot)
      )
      let rowsBefore = report.rows
      while case let rows = (try original.next(), try copy.next()), rows.0 != nil || rows.1 != nil {
        guard rows.0 == rows.1 else {
          let texts = [rows.0, rows.1].map {
            $0.map { String(decoding: $0.text.prefix(200), as: UTF8.self) } ?? "no further row"
          }
          let difference =
            name.hasPrefix(KeyValueTable.namePrefix)
            ? "row \(report.rows - rowsBefore + 1), in the order of the key, differs or is missing"
            : "the primary has \(texts[0]), and the standby \(texts[1])"
          report.differences.append(Pretty.printable("\(primary.cluster.usersName(of: name)): \(difference)"))
          break
        }
        report.rows += 1
        if report.rows % 1000 == 0 { progress.update(count: report.rows, share: nil) }
      }
      // The catalogs and the access policy are compared too, but users do not count them among their tables.
      if KeyValueTable.isMetadata(name) { report.rows = rowsBefore } else { report.tables += 1 }
    }
    return report
  }
}

private struct TableListing<Description: Decodable>: Decodable { var tables: [Description] }

extension Cluster {
  /// Decodes the descriptions of all tables, in which SQL's tables and indexes appear as they are stored.
  func storedTables<Description: Decodable>(_ type: Description.Type) throws(CommandError) -> [Description] {
    try Cluster.decode(TableListing<Description>.self, storedTableListing(), of: "/v1/tables").tables
  }

  /// Returns the name that a stored table has in SQL, or else the given name.
  fileprivate func usersName(of stored: String) -> String {
    guard !FenceMarker.isName(stored) else { return "(the marker of a schema change)" }
    var request = ClientRequest(.get, "/v1/shards?table=" + URLText.encoded(stored))
    // With any schema of SQL, the response has SQL's name instead of repeating the request's.
    request.headers = [Header("fs-schema", "pg_catalog")]
    let list = try? Cluster.decode(ShardList.self, send(request).body, of: request.path)
    return list?.shards.first?.table ?? stored
  }

  /// Returns the names of all stored tables but the system tables.
  fileprivate func tableNames() throws(CommandError) -> [String] {
    struct Table: Decodable { var name: String }
    return try storedTables(Table.self).map(\.name).filter { !$0.hasPrefix("fs_") }
  }
}
