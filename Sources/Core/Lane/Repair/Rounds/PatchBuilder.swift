import FSEncoding
import FSPrimitives
import FSStore

/// Collects the reply to one `PatchRequest` from the sender's pinned trees, over as many turns as it takes.
///
/// Invariant: the edits so far make the receiver's entries before `position` equal to the snapshot's.
final class PatchBuilder {
  /// What comparing a leaf of each tree costs of the budget.
  private static let leafPairBytes = 4 << 10

  /// The progress in one of the request's ranges.
  private enum RangeStep {
    case hashing(TreeScan, RangeHasher)
    /// The range differs. The patch clears it, and its entries are being added.
    case replacing(TreeScan)
  }

  let request: PatchRequest
  /// The bytes of keys and values in the ranges that were found equal.
  private(set) var matchedBytes: UInt64 = 0
  private let bytesMax: Int
  private var edits = ByteWriter()
  private var position: [UInt8]
  private var rangeIndex = 0
  private var step: RangeStep

  /// - Parameter bytesMax: The patch ends with the edit that brings it to this size.
  init(_ request: PatchRequest, bytesMax: Int) {
    self.request = request
    self.bytesMax = bytesMax
    position = request.start
    step = .hashing(TreeScan(from: request.start), RangeHasher(token: request.token))
  }

  private var isFull: Bool { edits.count >= bytesMax }

  /// Continues the patch, and returns it once it is complete.
  ///
  /// - Parameter base: The tree of the snapshot that the request names, if it names one.
  /// - Throws: The page to load before the next call. `Store.takeReadAhead` returns others that will be needed.
  func advance(
    to tree: PinnedTree, from base: PinnedTree?, _ store: Store, _ budget: inout ScanBudget
  ) throws(PageMissing) -> SnapshotPatch? {
    while !budget.isExhausted {
      switch request.basis {
      case .snapshot:
        guard let base else { preconditionFailure("a patch ends before its base is released") }
        guard try addChanges(from: base, to: tree, store, &budget) else { return patch(endingAt: nil) }
      case .digests(let digests):
        try compare(digests[rangeIndex], store.cursor(tree), &budget)
        if rangeIndex == digests.count { return patch(endingAt: position) }
      }
      // A patch that only clears a range would not advance the receiver.
      if isFull, position != request.start { return patch(endingAt: position) }
    }
    return nil
  }

  private func patch(endingAt end: [UInt8]?) -> SnapshotPatch {
    SnapshotPatch(token: request.token, edits: edits.bytes, end: end)
  }

  /// Adds the changes in the next leaves that differ. Returns false at the end of the trees.
  private func addChanges(
    from base: PinnedTree, to tree: PinnedTree, _ store: Store, _ budget: inout ScanBudget
  ) throws(PageMissing) -> Bool {
    budget.spend(Self.leafPairBytes)
    var next = position
    defer { position = next }
    return try store.visitDifferences(from: base, to: tree, at: &next) { key, value in
      #if PLANTED_BUGS
        if PlantedBug.roundKeepsDeletedRows.isPlanted, value == nil { return true }
      #endif
      (value.map { PatchEdit.put(key: key, value: $0) } ?? .delete(key: key)).encode(into: &edits)
      budget.spend(ScanBudget.readBytes + key.count + (value?.count ?? 0))
      return !isFull && !budget.isExhausted
    }
  }

  /// Continues with the current range, and moves to the next one once it is equal or replaced.
  private func compare(_ digest: RangeDigest, _ cursor: Cursor, _ budget: inout ScanBudget) throws(PageMissing) {
    switch step {
    case .hashing(var scan, var hasher):
      let isAtEnd: Bool
      do {
        defer { step = .hashing(scan, hasher) }
        isAtEnd = try scan.read(cursor, before: digest.end, &budget) { key, value in
          hasher.add(key, value)
          return hasher.bytes <= digest.bytes
        }
      }
      if isAtEnd, hasher.bytes == digest.bytes, hasher.hash == digest.hash {
        matchedBytes += digest.bytes
        finishRange(at: digest.end)
      } else if isAtEnd || hasher.bytes > digest.bytes {
        position.withUnsafeBytes { start in
          digest.end.withUnsafeBytes { PatchEdit.clear(start: start, end: $0).encode(into: &edits) }
        }
        step = .replacing(TreeScan(from: position))
      }
    case .replacing(var scan):
      let isAtEnd: Bool
      do {
        defer { (step, position) = (.replacing(scan), scan.position) }
        isAtEnd = try scan.read(cursor, before: digest.end, &budget) { key, value in
          PatchEdit.put(key: key, value: value).encode(into: &edits)
          return !isFull
        }
      }
      if isAtEnd { finishRange(at: digest.end) }
    }
  }

  private func finishRange(at end: [UInt8]) {
    position = end
    rangeIndex += 1
    step = .hashing(TreeScan(from: end), RangeHasher(token: request.token))
  }
}
