import FSEncoding
import FSStore

/// Looks up ascending rows among the entries of one kind whose keys start with a row's key, as in a merge join.
///
/// It remembers the first entry at or after the previous row. While the rows stay below that entry they are all absent, so a
/// lookup is one comparison. The tree must not change while the probe is in use.
struct ForwardProbe {
  private let kind: UInt8
  private let cursor: TreeCursor
  /// The key of the cursor's entry, without its kind. Nil after the last entry of the kind.
  private(set) var position: UnsafeRawBufferPointer?
  /// The number of searches so far. It depends only on the entries and not on the pages, so all replicas agree on it.
  private(set) var searches = 0
  private var searchKey: [UInt8] = []

  init(kind: UInt8, in applied: ShardView) throws(PageMissing) {
    self.kind = kind
    cursor = try applied.cursor()
  }

  /// Moves to the first entry at or after a row, unless the probe is beyond it already.
  @inline(__always) mutating func advance(to row: UnsafeRawBufferPointer) throws(PageMissing) {
    if searches > 0 {
      guard let position, compareBytes(position, row.rest(1)) < 0 else { return }
    }
    try search(row)
  }

  private mutating func search(_ row: UnsafeRawBufferPointer) throws(PageMissing) {
    searchKey.removeAll(keepingCapacity: true)
    searchKey.appendFields(bytesMax: row.count) { [kind] fields in
      fields.write(kind)
      fields.writeBytes(row.rest(1))
    }
    searches += 1
    try settle(isOnEntry: try cursor.seek(atOrAfter: searchKey))
  }

  /// Moves to the next entry. The probe must be on one.
  mutating func step() throws(PageMissing) { try settle(isOnEntry: try cursor.next()) }

  private mutating func settle(isOnEntry: Bool) throws(PageMissing) {
    position = nil
    guard isOnEntry else { return }
    let key = try cursor.lastingKey()
    if key[0] == kind { position = key.rest(1) }
  }

  /// Returns the rest of the entry's key if it consists of this row's key and `suffixBytes` more, and otherwise nil.
  @inline(__always) func suffix(after row: UnsafeRawBufferPointer, bytes suffixBytes: Int) -> UnsafeRawBufferPointer? {
    let rowBytes = row.count - 1
    guard let position, position.count == rowBytes + suffixBytes, position.part(0, rowBytes).equals(row.rest(1)) else {
      return nil
    }
    return position.rest(rowBytes)
  }

  /// Returns the entry's value, which is valid until the next call to the store.
  func value() throws(PageMissing) -> UnsafeRawBufferPointer { try cursor.value() }
}
