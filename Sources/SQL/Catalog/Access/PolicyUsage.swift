import FSSQLTypes

/// The estimated memory of an access policy, in bytes.
///
/// All databases share the policy, and every role can enlarge it. Each entry therefore counts towards an *account*, and an account
/// that is still small can grow even when others have filled the policy.
package struct PolicyUsage: Sendable {
  package enum Account: Hashable {
    /// The roles themselves, and the settings of the cluster.
    case cluster
    /// The privileges on a database and its objects, and its properties and settings.
    case database(OID)
    /// The settings and tokens of a role.
    case role(String)
  }

  package private(set) var total = 0
  /// Never iterated.
  private var accounts: [Account: Int] = [:]

  /// The memory of an entry and its key, apart from the contents.
  private static let entryBytes = 640

  /// `sign` is 1 for an entry that is added, and -1 for one that is removed.
  package mutating func count(_ stored: (json: [UInt8], entry: AccessPolicy.Entry), at key: String, sign: Int) {
    let bytes = sign * (Self.entryBytes + 2 * stored.json.count)
    let account = Self.account(of: stored.entry, at: key)
    let sum = (accounts[account] ?? 0) + bytes
    accounts[account] = sum == 0 ? nil : sum
    total += bytes
  }

  package static func account(of entry: AccessPolicy.Entry, at key: String) -> Account {
    if let list = entry.list { return .database(list.database) }
    if let token = entry.token { return .role(token.user) }
    if let defaults = entry.defaults { return defaults.role.map(Account.role) ?? .database(defaults.database) }
    return entry.database == nil ? .cluster : DatabaseProperties.database(ofKey: key).map(Account.database) ?? .cluster
  }

  /// Throws 53200 if an account has grown since `previous`, and there is no space for that.
  package func checkGrowth(of account: Account, since previous: PolicyUsage, limit: Int) throws {
    let bytes = accounts[account] ?? 0
    guard bytes > previous.accounts[account] ?? 0 else { return }
    let accountMax = total > 2 * limit ? 0 : total > limit ? limit / 64 : limit / 2
    guard bytes > accountMax else { return }
    let subject =
      switch account {
      case .cluster: "The roles"
      case .database: "The privileges and settings of the database"
      case .role(let name): "The settings and tokens of role \(name)"
      }
    throw SQLError.catalogMemory(
      "\(subject) would take \(bytes >> 10) KiB, and all roles, privileges and settings \(total >> 10) KiB. "
        + "The limits are \(limit >> 11) KiB and \(limit >> 10) KiB.",
      remedy: "Remove unused roles, privileges, settings or tokens")
  }
}

extension SQLError {
  /// `remedy` is the start of a sentence.
  package static func catalogMemory(_ detail: String, remedy: String) -> SQLError {
    var error = SQLError(
      .outOfMemory, "out of memory for the catalog", detail: detail,
      hint: "\(remedy), or increase the setting memory or catalog-memory on all nodes.")
    error.exceedsWholeBudget = true
    return error
  }
}
