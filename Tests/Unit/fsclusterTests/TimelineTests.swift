import Testing

@testable import FSBackup

/// A history has a full backup at timestamp 10 and time 0, and then a change at each of the timestamps 11, 12, and so on. Times are in
/// seconds.
@Suite struct TimelineTests {
  private static let second: Int64 = 1_000_000

  private struct History {
    var manifests: [Manifest] = []
    var changes: [BackupID: [BackupPoint]] = [:]
    let now: Int64

    /// Each list has the times of one incremental backup. Its last time is that of the checkpoint.
    init(_ backups: [[Int64]], now: Int64, isSampled: Bool = true) {
      self.now = now * second
      append(after: nil, through: BackupPoint(timestamp: 10, time: 0))
      for times in backups {
        let after = manifests[manifests.count - 1].through.timestamp
        let points = zip((after + 1)..., times).map { BackupPoint(timestamp: $0, time: $1 * second) }
        let checkpoint = points[points.count - 1]
        var sampler = TimeSampler()
        for point in points.dropLast().reversed() { sampler.note(point) }
        sampler.noteCheckpoint(checkpoint)
        append(after: after, through: checkpoint)
        if isSampled { manifests[manifests.count - 1].times = sampler.samples }
        changes[manifests[manifests.count - 1].id] = Array(points.dropLast())
      }
    }

    private mutating func append(after: UInt64?, through: BackupPoint) {
      let source = Manifest.Source(id: "c", name: "c", subscription: "s")
      manifests.append(
        Manifest(id: BackupID(sequence: manifests.count), cluster: source, after: after, through: through, fullTime: 0))
    }

    func timestamp(at time: Int64) throws -> UInt64 {
      try RestorePlanner(manifests: manifests, now: now).timestamp(at: time * second) { changes[$0.id] ?? [] }
    }

    var ambiguousPeriods: [Range<Int64>] {
      RestorePlanner(manifests: manifests, now: now).ambiguousPeriods.map {
        $0.lowerBound / second..<$0.upperBound / second
      }
    }
  }

  private func ambiguity(_ time: Int64, _ period: Range<Int64>, _ timestamps: ClosedRange<UInt64>) -> BackupError {
    .ambiguousTime(
      time * Self.second, period: period.lowerBound * Self.second..<period.upperBound * Self.second,
      timestamps: timestamps)
  }

  @Test(arguments: [true, false]) func aTimeThatHasYetToComeIsIgnored(isSampled: Bool) throws {
    let history = History([[10, 7_220, 30, 40, 50, 60]], now: 100, isSampled: isSampled)
    #expect(try [5, 35, 45].map(history.timestamp) == [10, 13, 14])
    #expect(throws: ambiguity(20, 10..<30, 11...12)) { try history.timestamp(at: 20) }
    #expect(history.ambiguousPeriods == (isSampled ? [10..<30] : []))
  }

  @Test(arguments: [true, false]) func aTimeThatWasShownTwiceIsAmbiguous(isSampled: Bool) throws {
    let history = History([[10, 7_220, 30, 40, 50, 60], [8_000, 8_010]], now: 9_000, isSampled: isSampled)
    #expect(throws: ambiguity(45, 30..<7_220, 11...14)) { try history.timestamp(at: 45) }
    #expect(try [5, 8_005].map(history.timestamp) == [10, 17])
  }

  @Test func aClockThatWasSetBackMakesEarlierBackupsAmbiguous() throws {
    let history = History([[100, 110, 120], [130, 105, 115], [125, 140, 150]], now: 200)
    #expect(history.ambiguousPeriods == [105..<130])
    #expect(throws: ambiguity(112, 105..<130, 12...15)) { try history.timestamp(at: 112) }
    #expect(try [102, 135].map(history.timestamp) == [11, 17])
  }

  @Test func aClockThatIsStillAheadHidesNoChange() throws {
    let history = History([[10, 20, 7_230, 7_240]], now: 100)
    #expect(try history.timestamp(at: 15) == 11)
    #expect(throws: ambiguity(50, 20..<160, 12...14)) { try history.timestamp(at: 50) }
    #expect(try history.timestamp(at: 7_235) == 13)
  }

  @Test func smallDifferencesBetweenTheNodesAreTolerated() throws {
    let history = History([[10, 13, 11, 20]], now: 100)
    #expect(history.ambiguousPeriods.isEmpty)
    #expect(try history.timestamp(at: 12) == 11)
  }

  @Test func aSteadyClockNeedsOneSample() {
    #expect(History([Array(1...500)], now: 600).manifests[1].times?.count == 1)
  }
}
