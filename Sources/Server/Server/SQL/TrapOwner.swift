/// Who is charged for what a trap has leaked.
package enum TrapOwner: Hashable, Comparable, Sendable {
  /// The role that has logged in, or has sent the request.
  case role(String)
  /// One kind of the node's background work.
  case task(String)
}
