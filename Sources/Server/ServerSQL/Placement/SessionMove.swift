import FSPrimitives

/// A change of a session's lanes, which its home lane proposes and the session makes between two transactions.
struct SessionMove {
  /// The lane that will have the session's transactions.
  let storageLane: LaneID
  /// Set if the connection moves too. It starts that move, or returns false if the connection has to stay for now.
  var depart: (() -> Bool)?
}
