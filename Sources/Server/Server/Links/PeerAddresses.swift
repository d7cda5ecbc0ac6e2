import FSPrimitives

/// The `HOST:PORT` names at which a peer may be reachable (Docs/Decisions/0043).
///
/// Any of them may be stale. Trying them all is safe, because a link verifies the peer's certificate.
struct PeerAddresses {
  /// The address in this node's view of the node directory.
  var directory: String
  /// The incarnation in the peer's directory record. An initial voter may have no record.
  var incarnation: Incarnation?
  /// The address in the `peers` setting.
  var configured: String?
  /// The address in the latest hello that the peer sent.
  var announced: (address: String, incarnation: Incarnation)?

  /// Returns whether `candidate` is the peer's incarnation, as far as this node knows. The process of a replaced
  /// incarnation may still be running, with a valid certificate.
  func isCurrent(_ candidate: Incarnation) -> Bool { incarnation == nil || incarnation == candidate }

  /// The distinct names, in the order in which to try them.
  var names: [String] {
    let isAnnouncedFirst = announced.map { isCurrent($0.incarnation) } ?? false
    let ordered: [String?] = [isAnnouncedFirst ? announced?.address : nil, directory, configured, announced?.address]
    var distinct: [String] = []
    for case let name? in ordered where !distinct.contains(name) { distinct.append(name) }
    return distinct
  }
}
