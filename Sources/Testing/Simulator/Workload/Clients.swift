import FSAPI
import FSCheckers
import FSNode
import FSPrimitives

/// A client's request: one operation on one key, or on several keys at once.
struct ClientRequest {
  var number: UInt64
  var client: Int
  var node: Int
  var operation: ClientOperation
  var timeout: Nanoseconds
}

struct ClientReply {
  var number: UInt64
  var client: Int
  var reply: NodeReply
  /// The start of the turn in which the node produced the reply.
  var repliedAt: Instant
}

/// A simulated client. It sends one request at a time for random keys and remembers versions for conditional writes.
struct Client {
  /// Pseudo client indexes for the table's creator, the final probes, the operator and `TransactionClients`.
  static let creatorIndex = -1
  static let probeIndex = -2
  static let operatorIndex = -3
  static let scriptedIndex = -4

  let index: Int
  var random: SeededRandom
  let habits: Habits
  /// The node that the client currently uses.
  var node: Int
  /// The outstanding request and its operations in the history.
  var waiting: (number: UInt64, parts: [Part])?
  var keyed: KeyedWrite?
  /// The timestamp of the outstanding historical read.
  var snapshot: Timestamp?
  /// The key of the outstanding follower read.
  var followed: Int?
  /// Whether the outstanding request reads `Workload.pair`.
  var readsPair = false
  /// The last version seen of each key.
  var versions: [Timestamp?]

  /// Randomized behavior that varies between clients and between runs.
  struct Habits {
    /// The mean number of requests before the client switches nodes. A real client stays as long as it gets replies.
    let requestsPerNode: UInt64
    /// The percentage of extra reads, on top of the usual mix.
    let moreReads: UInt64
    /// The percentage of requests that go to the first two keys.
    let hotKeys: UInt64
    /// Whether the client works in bursts with long pauses.
    let isBursty: Bool

    init(_ random: inout SeededRandom) {
      requestsPerNode = [1, 1, 10, 100][Int(random.below(4))]
      moreReads = [0, 0, 50, 90][Int(random.below(4))]
      hotKeys = [0, 50, 90][Int(random.below(3))]
      isBursty = random.chance(1, outOf: 2)
    }
  }

  /// Returns the pause after a reply, which is 150 ms on average.
  mutating func pause() -> Nanoseconds {
    guard habits.isBursty else { return .milliseconds(random.below(300)) }
    return .milliseconds(random.chance(7, outOf: 8) ? random.below(20) : random.below(2200))
  }

  mutating func chooseNode(of count: Int) -> Int {
    if random.chance(1, outOf: habits.requestsPerNode) { node = Int(random.below(UInt64(count))) }
    return node
  }

  mutating func chooseKey(of count: Int) -> Int {
    Int(random.below(random.chance(habits.hotKeys, outOf: 100) ? 2 : UInt64(count)))
  }

  /// The part of a request that concerns one key.
  struct Part {
    var historyID: Int
    var key: Int
    var call: Call
  }
}

/// The keys and values of the workload, as the API sees them.
enum Workload {
  static let table = "register"
  static func description(of table: String, replicas: Int = 3, autoSplits: Bool = false, group: String? = nil) -> String
  {
    #"{"name":"\#(table)","columns":[{"name":"k","type":"text"},{"name":"v","type":"int64"},"#
      + #"{"name":"pad","type":"text","nullable":true}],"primary_key":["k"],"#
      + (group.map { #""colocation":"\#($0)","# } ?? "") + #""replicas":\#(replicas),"auto_split":\#(autoSplits)}"#
  }

  static func keyName(_ key: Int) -> String { "key-\(key)" }
  static func path(_ key: Int) -> RowPath { RowPath(table: table, key: Array(keyName(key).utf8)) }

  /// Two rows that are only written together. Their common prefix is so long that no split separates them.
  static let pair = ["a", "b"].map { String(repeating: "p", count: 300) + $0 }

  static func batch(_ rows: [(key: String, value: UInt64)]) -> [UInt8] {
    let puts = rows.map { #"{"op":"put","table":"\#(table)","key":"\#($0.key)","row":{"v":\#($0.value)}}"# }
    return Array(#"{"operations":[\#(puts.joined(separator: ","))]}"#.utf8)
  }

  static let padByte = UInt8(ascii: "x")

  static func row(_ value: UInt64, padding: Int) -> [UInt8] {
    guard padding > 0 else { return Array("{\"v\":\(value)}".utf8) }
    return Array("{\"v\":\(value),\"pad\":\"".utf8) + [UInt8](repeating: padByte, count: padding) + Array("\"}".utf8)
  }

  /// Returns the number after `"v":` in a row's JSON. This is enough for rows that the simulator wrote; Tables has the
  /// general parser.
  static func value(in body: ArraySlice<UInt8>) -> UInt64? {
    let mark = Array(#""v":"#.utf8)
    guard let start = firstRange(of: mark, in: body) else { return nil }
    var value: UInt64?
    for byte in body[(start + mark.count)...] {
      guard byte >= UInt8(ascii: "0"), byte <= UInt8(ascii: "9") else { break }
      value = (value ?? 0) * 10 + UInt64(byte - UInt8(ascii: "0"))
    }
    return value
  }

  static func firstRange(of mark: [UInt8], in body: ArraySlice<UInt8>) -> Int? {
    guard body.count >= mark.count else { return nil }
    for start in body.startIndex...(body.endIndex - mark.count) where body[start] == mark[0] {
      if body[start..<start + mark.count].elementsEqual(mark) { return start }
    }
    return nil
  }
}
