import FSEncoding
import FSPrimitives

/// A request for a report that a node's driver produces from its own memory (Docs/Decisions/0061). Any node passes it on, and
/// it needs no quorum.
package struct DiagnosticRequest: Equatable, Sendable {
  /// A driver replies `not-supported` to a kind that it does not know.
  package struct Kind: Hashable, Sendable {
    package let rawValue: UInt8

    package init(_ rawValue: UInt8) { self.rawValue = rawValue }

    /// The text of `/metrics`.
    package static let metrics = Kind(1)
    /// JSON objects with lists of rows, for the system tables of SQL.
    package static let statementStatistics = Kind(2)
    package static let slowStatements = Kind(3)
    package static let events = Kind(4)
    /// The sessions, the transactions and the lock waits. With any argument, also the locks that are held.
    package static let activity = Kind(5)
    /// Commands, whose report is an empty JSON object. The argument of the last two is a session's pid in decimal.
    package static let resetStatementStatistics = Kind(6)
    package static let cancelStatement = Kind(7)
    package static let terminateSession = Kind(8)
    /// The members of `GET /v1/diagnostics` from which `GET /v1/warnings` is derived.
    package static let workload = Kind(9)
    /// The bytes of stored tables in each of their shards. The `numbers` are table ids.
    package static let tableSizes = Kind(10)
    /// SQL's counts of scans, writes and transactions. The `numbers` are pairs of OIDs: a database, and a relation or 0. Without
    /// any, it has the work of each lane's page cache and log.
    package static let usage = Kind(11)
    /// Sets those counts to zero. The `numbers` are the OID of a database, and optionally that of one relation.
    package static let resetUsage = Kind(12)
    /// SQL's transactions that have an ID, as `TransactionRegistry.report` describes.
    package static let transactionIDs = Kind(20)
    /// One row with the node's `lanes`, its `data_bytes` and, if it can be measured, its `available_bytes`.
    package static let capacity = Kind(30)
    /// A command: the leader of the system shard looks for online rewrites that can advance.
    package static let surveyRewrites = Kind(31)
    /// The sampled values of partition keys, as `TenantSample.rows` describes. They are row data.
    package static let tenants = Kind(34)
    /// The open watches and change feeds, as `WatchCensus` describes.
    package static let watches = Kind(47)
    /// What the node's clients have requested since it started, as `TrafficReading` describes. It needs cluster version 4.
    package static let trafficTotals = Kind(50)
    /// The body of `GET /v1/nodes/{node}/traffic`.
    package static let trafficHistory = Kind(51)
  }

  /// With a node, the reply is that node's, or `not-ready` if it cannot be reached. With nil, all nodes are asked, and the
  /// reply's body is an encoded list of `DiagnosticAnswer`.
  package var node: NodeID?
  package var kind: Kind
  /// Depends on the kind. At most `argumentBytesMax` bytes.
  package var argument: [UInt8]

  package static let argumentBytesMax = 4 << 10
  /// A larger report is replaced with `too-large`.
  package static let reportBytesMax = 8 << 20

  package init(_ kind: Kind, of node: NodeID?, argument: [UInt8] = []) {
    precondition(argument.count <= Self.argumentBytesMax, "the argument of a diagnostic request is within its limit")
    (self.kind, self.node, self.argument) = (kind, node, argument)
  }

  /// The most numbers in one argument, which bounds the work of a report.
  package static let numbersMax = 128

  /// Returns an argument that lists numbers, in decimal and separated by spaces.
  package static func argument(listing numbers: [UInt32]) -> [UInt8] {
    Array(numbers.map { String($0) }.joined(separator: " ").utf8)
  }

  package static func numbers(in argument: [UInt8]) -> [UInt32] {
    let words = argument.split(separator: UInt8(ascii: " ")).prefix(numbersMax)
    return words.compactMap { UInt32(String(decoding: $0, as: UTF8.self)) }
  }
}

/// One node's part of the reply to a `DiagnosticRequest` for all nodes.
package struct DiagnosticAnswer: Equatable, Sendable {
  package var node: NodeID
  package var reply: Reply

  package init(node: NodeID, reply: Reply) { (self.node, self.reply) = (node, reply) }

  package static func encode(_ answers: [DiagnosticAnswer]) -> [UInt8] {
    var writer = ByteWriter()
    for answer in answers {
      writer.writeVarint(UInt64(answer.node.rawValue))
      answer.reply.encode(into: &writer)
    }
    return writer.bytes
  }

  package static func decodeAll(_ body: [UInt8]) throws(DecodeError) -> [DiagnosticAnswer] {
    try body.withBytes { bytes throws(DecodeError) in
      var (reader, answers) = (ByteReader(bytes), [DiagnosticAnswer]())
      while !reader.isAtEnd {
        answers.append(DiagnosticAnswer(node: try reader.readNode(), reply: try Reply(from: &reader)))
      }
      return answers
    }
  }
}
