import FSAdmin
import FSEncoding
import FSJournal
import FSNode
import FSPrimitives
import FSSchema
import FSStore
import FSTables

/// A summary of what `dump` printed.
package struct DumpResult {
  package var epoch: UInt64
  package var rows = 0
  /// Damaged or absent data whose rows, if any, were not printed.
  package var damage: [String] = []
  /// Notes about log entries after the checkpoint.
  package var logNotes: [String] = []
  /// Whether the requested table is in the catalog.
  package var isTableFound = false
}

/// For each shard, the lane whose checkpoint has its newest rows.
package struct ShardLanes {
  /// Never iterated.
  private var best: [ShardID: (lane: LaneID, applied: LogIndex)] = [:]

  package init() {}

  package mutating func add(_ report: VerifyReport, of lane: LaneID) {
    for shard in report.shards {
      guard let record = try? ReplicaRecord(decoding: shard.metadata), !record.isPlaceholder,
        record.configuration.isKnown,
        best[shard.shard].map({ $0.applied < record.appliedIndex }) ?? true
      else { continue }
      best[shard.shard] = (lane, record.appliedIndex)
    }
  }

  package subscript(shard: ShardID) -> LaneID? { best[shard]?.lane }
}

extension StoppedData {
  /// Adds this lane's shards. It reads all pages, so it does nothing if there is no other lane to compare with.
  package func addShards(to lanes: inout ShardLanes) throws(CommandError) {
    guard laneCount > 1 else { return }
    var source = StoppedPages(data: self)
    lanes.add(verifyStore(&source, try newestSuperblock()) { _, _, _ in }, of: lane)
  }

  /// Passes the rows of the newest checkpoint to `write`, in batches of lines. It omits the shards that another lane has in a
  /// newer state.
  package func dump(
    table: String?, lanes: ShardLanes, to write: ([UInt8]) throws(CommandError) -> Void
  ) throws(CommandError) -> DumpResult {
    let superblock = try newestSuperblock()
    var printer = RowLines(only: table) { [lane] in lanes[$0] ?? lane == lane }
    var failure: CommandError?
    var source = StoppedPages(data: self)
    let report = verifyStore(&source, superblock) { shard, key, value in
      guard failure == nil, !shard.isIncoming else { return }
      value.withUnsafeBytes { printer.take(key, $0, of: shard) }
      guard printer.lines.count >= 1 << 20 else { return }
      do throws(CommandError) { try write(printer.takeLines()) } catch { failure = error }
    } shards: {
      printer.sources = RowSources($0)
    }
    if let failure { throw failure }
    try write(printer.takeLines())
    var result = DumpResult(epoch: superblock.epoch.rawValue, rows: printer.rows)
    result.damage = (report.findings.map { "\($0)" } + printer.wrong).map { "\(name(of: "pages")): \($0)" }
    result.isTableFound = printer.isFound
    var lanes = lanes
    lanes.add(report, of: lane)
    // The lane with the newest catalog knows best which shards there are.
    if lanes[Node.systemShard] ?? lane == lane { result.damage += absentShards(lanes, printer.catalog, of: table) }
    result.logNotes = describeLogTail(report, superblock.identity)
    return result
  }

  /// Returns a message for each shard of `table` (of any table, if nil) that has no replica on this node.
  private func absentShards(_ lanes: ShardLanes, _ catalog: Catalog, of table: String?) -> [String] {
    catalog.userTables.filter { Name($0.name) == Name(table ?? $0.name) }.flatMap { listed in
      catalog.servingShards(of: listed.id).filter { lanes[$0.id] == nil }.map {
        "shard \($0.id.rawValue) of table \(Pretty.printable(listed.name)) is not on this node; dump another node too"
      }
    }
  }

