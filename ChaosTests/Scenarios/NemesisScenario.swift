import Foundation
import Primitives

/// Every kind of fault (`BlowKind`) once in each round, in an order drawn from the seed. Rounds take turns: their victim is the leader,
/// then a follower. The next fault comes when the cluster is whole again.
///
/// The crew may all be waiting for the very node that is harmed. So whether writes go on is told by a **witness**: one more writer for
/// the time of each fault, which asks only a node that is not the victim. Its rows are examined with the others.
///
/// **Bars.** Those of the examination. Each fault was seen to bite. While a majority is left the witness's writes are acknowledged,
/// without a long gap; while all are cut from all, none is. After each healing all nodes catch up and the crew writes.
struct NemesisScenario {
  static let name = "nemesis"
  /// With little memory for pages nodes make little room ahead, and a full disk is soon felt.
  static let settings = Faults.settings + ["memory: 64MiB"]
  /// In seconds: above the three after which a silent link is given up, and an election.
  static let gapMax = 5.0
  /// In seconds, from a healing until the crew writes. Well below the 30 after which its clients give up and ask for something else,
  /// which may wake a cluster that would not have come back by itself.
  static let resumedMax = 10.0
  private static let wholeWithin = Nanoseconds.seconds(60)

  let cluster: LocalCluster
  let report: Report
  let rounds: Int
  let seed: UInt64
  /// Short faults, and no bar on gaps.
  let isQuick: Bool

  /// One fault and what was seen of it.
  private struct Strike {
    var kind: BlowKind
    var writes: WritesMeanwhile
    var mark: Mark
    var hasBitten: Bool
    /// Writes of the witness that were acknowledged while it lasted.
    var acknowledged: Int
    /// The longest time without one.
    var gap: Nanoseconds
    var resumedAfter: Nanoseconds
  }

  func run() throws(ChaosError) {
    let trial = try Trial.run(Self.name, cluster, report, load: Crew.Load(seed: seed), harm: strikeAll)
    for kind in BlowKind.allCases { add(trial.outcome.filter { $0.kind == kind }) }
    try trial.conclude(marks: trial.outcome.map(\.mark))
  }

  // MARK: harm

  private func strikeAll(_ crew: Crew, _ view: ClusterView) throws(ChaosError) -> [Strike] {
    var random = SeededRandom(seed: seed)
    var strikes: [Strike] = []
    let begun = Clock.now()
    report.tell("  moment   lasted  witness's writes  longest gap  whole after  fault")
    for round in 0..<rounds {
      for kind in BlowKind.allCases.shuffled(using: &random) {
        let leader = try view.leader()
        var nodes = LocalCluster.nodes(but: leader).shuffled(using: &random)
        nodes.insert(leader, at: round % 2)
        guard var blow = kind.blow(at: nodes[0], second: nodes[1], cluster, &random) else {
          report.tell("\(kind.rawValue) is left out: it takes namespaces")
          continue
        }
        // The worst pair: the leader of the table, and that of the system's shard, from which it has its timestamps.
        if kind == .cutPair { _ = try cluster.handOver(shard: 1, to: nodes[1]) }
        say("next: \(blow.text)")
        let witness = RowWriter(cluster: cluster, scenario: Self.name, number: 100 + strikes.count, only: nodes[2])
        let strike = try strike(&blow, kind, for: length(of: kind, round, &random), witness, crew)
        do throws(ChaosError) { try awaitWhole(view) } catch {
          throw ChaosError(message: "after \"\(blow.text)\" was healed: \(error.message)")
        }
        tell(strike, leader, begun)
        strikes.append(strike)
      }
    }
    return strikes
  }

  /// A fault lasts for the lower bound, and towards the upper one as long as the witness waits for its first write.
  private func length(of kind: BlowKind, _ round: Int, _ random: inout SeededRandom) -> ClosedRange<Nanoseconds> {
    if isQuick { return Nanoseconds.seconds(1)...Nanoseconds.seconds(kind == .pause ? 2 : 10) }
    guard kind == .pause else { return random.milliseconds(6000...10_000)...Nanoseconds.seconds(10) }
    let longest = Nanoseconds.seconds(60)
    return (round == 0 ? longest : random.milliseconds(1000...60_000))...longest
  }

