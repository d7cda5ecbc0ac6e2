import FSEncoding
import FSPrimitives
import FSSchema

/// A table's initial placement. A new table has one shard, whose number is the table's id. A colocated table starts in
/// its parent's shard instead, and has its parent's voters.
package struct InitialPlacement: Hashable, Sendable {
  /// One of a shard's first replicas, identified by its data directory.
  package struct InitialVoter: Hashable, Sendable {
    package var node: NodeID
    package var incarnation: Incarnation
    package init(node: NodeID, incarnation: Incarnation) {
      self.node = node
      self.incarnation = incarnation
    }
  }

  package var table: TableID
  /// 1 to `TableLimits.initialVotersMax` voters.
  package var initialVoters: [InitialVoter]
  package var state = State.ready
  package var createdAt = Timestamp.zero
  /// Set from the state `retained` on.
  package var droppedAt: Timestamp?
  /// In the state `closing`: the future `droppedAt` of a table that a transaction has replaced. It has the same column.
  var replacedAt: Timestamp?
  /// Whether a subscription covered all tables at the creation, so that the first shard captures changes from its start.
  package var isCaptured = false
  /// Identifies the table across datacenters: the timestamp of its creation in the cluster where that happened.
  package var lineage = Timestamp.zero

  /// A table's name resolves only while it is `ready`.
  package enum State: String, Sendable {
    /// A standby has created the table, but has not reached the primary's timestamp at which it exists.
    case pending
    case ready
    /// The table is being dropped, and its changes are needed. Its shards are being closed.
    case closing
    /// The table is dropped. Its closed shards are kept, and are moved and repaired like any others.
    case retained
    /// The table's shards are being closed and removed.
    case leaving
  }

  package var isDropping: Bool { state == .leaving }

  package init(table: TableID, initialVoters: [InitialVoter]) {
    self.table = table
    self.initialVoters = initialVoters
  }
}

extension TableID {
  /// The shard that is created with the table, unless the table is colocated. All system tables share shard 1.
  package var shard: ShardID { ShardID(isSystem ? 1 : UInt64(rawValue)) }
}

// MARK: Row and command encoding

extension InitialPlacement {
  /// Returns the key of the table's row in `fs_tables`.
  func rowKey(of table: Table) -> [Value] {
    guard state == .pending || droppedAt != nil else { return [.text(table.nameBytes)] }
    return [.string("fs_\(state == .pending ? "pending" : "dropped")_\(table.id.rawValue)")]
  }

  /// The columns of `fs_tables` that follow the definition.
  var columns: [Value] {
    [
      Self.column(initialVoters), .string(state.rawValue), .int64(Int64(createdAt.rawValue)),
      (droppedAt ?? replacedAt).map { .int64(Int64($0.rawValue)) } ?? .null, .bool(isCaptured),
      .int64(Int64(lineage.rawValue)),
    ]
  }

  /// Decodes `columns`. Returns nil if they are malformed.
  init?(table: TableID, columns: some Sequence<Value>) {
    let columns = Array(columns)
    guard columns.count == 6, let initialVoters = Self.initialVoters(columns[0]),
      let state = columns[1].stringValue.flatMap(State.init), let createdAt = columns[2].count
    else { return nil }
    self.init(table: table, initialVoters: initialVoters)
    (self.state, self.createdAt, droppedAt) = (state, Timestamp(createdAt), columns[3].count.map { Timestamp($0) })
    if state == .closing { replacedAt = droppedAt.take() }
    (isCaptured, lineage) = (columns[4] == .bool(true), Timestamp(columns[5].count ?? 0))
    guard !initialVoters.isEmpty, self.columns == columns else { return nil }
  }

  static func column(_ initialVoters: [InitialVoter]) -> Value {
    .string(initialVoters.map { "\($0.node)/\($0.incarnation.digits)" }.joined(separator: " "))
  }

  static func initialVoters(_ column: Value) -> [InitialVoter]? {
    var initialVoters: [InitialVoter] = []
    for name in Array((column.stringValue ?? "").utf8).split(separator: UInt8(ascii: " ")) {
      let parts = name.split(separator: UInt8(ascii: "/"))
      guard parts.count == 2, let node = NodeID(laneName: parts[0]),
        let incarnation = Incarnation(digits: String(decoding: parts[1], as: UTF8.self))
      else { return nil }
      initialVoters.append(InitialVoter(node: node, incarnation: incarnation))
    }
    return initialVoters
  }

  /// Appends the count (1 byte), then each voter's node (4) and incarnation (8).
  static func append(_ initialVoters: [InitialVoter], to bytes: inout [UInt8]) {
    bytes.append(UInt8(initialVoters.count))
    for voter in initialVoters {
      bytes.appendLittleEndian(voter.node.rawValue)
      bytes.appendLittleEndian(voter.incarnation.rawValue)
    }
  }

  static func initialVoters(from reader: inout ByteReader) throws(DecodeError) -> [InitialVoter] {
    let count: UInt8 = try reader.read()
    guard count > 0, count <= TableLimits.initialVotersMax else {
      throw .invalid("an invalid number of initial voters")
    }
    var initialVoters: [InitialVoter] = []
    for _ in 0..<count {
      let node = NodeID(try reader.read())
      let incarnation = Incarnation(try reader.read())
      guard node.rawValue > 0, incarnation.rawValue > 0 else { throw .invalid("an invalid initial voter") }
      initialVoters.append(InitialVoter(node: node, incarnation: incarnation))
    }
    return initialVoters
  }
}