  private func newestSuperblock() throws(CommandError) -> Superblock {
    var newest: Superblock?
    var problems: [String] = []
    for slot in 0..<2 {
      do throws(SuperblockProblem) {
        let found = try superblock(slot)
        if found.epoch >= newest?.epoch ?? Epoch(0) { newest = found }
      } catch {
        if case .version(let version) = error {
          throw .usage(
            "\(path)/\(name(of: "pages")) has format version \(version)",
            next: "Use the FileStore version that wrote it.")
        }
        problems.append(error.message)
      }
    }
    guard let newest else {
      throw .usage("cannot read \(path)/\(name(of: "pages")): \(problems.joined(separator: "; "))")
    }
    for problem in problems { Console.note("one superblock is damaged (\(problem)); using the other one") }
    return newest
  }

  /// Describes how far the log extends past the checkpoint. Diagnosing an unreadable log is left to `verify`.
  private func describeLogTail(_ report: VerifyReport, _ identity: StoreIdentity) -> [String] {
    var checkpoints: [ShardCheckpoint] = []
    for shard in report.shards where !shard.shard.isIncoming {
      guard let record = try? ReplicaRecord(decoding: shard.metadata) else { continue }
      checkpoints.append(
        ShardCheckpoint(shard: shard.shard, appliedIndex: record.appliedIndex, hardState: record.hardState))
    }
    let journal = JournalIdentity(directory: identity.directory, lane: identity.lane, boot: .max)
    do throws(JournalError) {
      let recovered = try recoverJournal(self, identity: journal, checkpoints: checkpoints, entriesBytesMax: 0)
      return checkpoints.compactMap { checkpoint in
        guard let log = recovered.shards.first(where: { $0.shard == checkpoint.shard }) else { return nil }
        if let installed = log.installed {
          return
            "shard \(checkpoint.shard.rawValue): this checkpoint is superseded by a snapshot through entry "
            + "\(installed.index); start the node once, then dump again"
        }
        let last = log.lastIndex
        guard last > checkpoint.appliedIndex else { return nil }
        return "shard \(checkpoint.shard.rawValue): log entries \(checkpoint.appliedIndex.next) to \(last) "
          + "follow the checkpoint and are not included"
      }
    } catch { return ["the log after the checkpoint is damaged: \(error.text)"] }
  }
}

/// Converts tree entries to NDJSON lines.
private struct RowLines {
  private let only: String?
  private let includes: (ShardID) -> Bool
  private var audit = StateAudit()
  var sources = RowSources(copies: [])
  private(set) var lines: [UInt8] = []
  private(set) var rows = 0
  private(set) var wrong: [String] = []

  init(only: String?, includes: @escaping (ShardID) -> Bool) { (self.only, self.includes) = (only, includes) }

  var catalog: Catalog { audit.catalog }

  /// Whether the requested table exists.
  var isFound: Bool { only.map { audit.catalog.table(named: $0) != nil } ?? true }

  mutating func take(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer, of shard: ShardID) {
    switch audit.take(key: key, value: value) {
    case .row(let id):
      guard let table = audit.catalog.table(id), only.map({ Name($0) == Name(table.name) }) ?? !id.isSystem,
        audit.catalog.placement(id)?.droppedAt == nil
      else { return }
      let catalog = audit.catalog
      let isOwn = sources.isAuthoritative(key.dropFirst(StateKey.rowPrefixBytes), from: shard) {
        catalog.shard($0)?.table == id
      }
      // A shared shard that lags may still have the rows of a table whose own shards arrived as snapshots.
      let isLeftBehind =
        table.description.colocation?.parent.shard == shard && catalog.shards(of: id).contains { sources.has($0.id) }
      if isOwn, !isLeftBehind, includes(shard) { append(table, key, value) }
    case .history: break
    case .wrong(let text): if wrong.count < 1000 { wrong.append(text) }
    }
  }

  private mutating func append(_ table: Table, _ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) {
    if only == nil {
      lines += #"{"table":"#.utf8
      appendJSONString(table.name, to: &lines)
      lines += #","row":"#.utf8
    }
    audit.appendJSON(table, key: key, value: value, to: &lines)
    if only == nil { lines.append(UInt8(ascii: "}")) }
    lines.append(0x0A)
    rows += 1
  }

  mutating func takeLines() -> [UInt8] {
    defer { lines.removeAll(keepingCapacity: true) }
    return lines
  }
}
