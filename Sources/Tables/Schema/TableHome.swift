import Primitives

/// Where a table's rows are at first: in a shard of its own, which has the table's number.
package struct TableHome: Hashable, Sendable {
  /// A replica that a shard begins with: a data directory.
  package struct Founder: Hashable, Sendable {
    package var node: NodeID
    package var incarnation: Incarnation
    package init(node: NodeID, incarnation: Incarnation) {
      self.node = node
      self.incarnation = incarnation
    }
  }

  package var table: TableID
  /// At least one, at most `TableLimits.foundersMax`.
  package var founders: [Founder]
  /// It is being dropped: nobody finds it by its name any more, which is not free yet.
  package var isLeaving = false

  package init(table: TableID, founders: [Founder]) {
    self.table = table
    self.founders = founders
  }
}

extension TableID {
  /// System tables are together in the first shard.
  package var shard: ShardID { ShardID(isSystem ? 1 : UInt64(rawValue)) }
}

// MARK: As a row, and in a command

extension TableHome {
  private static let readyName = "ready"
  private static let leavingName = "leaving"

  /// What stands behind a table's definition.
  var columns: [Value] {
    [Self.column(founders), .string(isLeaving ? TableHome.leavingName : TableHome.readyName)]
  }

  /// Nil for what `columns` never gives.
  init?(table: TableID, columns: some RandomAccessCollection<Value>) {
    guard columns.count == 2, let founders = columns.first.flatMap(Self.founders), case .text(let state)? = columns.last
    else { return nil }
    self.init(table: table, founders: founders)
    isLeaving = state.elementsEqual(TableHome.leavingName.utf8)
    guard !founders.isEmpty, self.columns.elementsEqual(columns) else { return nil }
  }

  static func column(_ founders: [Founder]) -> Value {
    .string(founders.map { "\($0.node)/\($0.incarnation.digits)" }.joined(separator: " "))
  }

  static func founders(_ column: Value) -> [Founder]? {
    var founders: [Founder] = []
    for name in (column.words ?? "").utf8.split(separator: UInt8(ascii: " ")) {
      let parts = name.split(separator: UInt8(ascii: "/")).map(Substring.init)
      guard parts.count == 2, let node = NodeID(name: parts[0]), let incarnation = Incarnation(digits: parts[1]) else {
        return nil
      }
      founders.append(Founder(node: node, incarnation: incarnation))
    }
    return founders
  }

  /// count 1, then of each node 4, incarnation 8.
  static func append(_ founders: [Founder], to bytes: inout [UInt8]) {
    bytes.append(UInt8(founders.count))
    for founder in founders {
      bytes.appendLittleEndian(founder.node.rawValue)
      bytes.appendLittleEndian(founder.incarnation.rawValue)
    }
  }

  static func founders(from reader: inout ByteReader) throws(DecodeError) -> [Founder] {
    let count: UInt8 = try reader.read()
    guard count > 0, count <= TableLimits.foundersMax else {
      throw .invalid("a table without founders, or with too many")
    }
    var founders: [Founder] = []
    for _ in 0..<count {
      let node = NodeID(try reader.read())
      let incarnation = Incarnation(try reader.read())
      guard node.rawValue > 0, incarnation.rawValue > 0 else { throw .invalid("a founder that no node is") }
      founders.append(Founder(node: node, incarnation: incarnation))
    }
    return founders
  }
}
