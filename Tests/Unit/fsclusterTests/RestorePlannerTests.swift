import FSSchema
import Testing

@testable import FSBackup
@testable import fscluster

/// The time of each point is ten times its timestamp. A file is named after its backup's timestamps.
@Suite struct RestorePlannerTests {
  private func point(_ timestamp: UInt64) -> BackupPoint {
    BackupPoint(timestamp: timestamp, time: Int64(timestamp) * 10)
  }

  private func manifest(after: UInt64?, through: UInt64) -> Manifest {
    Manifest(
      id: BackupID(sequence: Int(through), random: "00000000"), cluster: .init(id: "c", name: "c", subscription: "s"),
      after: after, through: point(through), fullTime: 0)
  }

  private func full(_ snapshot: UInt64, _ tables: [String] = ["t"]) -> Manifest {
    var full = manifest(after: nil, through: snapshot)
    full.schema = tables.map { .init(table: $0, description: "{}", at: point(snapshot)) }
    full.files = tables.map {
      .init(name: "\($0)@\(snapshot)", bytes: 1, sha256: "", records: 1, table: $0, first: snapshot, last: snapshot)
    }
    return full
  }

  private func changes(_ after: UInt64, _ through: UInt64, drop: UInt64? = nil, create: UInt64? = nil) -> Manifest {
    var changes = manifest(after: after, through: through)
    changes.files = [
      .init(name: "\(after)-\(through)", bytes: 1, sha256: "", records: 1, first: after + 1, last: through)
    ]
    if let drop { changes.schema.append(.init(table: "t", at: point(drop))) }
    if let create { changes.schema.append(.init(table: "t", description: "{}", at: point(create))) }
    return changes
  }

  private func plan(_ manifests: [Manifest], _ target: RestoreTarget, table: String? = nil) throws -> RestorePlan {
    try RestorePlanner(manifests: manifests).plan(target, table: table.map(Name.init)) { manifest in
      ((manifest.after ?? 0) + 1...manifest.through.timestamp).map(point)
    }
  }

  private func files(_ manifests: [Manifest], _ target: RestoreTarget, table: String? = nil) throws -> [String] {
    try plan(manifests, target, table: table).files.map(\.name)
  }

  @Test func theNewestFullBackupBeforeTheTargetIsUsed() throws {
    let manifests = [full(10), changes(10, 20), full(30), changes(20, 25), changes(25, 35), changes(35, 40)]
    #expect(try files(manifests, .timestamp(10)) == ["t@10"])
    #expect(try files(manifests, .timestamp(29)) == ["t@10", "10-20", "20-25", "25-35"])
    #expect(try files(manifests, .timestamp(30)) == ["t@30"])
    #expect(try files(manifests, .latest) == ["t@30", "25-35", "35-40"])
    #expect(RestorePlanner(manifests: manifests).windows == [.init(from: point(10), to: point(40))])
    #expect(try plan(Array(manifests.prefix(4)), .latest).timestamp == 30)
  }

  @Test func pointsOutsideTheWindowsAreRejected() {
    let manifests = [full(10), changes(10, 20), full(30), changes(30, 40)]
    let windows = RestorePlanner(manifests: manifests).windows
    #expect(windows == [.init(from: point(10), to: point(20)), .init(from: point(30), to: point(40))])
    for target in [RestoreTarget.timestamp(9), .timestamp(21), .timestamp(41), .time(99), .time(201), .time(401)] {
      #expect(throws: BackupError.notCovered(target: target.description, windows: windows.map(\.description))) {
        try plan(manifests, target)
      }
    }
  }

  @Test func aGapDoesNotMakeAnEarlierStateTheLatest() throws {
    let manifests = [full(10), changes(10, 20), changes(30, 40)]
    #expect(throws: BackupError.gap(before: "00000040-00000000")) { try plan(manifests, .latest) }
    #expect(try files(manifests, .timestamp(20)) == ["t@10", "10-20"])
  }

  @Test func aRecreatedTableGetsNoRowsOfItsPredecessor() throws {
    let manifests = [full(10), changes(10, 20, drop: 15), changes(20, 30, create: 25)]
    #expect(try plan(manifests, .timestamp(15)).tables.isEmpty)
    #expect(try plan(manifests, .latest).tables.map(\.after) == [25])
    #expect(try files(manifests, .latest) == ["20-30"])
  }

  @Test func aDroppedTableIsRestoredAsJustBeforeItsDrop() throws {
    let manifests = [full(10, ["t", "u"]), changes(10, 20, drop: 15), full(30, ["u"]), changes(20, 35)]
    #expect(try plan(manifests, .latest, table: "t").timestamp == 14)
    #expect(try files(manifests, .latest, table: "t") == ["t@10", "10-20"])
    #expect(throws: BackupError.notFound("table t")) { try plan(manifests, .timestamp(15), table: "t") }
    #expect(throws: BackupError.notFound("table v")) { try plan(manifests, .latest, table: "v") }
  }

  @Test func aTimeEndsBeforeTheFirstLaterChange() throws {
    let manifests = [full(10), changes(10, 20), changes(20, 30)]
    #expect(try [100, 155, 200, 299, 300].map { try plan(manifests, .time($0)).timestamp } == [10, 15, 20, 29, 30])
  }

  @Test func namesAreComparedByTheirBytes() throws {
    #expect(try plan([full(10, ["\u{e9}", "e\u{301}"])], .latest).tables.count == 2)
  }
}
