import FSPrimitives

/// What the clients know about a table of `FenceWorkload`.
final class FencedTable {
  /// A schema change whose statement has returned, and that no statement has begun to undo.
  struct Promise: Equatable {
    let rule: FenceRule
    let clusterID: String
    /// The writes from this number on have begun after the statement returned.
    let firstWrite: Int
    let since: Instant
  }

  let name: String
  var isCreated = false
  /// Whether the table certainly has its original definition.
  var isPlain = false
  /// Only one session at a time changes the definition.
  var isBusy = false
  /// Whether a change has been undone, and the node has not served a write itself since.
  var awaitsLowering = false
  var promise: Promise?

  static let plain = "fenced"
  static let hashed = "fenced_hashed"
  static let colocated = "fenced_colocated"
  static let names = [plain, hashed, colocated]
  static let keys = Array(0..<8)

  init(_ name: String) { self.name = name }

  var otherName: String { name + "_renamed" }
}

/// The writes of `FenceWorkload` in one cluster, or in two linked ones, and the checks of the rows that reads return.
///
/// Each write stores its own number in column `v`, so a row shows which write it comes from.
final class FenceLog {
  struct Row: Hashable {
    let table: String
    let key: Int
  }

  private struct Write {
    let row: Row
    /// The writes from this number on have begun after this one took effect. Nil until it is acknowledged or read.
    var firstSuccessor: Int?
    var hasFailed = false
    var etag: Timestamp?
  }

  let tables = FencedTable.names.map(FencedTable.init)
  private var writes: [Write] = []
  /// The writes that have been acknowledged, and by which cluster. Never iterated.
  private var acknowledged: [Row: [(number: Int, clusterID: String)]] = [:]
  private var suspicion: (rule: String, detail: String)?

  var nextWrite: Int { writes.count }

  /// Returns the number of a new write, whose outcome is unknown so far.
  func beginWrite(to row: Row) -> Int {
    writes.append(Write(row: row))
    return writes.count - 1
  }

  func acknowledge(_ number: Int, etag: Timestamp?, in world: Simulation) {
    noteEffect(of: number, etag: etag, in: world)
    acknowledged[writes[number].row, default: []].append((number, world.clusterID))
  }

  /// Records that a write has failed for certain.
  func reject(_ number: Int, in world: Simulation) {
    writes[number].hasFailed = true
    if writes[number].firstSuccessor != nil { report("a failed write has no effect", "write \(number)", in: world) }
  }

  /// Returns the highest number among the row's acknowledged writes. Nil stands for both clusters.
  func lastWrite(to row: Row, acknowledgedBy clusterID: String?) -> Int? {
    acknowledged[row]?.filter { $0.clusterID == clusterID ?? $0.clusterID }.map(\.number).max()
  }

  /// Checks the result of a read that must reflect the write `required`. `found` is nil if the row did not exist.
  func checkRead(of row: Row, found: Int?, etag: Timestamp? = nil, required: Int?, in world: Simulation) {
    if let found {
      guard writes.indices.contains(found), writes[found].row == row else {
        return world.fail("rows read as written", "\(row) has write \(found)")
      }
      noteEffect(of: found, etag: etag, in: world)
    }
    guard let required, found.flatMap({ writes[$0].firstSuccessor }) ?? 0 <= required else { return }
    report(
      "no acknowledged write is lost", "\(row) has write \(found?.description ?? "none") after \(required)", in: world)
  }

  private func noteEffect(of number: Int, etag: Timestamp?, in world: Simulation) {
    let write = writes[number]
    if write.hasFailed { report("a failed write has no effect", "write \(number)", in: world) }
    if let etag, let known = write.etag, etag != known {
      report("a write takes effect once, and keeps its etag", "write \(number): \(known), then \(etag)", in: world)
    }
    writes[number].etag = write.etag ?? etag
    writes[number].firstSuccessor = write.firstSuccessor ?? nextWrite
  }

  /// Fails the run. With a standby, only the end of the run shows whether a promotion explains the violation.
  func report(_ rule: String, _ detail: String, in world: Simulation) {
    if world.site == nil { world.fail(rule, detail) }
    suspicion = suspicion ?? (rule, "at \(world.now), \(detail)")
  }

  func checkAtTheEnd(of world: Simulation, mayHaveLosses: Bool) {
    if let suspicion, !mayHaveLosses { world.fail(suspicion.rule, suspicion.detail) }
  }
}
