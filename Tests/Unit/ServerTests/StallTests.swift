import FSNode
import FSPrimitives
import FSTables
import Logging
import Testing

@testable import FSServer

private func at(_ milliseconds: UInt64) -> Instant { .zero + .milliseconds(milliseconds) }

@Suite struct StallDetectorTests {
  private var detector = StallDetector()

  /// Runs a turn in which each activity lasts for its number of milliseconds. `cpu` is the CPU time before and after
  /// it.
  private mutating func turn(
    from start: UInt64 = 100, _ steps: [(LoopActivity, UInt64)], cpu: ClosedRange<UInt64> = 0...0
  ) -> Stall? {
    _ = detector.beginTurn(at: at(start), due: .never) { .milliseconds(cpu.lowerBound) }
    var now = start
    for (activity, milliseconds) in steps {
      detector.enter(activity, at: at(now))
      now += milliseconds
    }
    return detector.endTurn(at: at(now)) { .milliseconds(cpu.upperBound) }
  }

  @Test mutating func aStallNamesTheActivityWithTheMostTimeInItsTurn() {
    #expect(turn(from: 10, [(.phase(.output), 10)]) == nil)
    let read = LoopActivity.completion(.pageRead)
    let stall = turn([(read, 3), (.phase(.timers), 1), (read, 3), (.phase(.output), 5)], cpu: 50...61)
    #expect(
      stall
        == Stall(
          began: at(100), duration: .milliseconds(12), activity: read, activityTime: .milliseconds(6),
          cpuTime: .milliseconds(11)))
    #expect(stall?.cause == .cpu && stall?.activity.name == "page-read-completion")
  }

  @Test mutating func aStallWithLittleCPUTimeIsOffCPU() {
    let stall = turn([(.phase(.endOfTurn), 40)], cpu: 50...55)
    #expect(stall?.cause == .offCPU && stall?.activity.name == "end-of-turn")
  }

  @Test mutating func onlyAWaitThatEndsLateIsAStall() {
    _ = turn([(.phase(.output), 1)])
    #expect(detector.beginTurn(at: at(5005), due: at(5000)) { .zero } == nil)
    _ = detector.endTurn(at: at(5006)) { .zero }
    // A deadline in the past means that the loop did not want to sleep.
    let stall = detector.beginTurn(at: at(5036), due: .zero) { .zero }
    #expect(stall?.activity == .phase(.wait) && stall?.duration == .milliseconds(30) && stall?.cause == .offCPU)
  }

  @Test mutating func aTurnIsNotChargedForTimeOffTheCPU() {
    _ = turn([(.phase(.endOfTurn), 8)], cpu: 50...52)
    _ = turn(from: 200, [(.phase(.output), 8)], cpu: 52...53)
    let times = detector.turnTimes
    #expect(times.histogram.count == 2 && times.histogram.sum == 3_000_000)
    #expect(
      times.overGoal.map(\.activity) == [.phase(.endOfTurn)] && times.overGoal.map(\.cpuTime) == [.milliseconds(2)])
  }

  /// A turn of 0.2 ms and 0.5 ms of polling precede one that lasts for 5 ms and computes for 0.8 ms.
  @Test mutating func aTurnIsNotChargedForEarlierTurnsOrPolling() {
    let start = at(100)
    _ = detector.beginTurn(at: start, due: .never) { .zero }
    _ = detector.endTurn(at: start + .microseconds(200)) { .microseconds(200) }
    _ = detector.beginTurn(at: start + .microseconds(700), due: .never, polled: .microseconds(500)) {
      .microseconds(700)
    }
    _ = detector.endTurn(at: start + .microseconds(5700)) { .microseconds(1500) }
    #expect(detector.turnTimes.histogram.sum == 1_000_000 && detector.turnTimes.overGoal.isEmpty)
  }

  @Test mutating func shortTurnsRarelyReadTheCPUTime() {
    var reads = 0
    func cpuTime() -> Nanoseconds {
      reads += 1
      return .zero
    }
    for step in UInt64(0)..<1000 {
      let now = at(100) + .microseconds(10 * step)
      _ = detector.beginTurn(at: now, due: .never, cpuTime: cpuTime)
      _ = detector.endTurn(at: now + .microseconds(5), cpuTime: cpuTime)
    }
    #expect(reads == 10)
  }
}

@Suite struct StallHistoryTests {
  private var history = StallHistory()

