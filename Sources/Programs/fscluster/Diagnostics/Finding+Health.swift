import FSAPI
import FSFindings

extension Finding {
  /// Returns nil for a planned state, which needs no diagnosis.
  init?(_ problem: HealthProblem) {
    var severity = Severity.critical
    let kind: Kind
    var nodes: [String] = []
    switch problem {
    case .draining: return nil
    case .failed(let node, _), .oldCopy(let node): (kind, nodes) = (.nodeFailed, [node])
    case .clone(let node): (kind, nodes, severity) = (.clone, [node], .warning)
    case .hangingDisk(let node): (kind, nodes) = (.slowDisk, [node])
    case .fullDisk(let node, _): (kind, nodes) = (.fullDisk, [node])
    case .partition(let node, let peers): (kind, nodes) = (.partition, [node] + peers)
    case .cutLink(let node, let peers): (kind, nodes, severity) = (.partition, [node] + peers, .warning)
    case .noLeader, .noQuorum: kind = .noQuorum
    case .unrecoverable: kind = .lostData
    }
    // The other summaries begin with the name of a node.
    let summary = problem.summary
    let cause = nodes.isEmpty ? summary.prefix(1).uppercased() + summary.dropFirst() : summary
    self.init(kind: kind, severity: severity, nodes: nodes, cause: cause + ".", remedy: problem.remedy)
  }
}
