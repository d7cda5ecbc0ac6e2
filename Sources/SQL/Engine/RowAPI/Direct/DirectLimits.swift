import FSSQLSession

/// Thrown if a call is left to `TableService`.
struct Declined: Error {}

/// The limits of the calls that `DirectTableService` serves.
enum DirectLimits {
  /// The largest row that is written, stored or as JSON, and the largest that a get returns. It bounds one step on the lane.
  static var rowBytesMax: Int { 16 << 10 }
  /// The largest batch, as a request and as stored rows.
  static var batchBytesMax: Int { 1 << 20 }

  /// Counts the conversion of some values. It lets the lane do other work if that is due, so the node's state may change.
  static func endStep(on node: NodeClient, values: Int, bytes: Int) {
    node.host.charge(work: 8 + values / 2 + bytes / 16)
    node.host.beginShortStep()
  }
}
