import FSPrimitives
import Testing

@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// How `TurnBudget` divides turns between clients, applying and the sources of background work.
@Suite struct BackgroundShareTests {
  private let budget = TurnBudget(limit: Work(units: 2_000))

  /// Lets each source take steps for as long as it is admitted, and ends the turn. Returns the units that each has done.
  private func turn(clients: Int = 0, applying: Int = 0, of sources: [BackgroundSource]) -> [Int] {
    if clients > 0 {
      budget.noteSmallRequest()
      for _ in 0..<clients { budget.spend(rows: 1) }
    }
    if applying > 0 { budget.spendOnApplying(Work(units: applying), isCatchingUp: false) }
    let done = sources.map { source in
      var units = 0
      while budget.admits(source) {
        let step = budget.backgroundStep(of: 2_000)
        budget.spendInBackground(Work(units: step))
        units += step
      }
      return units
    }
    budget.renew(at: .zero)
    return done
  }

  private func sum(of count: Int, _ turn: () -> [Int]) -> [Int] {
    (1..<count).reduce(turn()) { sums, _ in zip(sums, turn()).map { $0 + $1 } }
  }

  @Test func backgroundWorkHasWholeTurnsUnlessClientsAreActive() {
    #expect(turn(of: [.tasks]) == [2_000])
    for _ in 0..<10 { #expect(turn(clients: 20, of: [.tasks]) == [250]) }
    budget.renew(at: Instant.zero + ClientActivity.window)
    #expect(!budget.areClientsActive && budget.backgroundStep(of: 800) == 800)
  }

  @Test(arguments: [(2_000, 0), (1_000, 1_000), (1, 2_000), (0, 2_000)])
  func backgroundWorkKeepsATenthOfASaturatedLane(clients: Int, applying: Int) {
    let done = sum(of: 200) { turn(clients: clients, applying: applying, of: [.tasks]) }[0]
    #expect(done * 10 >= 200 * (clients + applying) + done)
    if clients > 0 { #expect(done * 6 <= 200 * (clients + applying)) }
  }

  @Test func applyingReducesTheAllowance() {
    let done = sum(of: 100) { turn(clients: 1, applying: 200, of: [.tasks]) }[0]
    #expect((100 * 50...100 * 50 + 500).contains(done))
  }

  @Test(arguments: [0, 20, 2_000]) func theSourcesTakeTurns(clients: Int) {
    let done = sum(of: 300) { turn(clients: clients, of: [.statements, .tasks, .compaction]) }
    #expect(done.allSatisfy { $0 * 4 >= done.reduce(0, +) }, "\(done)")
  }

  @Test func workThatCannotWaitDoesNotStopTheSourcesForEver() {
    let done = sum(of: 100) {
      budget.spendInBackground(Work(units: 1_000))
      return turn(clients: 1, of: [.compaction])
    }
    #expect(done[0] >= 3 * 250)
  }

  @Test func aDeniedSourceRequestsAnotherTurn() {
    budget.spendInBackground(budget.limit)
    #expect(!budget.admits(.reclaiming))
    budget.renew(at: .zero)
    #expect(budget.hasDeniedWork)
    #expect(budget.admits(.reclaiming))
    #expect(!budget.hasDeniedWork)
  }

  @Test func aClientThatTurnsToLargeWorkDoesNotCountAsActive() {
    budget.noteSmallRequest(of: 1)
    budget.noteLargeRequest(of: 1)
    #expect(!budget.areClientsActive)
    budget.noteSmallRequest(of: 2)
    budget.noteSmallRequest(of: 1)
    budget.noteLargeRequest(of: 1)
    #expect(budget.areClientsActive)
  }

  @Test(arguments: [(1, 2_000), (125, 4)]) func largeCommandsAreSpreadOverTurnsButSmallOnesAreNot(
    units: Int, count: Int
  ) {
    budget.noteSmallRequest()
    var applied = 0
    while budget.allowsApplying {
      budget.spendOnApplying(Work(units: units), isCatchingUp: false)
      applied += 1
    }
    #expect(applied == count)
  }

  @Test func theMeasuredTimeOfAStepReplacesItsCount() {
    budget.beginStep()
    budget.spend(rows: 5_000)
    budget.endStep(after: .microseconds(30))
    #expect(budget.spentInBackground == Work(units: 30) && budget.spent == Work(units: 30))
  }
}
