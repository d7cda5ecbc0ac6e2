import FSPrimitives
import FSSQLTypes
import FSTables

/// OIDs that a session has taken from a database's allocator, at the cost of a commit.
///
/// A later transaction may use the rest only while nothing else has written the allocator. OIDs thus still ascend with the time of
/// creation, and a restore or a failover that resets the allocator cannot make one repeat.
package final class OIDReservation {
  /// The database's token.
  package let token: String
  /// The number of OIDs, including those that have been used.
  package let size: Int
  package private(set) var unused: Range<OID>
  /// The allocator's state key, and the commit that has written it.
  private let key: [UInt8]
  private let version: Timestamp?

  package init(_ oids: Range<OID>, token: String, key: [UInt8], version: Timestamp?) {
    self.token = token
    size = oids.count
    unused = oids
    self.key = key
    self.version = version
  }

  /// Returns the first of `count` consecutive OIDs, or nil if too few are left.
  package func take(_ count: Int) -> OID? {
    guard unused.count >= count else { return nil }
    defer { unused.removeFirst(count) }
    return unused.lowerBound
  }

  /// Whether this is the last reservation of the allocator with this key.
  package func isLatest(at key: [UInt8], _ node: NodeClient) throws -> Bool {
    guard key == self.key, let version else { return false }
    return try node.latestRow(key)?.etag == version
  }
}
