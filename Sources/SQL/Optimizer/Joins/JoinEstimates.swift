import FSSQLPlanner
import FSSQLTypes

/// Estimates the rows of the steps of a join order. It consults the statistics once for each link.
struct JoinEstimates {
  private enum Link {
    case equality(Estimator.Key)
    case condition(selectivity: Double)
  }

  private let links: [Link]

  /// The statistics do not know the nulls that an outer join adds.
  private static let addedNullsShare = 0.3

  /// The estimator must know the columns of the inputs.
  init(_ graph: JoinGraph, _ estimator: Estimator) {
    links = graph.links.enumerated().map { (position: Int, link: JoinGraph.Link) -> Link in
      guard link.sides.isEmpty else { return .equality(estimator.key(link.sides[0].value, link.sides[1].value)) }
      // The conditions on the same inputs always apply together, and may be the bounds of a range. The first stands for them all.
      func isPeer(_ other: JoinGraph.Link) -> Bool {
        other.sides.isEmpty && other.inputs == link.inputs && other.owner == link.owner
      }
      guard graph.links.firstIndex(where: isPeer) == position else { return .condition(selectivity: 1) }
      return .condition(selectivity: Self.selectivity(of: graph.links.filter(isPeer), in: graph, estimator))
    }
  }

  private static func selectivity(of peers: [JoinGraph.Link], in graph: JoinGraph, _ estimator: Estimator) -> Double {
    var share = estimator.selectivity(of: peers.map(\.condition))
    // The estimates of the inputs already include the implied conditions.
    let implied = peers.flatMap(\.implied)
    if !implied.isEmpty { share = min(1, share / max(estimator.selectivity(of: implied), .leastNormalMagnitude)) }
    let seesAddedNulls = peers[0].inputs.contains { $0 != peers[0].owner && graph.inputs[$0].kind != .inner }
    let testsNulls = peers.contains { $0.condition.contains { $0.operation == .isNull(isNegated: false) } }
    return seesAddedNulls && testsNulls ? max(share, addedNullsShare) : share
  }

  /// Infinite unless the link is an equality with statistics.
  func distinctValues(of link: Int) -> Double {
    if case .equality(let key) = links[link] { key.distinctValues ?? .infinity } else { .infinity }
  }

  /// Sets the rows of a step that has its links.
  func estimate(_ step: inout JoinStep, leftRows: Double, rightRows: Double) {
    let keys = selectivity(of: step.keys, leftRows, rightRows)
    let all = keys * selectivity(of: step.conditions, leftRows, rightRows)
    step.candidates = leftRows * rightRows * keys
    step.matches = leftRows * rightRows * all
    step.joinedRows = Estimator.rows(of: step.kind, left: leftRows, right: rightRows, selectivity: all)
    step.rows = max(1, step.joinedRows * selectivity(of: step.filters, leftRows, rightRows))
  }

  private func selectivity(of positions: [Int], _ leftRows: Double, _ rightRows: Double) -> Double {
    var keys: [Estimator.Key] = []
    var share = 1.0
    for position in positions {
      switch links[position] {
      case .equality(let key): keys.append(key)
      case .condition(let selectivity): share *= selectivity
      }
    }
    return share * Estimator.selectivity(of: keys, leftRows: leftRows, rightRows: rightRows)
  }
}
