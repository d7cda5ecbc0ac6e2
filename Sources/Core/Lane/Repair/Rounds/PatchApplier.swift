import FSEncoding
import FSPrimitives
import FSStore
import FSTables

/// Applies one `SnapshotPatch` to a tree, over as many turns as it takes. Each entry is changed in a batch of its own.
struct PatchApplier {
  enum Failure: Error {
    /// Nothing is lost. Resolve the cause and call again.
    case notPrepared(PrepareFailure)
    case malformed(DecodeError)
  }

  /// The number of edits whose leaves are read together.
  private static let readAheadEdits = 16

  let patch: SnapshotPatch
  private let tree: ShardID
  /// The position of the next edit in the patch.
  private var offset = 0
  /// What the edits so far have added to the state hash, modulo 2^64.
  private(set) var hashChange: UInt64 = 0

  init(_ patch: SnapshotPatch, to tree: ShardID) {
    self.patch = patch
    self.tree = tree
  }

  var isFinished: Bool { offset == patch.edits.count }

  /// Applies edits until none is left or the budget is spent.
  mutating func apply(_ store: Store, _ budget: inout ScanBudget) throws(Failure) {
    let edits = patch.edits
    try edits.withBytes { bytes throws(Failure) in
      while !isFinished, !budget.isExhausted {
        var reader = ByteReader(bytes, offset: offset)
        let edit: PatchEdit
        do throws(DecodeError) { edit = try PatchEdit(from: &reader) } catch { throw .malformed(error) }
        budget.spend(ScanBudget.editBytes)
        do throws(PrepareFailure) {
          if try apply(edit, store, &budget) { offset = reader.offset }
        } catch { throw .notPrepared(error) }
      }
    }
  }

  /// Returns the pages that are missing on the paths of the next few edits.
  func missingPages(_ store: Store) -> [PageMissing] {
    guard let cursor = try? store.cursor(tree) else { return [] }
    return patch.edits.withUnsafeBytes { bytes in
      var reader = ByteReader(bytes, offset: offset)
      var missing: [PageMissing] = []
      for _ in 0..<Self.readAheadEdits {
        guard let edit = try? PatchEdit(from: &reader) else { break }
        do throws(PageMissing) { _ = try cursor.seek(atOrAfter: edit.key) } catch { missing.append(error) }
      }
      return missing
    }
  }

  /// Changes at most one entry. Returns whether that completes the edit.
  private mutating func apply(_ edit: PatchEdit, _ store: Store, _ budget: inout ScanBudget) throws(PrepareFailure)
    -> Bool
  {
    switch edit {
    case .put(let key, let value):
      try set(key, to: value, store, &budget)
      return true
    case .delete(let key):
      try set(key, to: nil, store, &budget)
      return true
    case .clear(let start, let end):
      let first: [UInt8]
      do throws(PageMissing) {
        let cursor = try store.cursor(tree)
        guard try cursor.seek(atOrAfter: start), compareBytes(try cursor.key(), end) < 0 else { return true }
        first = Array(try cursor.key())
      } catch { throw .missing(error) }
      try first.withBytes { key throws(PrepareFailure) in try set(key, to: nil, store, &budget) }
      return false
    }
  }

  /// Stores or deletes an entry. The hash changes by what the tree really had, so a wrong base is detected in the end.
  private mutating func set(
    _ key: UnsafeRawBufferPointer, to value: UnsafeRawBufferPointer?, _ store: Store, _ budget: inout ScanBudget
  ) throws(PrepareFailure) {
    var change = value.map { entryHash(key: key, value: $0) } ?? 0
    do throws(PageMissing) {
      if let old = try store.get(tree, key) {
        change &-= entryHash(key: key, value: old)
        budget.spend(old.count)
      }
    } catch { throw .missing(error) }
    defer { store.endWrite() }
    if let value {
      try store.prepareWrite(tree, key, valueCount: value.count)
      store.put(tree, key, value)
      budget.spend(value.count)
    } else {
      try store.prepareDelete(tree, key)
      store.delete(tree, key)
    }
    hashChange &+= change
  }
}
