import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

/// Finds the pages that a command of a run is going to miss, so that they can be read together. A command starts again after
/// each miss, and one with scattered keys may need hundreds of pages.
struct RunPrefetch {
  private let applied: ShardView
  private let limit: Int
  private var pages: [PageMissing] = []

  /// The leaves of intents that are read ahead of the sweep, and the intents whose rows are.
  private static let leavesAhead = 32
  private static let rowsAhead = 400

  /// Whether the request that fills the rest of `reader` stores or resolves runs.
  static func concerns(_ reader: ByteReader) -> Bool {
    let tag = ShardRequest.actionTag(in: reader)
    return tag == RunRequest.tag || tag == ShardRequest.resolveTag
  }

  /// Returns about `limit` pages at most.
  static func missingPages(for reader: ByteReader, in applied: ShardView, limit: Int) -> [PageMissing] {
    var reader = reader
    guard let request = try? ShardRequest(from: &reader) else { return [] }
    var prefetch = RunPrefetch(applied: applied, limit: limit)
    if case .stage(let run) = request.action {
      prefetch.addPages(of: run.entries)
    } else {
      do throws(PageMissing) { try prefetch.addPages(ofSweep: request.transaction.begin) } catch { prefetch.add(error) }
    }
    return prefetch.pages
  }

  private init(applied: ShardView, limit: Int) {
    self.applied = applied
    self.limit = limit
  }

  private mutating func addPages(of run: SortedRun) {
    run.countWhile { entry in
      addLeaf(kind: TransactionKey.intentKind, entry.key.rest(1))
      if entry.kind == .insert { addLeaf(kind: StateKey.rowKind, entry.key.rest(1)) }
      return pages.count < limit
    }
  }

  private mutating func addPages(ofSweep begin: Timestamp) throws(PageMissing) {
    let prefix = RunExtent.prefix(begin)
    let cursor = try applied.cursor()
    guard try cursor.seek(atOrAfter: prefix), try cursor.key().starts(with: prefix),
      let extent = RunExtent(try cursor.value())
    else { return }
    let start = [TransactionKey.intentKind] + extent.first.dropFirst()
    pages = start.withBytes { [applied] in applied.store.missingLeaves(applied.shard, from: $0, count: Self.leavesAhead)
    }
    var isOn = try cursor.seek(atOrAfter: start)
    for _ in 0..<Self.rowsAhead {
      guard isOn, pages.count < limit, case let key = try cursor.key(), key[0] == TransactionKey.intentKind else {
        return
      }
      addLeaf(kind: StateKey.rowKind, key.part(1, key.count - 1 - TransactionKey.writerBytes))
      isOn = try cursor.next()
    }
  }

  private mutating func addLeaf(kind: UInt8, _ row: UnsafeRawBufferPointer) {
    let key = [kind] + row
    let missing = key.withBytes { [applied] in applied.store.missingLeaves(applied.shard, from: $0, count: 1) }
    for page in missing { add(page) }
  }

  private mutating func add(_ page: PageMissing) { if !pages.contains(page) { pages.append(page) } }
}
