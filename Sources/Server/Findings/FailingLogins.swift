/// An address from which a node keeps receiving wrong passwords.
struct FailingLogins: Decodable {
  var address: String
  var failures: UInt64
  /// The attempts that were refused without a check, whose passwords may have been right.
  var unchecked: UInt64
  /// Some of the existing roles that have failed.
  var roles: [String]

  func finding(on node: String) -> Finding {
    let names = roles.map { $0.debugDescription }.joined(separator: ", ")
    let users = roles.isEmpty ? "names that no role has" : "\(roles.count == 1 ? "role" : "roles") \(names)"
    let rejections =
      unchecked == 0 ? "" : " They arrive so fast that \(unchecked) further logins were refused unchecked."
    return Finding(
      kind: .failedLogins, nodes: [node],
      cause: "\(failures) logins from \(address) have failed on \(node), for \(users)." + rejections,
      remedy: "Find the client at that address or behind that proxy, and correct its password or block it.")
  }
}
