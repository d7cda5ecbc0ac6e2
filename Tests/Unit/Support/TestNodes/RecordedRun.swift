import FSAPI
import FSNode
import FSPrimitives

/// A recording of every disk operation and every acknowledged write of a node, from its first boot.
package struct RecordedRun {
  package struct Put {
    package let key: Int
    package let value: String
    /// The number of completed operations when the put was requested and when it was acknowledged.
    package let requestedAt: Int
    package let acknowledged: Int
  }

  package static let keys = 9
  package private(set) var operations: [DiskOperation] = []
  package private(set) var puts: [Put] = []
  package private(set) var end = SoloNode.fresh
  package private(set) var checkpoints: UInt64 = 0
  /// The number of completed operations after which the table exists.
  package private(set) var tableAt = 0

  /// Records three boots. The first ends cleanly, the second crashes, and the third ends cleanly if `isClosed` is true.
  /// A checkpoint starts at about the 18th log block, so with few puts the last boot leaves all of them in the log.
  package init(putsPerStart: Int, last: Int? = nil, isClosed: Bool = true) throws {
    let disk = ImageDisk(end)
    for start in 0..<3 {
      let node = try SoloNode(disk, boots: disk.image.boots, disk: disk)
      try require(node.lead())
      if start == 0 {
        try require(node.execute(.createTable(body: Array(RecordedRun.table.utf8)))?.status == 201)
        tableAt = disk.operations.count
      }
      for _ in 0..<(start == 2 ? last ?? putsPerStart : putsPerStart) { try put(node, disk) }
      checkpoints += node.checkpoints
      if start == 0 || (start == 2 && isClosed) { try require(node.close()) }
    }
    operations = disk.operations
    end = disk.image
  }

  private static let table =
    #"{"name":"t","columns":[{"name":"k","type":"text"},{"name":"v","type":"text"}],"primary_key":["k"]}"#

  private mutating func put(_ node: SoloNode, _ disk: ImageDisk) throws {
    let number = puts.count
    let key = number * 7 % RecordedRun.keys
    // Every tenth value is long enough to need its own pages.
    let value =
      "\(number)-" + String(repeating: "v", count: number % 10 == 3 ? 5_000 : 40 + number % 50)
    let requestedAt = disk.operations.count
    let status = node.execute(
      .put(RecordedRun.path(key), body: Array("{\"v\":\"\(value)\"}".utf8), .none))?.status
    try require(status == 200 || status == 201)
    puts.append(Put(key: key, value: value, requestedAt: requestedAt, acknowledged: disk.operations.count))
    // Occasional idle time lets the node seal the log and advance a checkpoint.
    node.pass(.milliseconds(number % 4 == 0 ? 120 : 3))
  }

  package static func path(_ key: Int) -> RowPath { RowPath(table: "t", key: Array("k\(key)".utf8)) }

  /// Returns the value of each key after the first `count` puts.
  package func state(after count: Int) -> [String?] {
    var state = [String?](repeating: nil, count: RecordedRun.keys)
    for put in puts[..<count] { state[put.key] = put.value }
    return state
  }
}

/// Thrown when a run that should succeed fails.
package struct RunFailed: Error {}

private func require(_ condition: Bool) throws(RunFailed) {
  guard condition else { throw RunFailed() }
}

/// The result of starting a node on a set of files.
package enum Outcome: Equatable {
  /// The start failed, or the node stopped before all reads finished, for the given reason.
  case failed(String)
  case rows([String?])
  /// The node neither replied nor reported a failure.
  case silent

  /// Starts a node and reads all rows.
  package init(
    _ files: any LaneFiles, boots: [UInt8]?, disk: ImageDisk? = nil,
    then: (SoloNode) -> Void = { _ in }
  ) {
    let node: SoloNode
    do throws(SoloStartError) { node = try SoloNode(files, boots: boots, disk: disk) } catch {
      self = .failed(error.description)
      return
    }
    guard node.lead() else {
      self = node.failure.map { .failed($0) } ?? .silent
      return
    }
    var rows: [String?] = []
    for key in 0..<RecordedRun.keys {
      guard let reply = node.execute(.get(RecordedRun.path(key), columns: nil)), node.failure == nil
      else {
        self = node.failure.map { .failed($0) } ?? .silent
        return
      }
      let text = String(decoding: reply.body, as: UTF8.self)
      let value = text.range("\"v\":\"", "\"")
      rows.append(
        reply.status == 200 ? value ?? "?\(text)" : reply.status == 404 ? nil : "?\(reply.status)")
    }
    self = .rows(rows)
    then(node)
  }
}

extension String {
  /// Returns the text between `before` and `after`.
  fileprivate func range(_ before: String, _ after: String) -> String? {
    guard let start = firstRange(of: before) else { return nil }
    guard let end = self[start.upperBound...].firstRange(of: after) else { return nil }
    return String(self[start.upperBound..<end.lowerBound])
  }
}
