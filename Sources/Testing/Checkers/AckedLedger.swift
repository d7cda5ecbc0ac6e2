import FSPrimitives

/// Records acknowledged writes, to verify at the end that they survived.
///
/// The ledger stores the acknowledged write with the highest version for each key. At the end, the row must have that
/// version and value, or a newer version from a later write (acknowledged or not). This is much weaker than
/// linearizability, but needs only one entry per key.
///
/// A key that a delete may have affected is allowed to be absent. If it is present, it is still checked.
package struct AckedLedger: Sendable {
  /// A row as it was acknowledged, or as it was read at the end.
  package struct Row: Equatable, Sendable {
    package var value: UInt64
    package var version: Timestamp

    package init(value: UInt64, version: Timestamp) {
      self.value = value
      self.version = version
    }
  }

  private struct Entry: Sendable {
    let key: String
    var newest: Row?
    var mayBeAbsent = false
  }

  private var slots: [String: Int] = [:]
  private var entries: [Entry] = []
  /// How many writes were acknowledged.
  package private(set) var acknowledged = 0

  package init() {}

  /// The keys that were acknowledged or deleted, in the order of their first appearance.
  package var keys: [String] { entries.map(\.key) }

  /// Records an acknowledged write, in any order. Returns a violation if a different value was acknowledged at the same
  /// version.
  package mutating func acknowledge(_ key: String, _ row: Row) -> Violation? {
    acknowledged += 1
    let slot = slot(of: key)
    guard let newest = entries[slot].newest, newest.version >= row.version else {
      entries[slot].newest = row
      return nil
    }
    if newest.version > row.version || newest == row { return nil }
    return Violation(
      rule: "OneValuePerVersion",
      detail: "key \"\(key)\", version \(row.version): acknowledged with value \(newest.value) and value \(row.value)")
  }

  /// Records that a delete of `key` was sent and is not known to have failed, so the key may be absent.
  package mutating func mayDelete(_ key: String) { entries[slot(of: key)].mayBeAbsent = true }

  /// Checks `key` against its final row, which is nil if there is none.
  package func check(_ key: String, found row: Row?) -> Violation? {
    guard let slot = slots[key], let newest = entries[slot].newest else { return nil }
    guard let row else {
      return entries[slot].mayBeAbsent ? nil : lost(key, newest, "there is no row")
    }
    if row.version < newest.version {
      return lost(key, newest, "the row has value \(row.value) at the older version \(row.version)")
    }
    if row.version == newest.version, row.value != newest.value {
      return lost(key, newest, "the row has value \(row.value) at that version")
    }
    return nil
  }

  /// Checks every key against the final row that `read` returns. Returns at most `limit` violations.
  package func checkAll(limit: Int = 20, read: (String) -> Row?) -> [Violation] {
    var violations: [Violation] = []
    for entry in entries where violations.count < limit {
      if let violation = check(entry.key, found: read(entry.key)) { violations.append(violation) }
    }
    return violations
  }

  private func lost(_ key: String, _ newest: Row, _ seen: String) -> Violation {
    Violation(
      rule: "AckedIsDurable",
      detail: "key \"\(key)\": value \(newest.value) was acknowledged at version \(newest.version), but \(seen)")
  }

  private mutating func slot(of key: String) -> Int {
    if let slot = slots[key] { return slot }
    slots[key] = entries.count
    entries.append(Entry(key: key))
    return entries.count - 1
  }
}