  private mutating func record(at time: UInt64, _ milliseconds: UInt64, _ phase: LoopActivity.Phase = .timers) -> Int? {
    let duration = Nanoseconds.milliseconds(milliseconds)
    return history.record(
      Stall(began: at(time), duration: duration, activity: .phase(phase), activityTime: duration, cpuTime: .zero))
  }

  @Test mutating func oneStallAMinuteIsLoggedAndAnyThatIsTwiceAsLong() {
    let logged = [(0, 20), (1000, 39), (2000, 11), (3000, 40), (62_000, 11), (63_000, 11)].map { record(at: $0, $1) }
    #expect(logged == [0, nil, nil, 2, nil, 1])
    _ = record(at: 64_000, 11, .output)
    #expect(history.totals.map(\.count) == [6, 1] && history.totalTime == .milliseconds(143))
  }

  @Test mutating func onlyCPUTimeMakesATurnLong() {
    for milliseconds: UInt64 in [50, 70, 51, 3] {
      _ = history.record(
        Stall(
          began: at(0), duration: .seconds(1), activity: .phase(.sqlSessions), activityTime: .seconds(1),
          cpuTime: .milliseconds(milliseconds)))
    }
    #expect(history.longTurnCount == 2)
    #expect(history.cpuTimeMax == .milliseconds(70))
  }

  @Test func aShortWaitForTheCPUIsNoWarning() {
    func isWarning(_ milliseconds: UInt64, cpu: UInt64) -> Bool {
      let duration = Nanoseconds.milliseconds(milliseconds)
      return StallHistory.isWarning(
        Stall(
          began: at(0), duration: duration, activity: .phase(.wait), activityTime: duration, cpuTime: .milliseconds(cpu)
        ))
    }
    #expect(!isWarning(999, cpu: 1))
    #expect(isWarning(1000, cpu: 1))
    #expect(!isWarning(99, cpu: 99))
    #expect(isWarning(100, cpu: 99))
  }

  @Test mutating func longStallsAreKeptForAMinute() {
    _ = record(at: 0, 99)
    _ = record(at: 1000, 100)
    #expect(history.recent(at: at(2000)).map(\.began) == [at(1000)])
    #expect(history.recent(at: at(61_100)).isEmpty)
    for step in UInt64(0)..<200 { _ = record(at: 2000 + 100 * step, 100) }
    #expect(history.recent(at: at(30_000)).count == StallHistory.recentMax)
  }
}

@Suite struct ApplyDelayMonitorTests {
  private var monitor = ApplyDelayMonitor()
  private var second: UInt64 = 100

  /// Takes a sample each second. Nil stands for one without a backlog.
  private mutating func observe(_ samples: [CommandSummary.Work?], age: Nanoseconds = .milliseconds(500)) {
    let log = Logger(label: "") { _ in SwiftLogNoOpLogHandler() }
    for work in samples {
      second += 1
      let backlog = work.map {
        ApplyBacklog(
          shard: ShardID(7), isLeader: true, database: "shop", age: age, entryCount: 3,
          cause: ApplyBacklog.Cause(work: $0, resource: .pageReads, table: "orders"))
      }
      monitor.observe(backlog.map { [$0] } ?? [], at: at(1000 * second), log: log)
    }
  }

  private var reported: String { monitor.json.map { String(decoding: $0, as: UTF8.self) }.joined() }

  @Test mutating func aDelayIsReportedFromFiveSecondsUntilItHasEnded() {
    observe([.resolve, .resolve, nil, nil, .resolve])
    #expect(reported.isEmpty)
    observe([.resolve])
    #expect(reported.contains(#""duration_ms":5500"#) && reported.contains(#""table":"orders""#))
    observe([nil, nil])
    #expect(!reported.isEmpty)
    observe([nil])
    #expect(reported.isEmpty)
  }

  @Test mutating func theMostFrequentCauseIsBlamed() {
    observe([.write, .resolve, .resolve, .resolve, .resolve, .write])
    #expect(reported.contains(#""work":"resolve""#))
    var page = Exposition()
    monitor.addMetrics(to: &page)
    #expect(String(decoding: page.bytes, as: UTF8.self).contains(#"{work="resolve",resource="page-reads"} 0.5"#))
  }

  @Test mutating func oneOldBacklogAfterASuspensionIsNotReported() {
    observe([.write], age: .seconds(60))
    #expect(reported.isEmpty)
  }
}