  private func strike(
    _ blow: inout any Blow, _ kind: BlowKind, for length: ClosedRange<Nanoseconds>, _ writer: RowWriter, _ crew: Crew
  ) throws(ChaosError) -> Strike {
    let struck = Clock.now()
    try blow.strike()
    let (witness, begun) = (Crew(), Clock.now())
    witness.add { writer.run($0) }
    defer { crew.adopt(witness.finish()) }
    try blow.hold(for: length.lowerBound)
    if blow.writes == .goOn, witness.acknowledged == 0 {
      _ = witness.awaitProgress(1, limit: begun + length.upperBound - Clock.now())
    }
    let hasBitten = try blow.hasBitten()
    let ended = Clock.now()
    try blow.heal()
    let healed = Clock.now()
    guard crew.awaitProgress(50, limit: Self.wholeWithin) else {
      throw ChaosError(message: "writes do not go on after \"\(blow.text)\" was healed")
    }
    let resumedAfter = Clock.now() - healed
    let answers = witness.finish().acknowledged.map(\.ended).filter { $0 <= ended }
    return Strike(
      kind: kind, writes: blow.writes, mark: Mark(at: struck, until: ended, text: blow.text), hasBitten: hasBitten,
      acknowledged: answers.count, gap: zip([begun] + answers, answers + [ended]).map { $1 - $0 }.max() ?? .zero,
      resumedAfter: resumedAfter)
  }

  /// Nothing is left of a fault: together with the next one it could take the majority away.
  private func awaitWhole(_ view: ClusterView) throws(ChaosError) {
    let end = Clock.now() + Self.wholeWithin
    for node in LocalCluster.nodes {
      for (name, value) in [("links_open", LocalCluster.nodes.count - 1), ("log_full", 0)] {
        while try cluster.metric(name, of: node) != Double(value) {
          guard Clock.now() < end else { throw ChaosError(message: "\(name) of \(node) does not become \(value)") }
          Clock.sleep(.milliseconds(50))
        }
      }
    }
    try view.awaitCatchUp(of: LocalCluster.nodes)
  }

  // MARK: figures

  /// A line of the timeline, at the moment when the cluster is whole again.
  private func tell(_ strike: Strike, _ leader: String, _ begun: Instant) {
    let mark = strike.mark
    let columns = String(
      format: "%6.1f s %6.1f s %17ld %10.2f s %10.2f s", (mark.at - begun).seconds, (mark.until - mark.at).seconds,
      strike.acknowledged, strike.gap.seconds, (Clock.now() - mark.until).seconds)
    report.tell("\(columns)  \(mark.text) (\(leader) led)\(strike.hasBitten ? "" : ": it did not bite")")
  }

  /// Of one kind.
  private func add(_ strikes: [Strike]) {
    guard let first = strikes.first else { return }
    let name = "\(Self.name)/\(first.kind.rawValue)"
    let counts = strikes.map { Double($0.acknowledged) }
    report.add("\(name)/bit", Double(strikes.count(where: \.hasBitten)), "faults", .atLeast(Double(rounds)))
    report.add("\(name)/resumed", strikes.map(\.resumedAfter.seconds).max() ?? 0, "s", .atMost(Self.resumedMax))
    switch first.writes {
    case .goOn:
      report.add("\(name)/writes", counts.min() ?? 0, "writes", .atLeast(1))
      report.add("\(name)/gap", strikes.map(\.gap.seconds).max() ?? 0, "s", isQuick ? .none : .atMost(Self.gapMax))
    case .stop: report.add("\(name)/writes", counts.max() ?? 0, "writes", .atMost(0))
    case .mayStop: report.add("\(name)/writes", counts.max() ?? 0, "writes")
    }
  }
}
