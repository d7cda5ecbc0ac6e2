import FSNode
import FSPrimitives
import TestNodes
import TestScale
import Testing

/// Simulates a power failure at every write of a node's log, checkpoints and boots. Acknowledged writes must survive,
/// nothing else may appear unless it was requested, and the node must always restart.
@Suite struct CrashAtEveryWriteTests {
  /// How a crash tears the unsynced page writes and the write in progress.
  private static let ways: [(unsynced: Tearing, last: Tearing)] = [
    (.everything, .nothing), (.nothing, .everything), (.random(1), .firstHalf),
    (.random(2), .lastHalf),
    (.random(3), .random(4)),
  ]

  @Test(arguments: scaled([1], long: [0, 1, 2, 3]))
  func acknowledgedWritesSurviveAPowerFailureAtAnyPoint(part: Int) throws {
    let run = try RecordedRun(putsPerStart: 18, isClosed: false)
    #expect(run.checkpoints >= 3 && run.operations.count > 80)
    var outcomes: Set<Int> = []
    for count in 0...run.operations.count where count % 4 == part {
      for (number, way) in Self.ways.enumerated() {
        let image = DirectoryImage.afterCrash(
          from: SoloNode.fresh, run.operations, at: count, unsynced: way.unsynced,
          last: way.last)
        let found = check(run, image, count, "operation \(count), way \(number)")
        if let found { outcomes.insert(found - run.puts.count { $0.acknowledged <= count }) }
      }
    }
    #expect(outcomes == [0, 1], "the put in progress survived some crashes and not others")
  }

  /// Returns the number of puts that survived, or nil if a check failed or the table did not exist yet.
  private func check(_ run: RecordedRun, _ image: DirectoryImage, _ count: Int, _ place: String)
    -> Int?
  {
    let disk = ImageDisk(image)
    var acceptsWrites = false
    let outcome = Outcome(disk, boots: image.boots, disk: disk) { node in
      let body = Array(#"{"v":"later"}"#.utf8)
      acceptsWrites =
        count < run.tableAt
        || node.execute(.put(RecordedRun.path(0), body: body, .none))?.status ?? 0 < 300
    }
    guard case .rows(let rows) = outcome else {
      Issue.record("\(place): \(outcome)")
      return nil
    }
    #expect(acceptsWrites, "\(place): the node accepts no writes")
    guard count >= run.tableAt else { return nil }
    let least = run.puts.count { $0.acknowledged <= count }
    let most = run.puts.count { $0.requestedAt <= count }
    let there = (least...most).first { run.state(after: $0) == rows }
    #expect(there != nil, "\(place): neither \(least) nor \(most) puts are there: \(rows)")
    // A write made after the crash survives another restart.
    if let there {
      var later = run.state(after: there)
      later[0] = "later"
      #expect(
        Outcome(ImageDisk(disk.image), boots: disk.image.boots) == .rows(later),
        "\(place), started again")
    }
    return there
  }
}
