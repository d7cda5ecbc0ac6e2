/// The calls of the row API that the node must leave to SQL's sessions, because the table's descriptor has more to say about them
/// than its storage does (Docs/Decisions/0173).
package enum FenceLevel: UInt8, Comparable, Sendable {
  case open
  case writes
  case all

  package static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
}
