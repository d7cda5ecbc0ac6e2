import FSEncoding

// Where SQL's stored tables are placed, and how their keys are hashed (Docs/Decisions/0175).

extension KeyValueTable {
  /// The colocation group of the default database, to which a table belongs unless its description names another.
  package static let defaultDatabase = namePrefix + "filestore"

  /// Describes the storage of a table or an index. `database` is the colocation group of its database.
  package static func description(name: String, _ sharding: Sharding, in database: String) -> TableDescription {
    var description = description(name: name, group: database)
    description.place(as: sharding, in: database)
    return description
  }

  /// Returns the stored name of the group in which storage with these options starts, or nil if it has shards of its own.
  ///
  /// Each database has its own names for groups. Those that users give in the default database are the row API's.
  package static func group(for sharding: Sharding, in database: String) -> String? {
    guard sharding.shards == 1 else { return nil }
    if let name = sharding.colocation {
      return database == defaultDatabase ? name : shortened(group: "\(database)/\(name)", distinguishedBy: name)
    }
    var parts: [String] = []
    if let group = sharding.automaticGroup { parts.append(group.label) }
    if let count = sharding.replicas { parts.append("replicas: \(count)") }
    guard !parts.isEmpty else { return database }
    return shortened(group: prefixOfUnnamedGroups(in: database) + parts.joined(separator: ", ") + ")")
  }

  /// The start of the names of a database's automatic groups, and of those for a number of replicas.
  package static func prefixOfUnnamedGroups(in database: String) -> String { database + " (" }

  /// Replaces the end of a name that is too long with a hash of `part`, or else of the whole name.
  package static func shortened(group name: String, distinguishedBy part: String? = nil) -> String {
    guard name.utf8.count > TableLimits.nameBytesMax else { return name }
    let digest = "~" + String(withText(part ?? name) { stableHash($0) }, radix: 36)
    var start = name
    while start.utf8.count + digest.utf8.count > TableLimits.nameBytesMax { start.unicodeScalars.removeLast() }
    return start + digest
  }

  /// Splits the stored name of a reserved group into the group of its database and the rest.
  package static func parts(ofGroup group: String) -> (database: String, rest: String) {
    let database = group.utf8.prefix { $0 != UInt8(ascii: "/") && $0 != UInt8(ascii: " ") }
    return (
      String(decoding: database, as: UTF8.self), String(decoding: group.utf8.dropFirst(database.count), as: UTF8.self)
    )
  }
}

extension TableDescription {
  /// Sets all options but `isHashed`, for storage whose name SQL has chosen. `database` is the colocation group of its database.
  package mutating func place(as sharding: Sharding, in database: String) {
    shards = sharding.shards
    ownReplicas = sharding.replicas
    autoSplits = sharding.autoSplits
    colocation = KeyValueTable.group(for: sharding, in: database).map { Colocation(group: $0) }
    self.database = colocation?.group == database ? nil : database
  }
}

/// The hash with which the keys of a hashed key-value table start. SQL computes it, because the node cannot decode these keys.
///
/// It is stored as two digits of seven bits, each plus one. So it has no zero to escape, and sorts before the chunks of large values.
package struct KeyBucket {
  package static var count: Int { 1 << 14 }
  package static var byteCount: Int { 2 }

  package let number: Int

  init(number: Int) { self.number = number }

  /// `component` is the encoded value of the first key column.
  package init(of component: UnsafeRawBufferPointer) { number = Int(stableHash(component) >> 50) }

  /// Returns nil if the key is too short.
  package init?(startOf key: [UInt8]) {
    guard key.count >= Self.byteCount else { return nil }
    number = (Int(key[0]) - 1) << 7 + Int(key[1]) - 1
  }

  package var bytes: [UInt8] { [UInt8(1 + number >> 7), UInt8(1 + number & 0x7F)] }
}
