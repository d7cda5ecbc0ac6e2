import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

/// Finds the pages that a `SplitMergeCommand` is going to miss, so that they can be read together (Docs/Decisions/0285).
struct SpanPrefetch {
  private let applied: ShardView
  private var pages: [PageMissing] = []

  /// The most pages that are requested for one command at a time.
  private static let pagesMax = 64

  static func missingPages(for command: SplitMergeCommand, in applied: ShardView) -> [PageMissing] {
    guard command.epoch == applied.span.epoch, let own = applied.catalog.ownTable else { return [] }
    var prefetch = SpanPrefetch(applied: applied)
    switch command.step {
    case .fence, .freeze: break
    case .tally(let start, let goal, _):
      return SplitTally.covering(start, kept: applied.state.tally).missingPages(
        until: goal, in: applied, limit: pagesMax)
    case .split(let key, _): prefetch.addCut(from: StateKey.rowPrefix(own.id) + key)
    case .detach(let table, _): prefetch.addCut(from: StateKey.rowPrefix(table))
    case .absorb(let bytes): if let chunk = try? MergeChunk(bytes) { prefetch.addEntries(of: chunk) }
    }
    return prefetch.pages
  }

  private init(applied: ShardView) { self.applied = applied }

  /// Adds the paths along which the tree is cut, and those to the entries that admit the cut.
  private mutating func addCut(from start: [UInt8]) {
    let table = StateKey.table(of: start)
    for key in [start, StateKey.rowsEnd(of: table), TableKey.definition(table), [TransactionKey.intentKind]] {
      addPath(to: key)
    }
  }

  /// Adds the paths to the entries, and to the entries that the shard rebuilds from them.
  private mutating func addEntries(of chunk: MergeChunk) {
    var audit = StateAudit(applied.catalog)
    for entry in chunk.entries where pages.count < Self.pagesMax {
      if case .wrong = withBytes(entry.key, entry.value, { audit.take(key: $0, value: $1) }) { return }
      addPath(to: entry.key)
      switch entry.key[0] {
      case HistoryKey.deletionKind: addPath(to: entry.tombstoneByKey.key)
      case IdempotencyRecord.rowRecordKind, IdempotencyRecord.slotRecordKind:
        let record = entry.movingRecord(from: chunk.clock, to: applied.totals.idempotency.clock)
        if let record { addPath(to: record.expiryKey) }
      default: break
      }
    }
  }

  private mutating func addPath(to key: [UInt8]) {
    guard pages.count < Self.pagesMax else { return }
    do throws(PageMissing) { _ = try applied.get(key) } catch { if !pages.contains(error) { pages.append(error) } }
  }
}
