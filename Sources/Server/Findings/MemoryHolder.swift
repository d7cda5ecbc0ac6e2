/// The user who holds the most memory for SQL on a node.
struct MemoryHolder: Decodable {
  struct LargestSession: Decodable {
    var pid: Int32
    var database: String
    var bytes: UInt64
    var idle: Bool
  }

  var user: String
  var bytes: UInt64
  /// What the user may hold, given what the others hold. It can have fallen below `bytes`.
  var shareBytes: UInt64
  var nearShare: Bool
  /// Nil if only calls of the row API or the node's own work hold the memory.
  var session: LargestSession?

  /// Names the user and the session, in complete sentences.
  func summary(on node: String) -> String {
    let held =
      "User \(user) holds \(Phrase.size(bytes: bytes)) of the memory for SQL on \(node), "
      + "and has a share of \(Phrase.size(bytes: shareBytes))."
    guard let session else { return held }
    return held + " Session \(session.pid) in database \(session.database) holds \(Phrase.size(bytes: session.bytes)), "
      + "and is \(session.idle ? "idle" : "running a statement")."
  }

  /// Nil unless the user is near its share.
  func finding(on node: String) -> Finding? {
    guard nearShare else { return nil }
    let terminate = session.map { " `select pg_terminate_backend(\($0.pid))` ends the session." } ?? ""
    return Finding(
      kind: .nearLimit, nodes: [node], cause: summary(on: node),
      remedy: "Make the application close cursors and prepared statements, or run fewer large statements at once, "
        + "or raise `memory`." + terminate)
  }
}
