// Access control (Docs/Decisions/0059).
//
// The *policy* has the roles, the access lists of objects, and the issued tokens. It is stored in one key-value table, so it
// changes transactionally and reaches backups and the standby like any table. `Principal` decides every access from it, for
// SQL sessions and for the server's thread alike.
//
// # Invariant
//
// A decision uses a policy that was current less than `AccessPolicy.lease` ago. A transaction that takes a right away waits
// for longer than that between its commit and its acknowledgement, or ends the leases through `PolicyEpoch` if the cluster has
// no other node. A denial is always confirmed with the latest policy.

import FSEncoding
import FSPrimitives
import FSSQLSyntax
import FSSQLTypes
import FSSchema

/// One version of the cluster's roles and privileges.
package struct AccessPolicy: Sendable {
  /// One row of the table. Exactly one property is set.
  package struct Entry: Codable, Sendable {
    package var role: Role?
    package var list: AccessList?
    package var token: IssuedToken?
    package var isAuditing: Bool?
    package var auditOptions: AuditOptions?
    package var defaults: SessionDefaults?
    package var database: DatabaseProperties?

    package init(role: Role? = nil, list: AccessList? = nil, token: IssuedToken? = nil, isAuditing: Bool? = nil) {
      self.role = role
      self.list = list
      self.token = token
      self.isAuditing = isAuditing
    }
  }

  /// How long a node may use a policy after it has seen it to be current.
  package static let lease = Nanoseconds.seconds(1)
  /// Exceeds the lease by more than the drift between two nodes' clocks.
  package static let revocationWait = Nanoseconds.milliseconds(1_250)
  package static let tableName = StorageName.prefix + "access"
  package static let versionKey = "version"
  package static let auditKey = "audit"
  package static let auditOptionsKey = "audit-options"

  /// Differs between any two versions. Nil if nothing has ever been stored.
  package var version: [UInt8]?
  /// Whether a restore may still be writing the rows of this version.
  package var isProvisional = false
  /// Each entry with its stored form. Iterated only if followed by a sort.
  package private(set) var entries: [Name: (json: [UInt8], entry: Entry)] = [:]
  /// The keys of the roles, so that listing them does not visit the access list of every table. Iterated only after a sort.
  private var roleKeys: Set<Name> = []
  package private(set) var usage = PolicyUsage()

  package init() {}

  /// Decodes stored rows. Entries that `previous` has already decoded are reused. Throws XX001.
  package init(rows: [(key: String, value: [UInt8])], reusing previous: AccessPolicy = AccessPolicy()) throws {
    for (key, json) in rows {
      if key == Self.versionKey {
        version = json
      } else {
        let known = previous.entries[Name(key)].flatMap { $0.json == json ? $0 : nil }
        set(Name(key), to: try known ?? (json, Entry(json: json)))
      }
    }
  }

  /// Nil removes the entry.
  package mutating func set(_ key: Name, to stored: (json: [UInt8], entry: Entry)?) {
    if let old = exchange(&entries[key], with: stored) { usage.count(old, at: key.text, sign: -1) }
    if let stored { usage.count(stored, at: key.text, sign: 1) }
    if stored?.entry.role != nil { roleKeys.insert(key) } else { roleKeys.remove(key) }
  }

  package static func key(ofRole name: String) -> String { "role/" + name }
  package static func key(ofToken text: some Sequence<UInt8>) -> String {
    "token/" + Hex.encode(Digest.sha256(Array(text)))
  }

  package subscript(key: String) -> Entry? { entries[Name(key)]?.entry }

  private func sorted<Value>(_ part: (Entry) -> Value?) -> [(key: String, value: Value)] {
    entries.compactMap { key, stored in part(stored.entry).map { (key, $0) } }.sorted { $0.0 < $1.0 }.map {
      ($0.text, $1)
    }
  }

  /// Whether changes, logins and denials are recorded.
  package var isAuditing: Bool { self[Self.auditKey]?.isAuditing ?? false }
  package var auditOptions: AuditOptions { self[Self.auditOptionsKey]?.auditOptions ?? AuditOptions() }

  package func role(named name: String) -> Role? {
    self[Self.key(ofRole: name)]?.role
      ?? (name == Role.administratorName ? .administrator : PredefinedRole(rawValue: name)?.role)
  }

  /// Returns the token with this text, even if it has expired.
  package func token(_ text: some Sequence<UInt8>) -> IssuedToken? { self[Self.key(ofToken: text)]?.token }

  package var roles: [Role] {
    let stored = roleKeys.sorted().compactMap { entries[$0]?.entry.role }
    return (stored.contains { $0.name == Role.administratorName } ? [] : [.administrator]) + stored
      + PredefinedRole.allCases.map(\.role)
  }

  package var lists: [(key: String, value: AccessList)] { sorted(\.list) }
  package var sessionDefaults: [SessionDefaults] { sorted(\.defaults).map(\.value) }
  package var replicaChoices: [(database: OID, choices: ReplicaChoices)] {
    sorted(\.database?.replicas).compactMap { key, choices in
      DatabaseProperties.database(ofKey: key).map { ($0, choices) }
    }
  }
  package var tokens: [(key: String, value: IssuedToken)] { sorted(\.token) }

  package func owner(of object: Securable) -> String {
    object.owner ?? self[object.key]?.list?.owner ?? Role.administratorName
  }

  /// Returns nil if the object has its initial privileges.
  package func storedList(of object: Securable) -> AccessList? { object.temporaryGrants ?? self[object.key]?.list }

  package func list(of object: Securable) -> AccessList {
    storedList(of: object) ?? AccessList(initialFor: object, owner: owner(of: object))
  }

  /// Returns a role and those of which it is a member, also indirectly. With `onlyInherited`, those whose privileges it has.
  package func roles(of name: String, onlyInherited: Bool) -> Set<String> {
    roles(of: name) { !onlyInherited || $0.inherits(through: $1) }
  }

  /// Returns a role and those that it reaches through the memberships that pass a test.
  func roles(of name: String, following isFollowed: (Role, Role.Membership) -> Bool) -> Set<String> {
    var found = Set<String>()
    var waiting = [name]
    while let next = waiting.popLast() {
      guard let role = role(named: next), found.insert(next).inserted else { continue }
      for membership in role.memberships where isFollowed(role, membership) { waiting.append(membership.role) }
    }
    return found
  }

  /// Returns the privileges whose use on this object is audited.
  package func audited(on object: Securable) -> Privileges {
    guard isAuditing, let list = self[object.key]?.list else { return [] }
    return Privileges(list.items.filter { $0.grantee == PredefinedRole.audited.rawValue }.map(\.privileges))
  }
}
