import FSEncoding
import FSJournal
import FSPrimitives
import FSStore
import FSTables

/// The result of reading one whole checkpoint and checking each shard's rows against the shard's record. Used by
/// `fscluster verify` and by the simulator.
///
/// The audit ignores the trees that a starting node ignores. A checkpoint can hold the tree of a shard that its catalog
/// no longer lists, with an outdated record, because trees are discarded after the catalog changes.
package struct CheckpointAudit {
  /// The page-level checks, which cover every tree.
  package let pages: VerifyReport
  /// The number of entries in all trees: rows, retained versions and idempotency records.
  package private(set) var entries = 0
  /// Invalid entries (at most 1000), unreadable records, and totals that differ from the rows.
  package private(set) var problems: [String] = []
  /// The records of the shards and of completely received snapshots, in shard order.
  package private(set) var records: [(shard: ShardID, record: ReplicaRecord)] = []

  /// The positions from which the log must be complete if a node starts from this checkpoint.
  package var logStarts: [ShardCheckpoint] {
    records.filter { !$0.shard.isIncoming }.map {
      ShardCheckpoint(shard: $0.shard, appliedIndex: $0.record.appliedIndex, hardState: $0.record.hardState)
    }
  }

  /// Reads every page that `superblock` leads to. Damage is reported in `pages`, never thrown.
  package init(_ source: inout some PageSource, _ superblock: Superblock) {
    var trees = TreeAudits()
    pages = verifyStore(&source, superblock) { shard, key, value in
      value.withUnsafeBytes { trees.take(shard, key: key, value: $0) }
    }
    // A snapshot that is not complete may mix the entries of several states.
    let incomplete = pages.shards.filter { $0.shard.isIncoming && $0.metadata.isEmpty }.map(\.shard)
    (entries, problems) = (trees.entries, trees.problems.filter { !incomplete.contains($0.tree) }.map(\.text))
    // A tree without a record is a partly received snapshot, or a shard that the log creates again.
    for tree in pages.shards where !tree.metadata.isEmpty && !trees.isDropped(tree.shard) {
      check(tree, against: trees.audits[tree.shard] ?? StateAudit())
    }
  }

  private mutating func check(_ tree: VerifyReport.Shard, against audit: StateAudit) {
    let place = "epoch \(pages.epoch.rawValue), shard \(tree.shard.rawValue)"
    do throws(DecodeError) {
      let record = try ReplicaRecord(decoding: tree.metadata)
      records.append((tree.shard, record))
      // A split may have started to fill the tree of a placeholder replica.
      guard pages.isSound, !record.isPlaceholder else { return }
      problems += audit.differences(from: record.totals).map { "\(place): \($0)" }
    } catch { problems.append("\(place): invalid shard record: \(error.message)") }
  }
}

/// One `StateAudit` for each tree. Trees arrive in shard order, so the catalog is complete before any other tree starts.
private struct TreeAudits {
  private(set) var audits: [ShardID: StateAudit] = [:]
  private(set) var entries = 0
  private(set) var problems: [(tree: ShardID, text: String)] = []

  func isDropped(_ tree: ShardID) -> Bool {
    tree.receiving != ShardID.system && audits[ShardID.system]?.catalog.shard(tree.receiving) == nil
  }

  mutating func take(_ tree: ShardID, key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer) {
    entries += 1
    if audits[tree] == nil {
      guard !isDropped(tree) else { return }
      // A snapshot of the system shard contains its own catalog.
      let catalog = tree.receiving == ShardID.system ? nil : audits[ShardID.system]?.catalog
      audits[tree] = StateAudit(catalog ?? Catalog())
    }
    guard case .wrong(let text)? = audits[tree]?.take(key: key, value: value), problems.count < 1000 else { return }
    let digits = Hex.encode(key.prefix(32))
    problems.append((tree, "shard \(tree.rawValue), key \(digits)\(key.count > 32 ? "…" : ""): \(text)"))
  }
}
