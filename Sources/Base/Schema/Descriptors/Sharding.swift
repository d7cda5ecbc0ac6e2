import FSEncoding

/// The options with which a user places a table's rows. The row API and SQL have the same ones (Docs/Decisions/0175).
///
/// `TableDescription` explains each of them. They do not depend on a database or a cluster.
package struct Sharding: Codable, Hashable, Sendable {
  package enum Option: String, CaseIterable, Sendable {
    case partition, shards, replicas
    case autoSplit = "auto_split"
    case colocation
  }

  package var isHashed = false
  package var shards: UInt32 = 1
  /// Nil if the table follows its database.
  package var replicas: UInt32?
  package var autoSplits = true
  /// The name that the user has given to the group.
  package var colocation: String?
  /// The group that `filestore.shard_by` has chosen. Nil if `colocation` is set.
  package var automaticGroup: AutomaticGroup?
  /// Present only if it is true, so that other descriptors keep their stored form.
  private var byPartition: Bool?

  /// Whether each partition of this partitioned table gets the group of its bound.
  package var groupsPartitions: Bool {
    get { byPartition == true }
    set { byPartition = newValue ? true : nil }
  }

  package init() {}

  /// Returns the options of typed storage. Release 1.1 let it join the group of a database, which is not an option any more.
  package init(_ description: TableDescription) {
    isHashed = description.isHashed
    shards = description.shards
    replicas = description.ownReplicas
    autoSplits = description.autoSplits
    colocation = description.colocation.flatMap { Self.isReserved(group: $0.group) ? nil : $0.group }
  }

  package var isDefault: Bool { self == Sharding() }

  package static func == (a: Self, b: Self) -> Bool {
    guard a.isHashed == b.isHashed, a.shards == b.shards, a.replicas == b.replicas, a.autoSplits == b.autoSplits,
      a.automaticGroup == b.automaticGroup, a.byPartition == b.byPartition
    else { return false }
    return a.colocation.map(Name.init) == b.colocation.map(Name.init)
  }

  /// The options of the table's secondary indexes, which are always ordered.
  package var ofIndexes: Sharding {
    var inherited = self
    inherited.isHashed = false
    inherited.shards = 1
    return inherited
  }

  /// Whether a group belongs to a database, so that no user may name it.
  package static func isReserved(group: String) -> Bool { group.utf8.starts(with: KeyValueTable.namePrefix.utf8) }

  package static let reservedGroup = invalid("Names of colocation groups that begin with sql. are reserved.")

  /// Sets one option. Throws `invalid-argument`.
  package mutating func set(_ option: Option, to value: JSONValue) throws(Rejection) {
    switch option {
    case .partition:
      guard value == .string("hash") || value == .string("range") else {
        throw Self.invalid("partition must be \"range\" or \"hash\".")
      }
      isHashed = value == .string("hash")
    case .shards:
      shards = try Self.number(value, for: option)
      guard shards <= TableLimits.hashShardsMax else {
        throw Self.invalid("A table must be created with 1 to \(TableLimits.hashShardsMax) shards.")
      }
    case .replicas:
      let count = try Self.number(value, for: option)
      guard count <= TableLimits.replicasMax else {
        throw Self.invalid("A table must have 1 to \(TableLimits.replicasMax) replicas.")
      }
      replicas = count
    case .autoSplit:
      guard case .bool(let flag) = value else { throw Self.invalid("auto_split must be true or false.") }
      autoSplits = flag
    case .colocation:
      guard case .string(let group) = value, Name(group).isValid else {
        throw Self.invalid(
          "colocation must name a group, in 1 to \(TableLimits.nameBytesMax) bytes of UTF-8 without NUL.")
      }
      colocation = group
    }
  }

  package mutating func reset(_ option: Option) {
    let standard = Sharding()
    switch option {
    case .partition: isHashed = standard.isHashed
    case .shards: shards = standard.shards
    case .replicas: replicas = standard.replicas
    case .autoSplit: autoSplits = standard.autoSplits
    case .colocation: colocation = standard.colocation
    }
  }

  /// Checks the options against each other.
  package func validate() throws(Rejection) {
    guard colocation == nil || shards == 1 else {
      throw Self.invalid("A colocated table starts in its group's shard: omit either colocation or shards.")
    }
    guard isHashed || shards == 1 else {
      throw Rejection(
        .notSupported, "A range-partitioned table starts with one shard: omit shards, or set partition to hash.")
    }
  }

  private static func number(_ value: JSONValue, for option: Option) throws(Rejection) -> UInt32 {
    guard case .number(let text) = value, text.allSatisfy({ $0 &- 0x30 < 10 }), text.contains(where: { $0 != 0x30 })
    else { throw invalid("\(option.rawValue) must be a positive integer.") }
    return UInt32(String(decoding: text, as: UTF8.self)) ?? .max
  }

  private static func invalid(_ detail: String) -> Rejection { Rejection(.invalidArgument, detail) }
}
