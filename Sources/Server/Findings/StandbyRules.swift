/// One node's view of the link to another datacenter: the member `standby` of `GET /v1/diagnostics`.
package struct LinkReport: Decodable {
  /// As in `GET /v1/replication`.
  package var state: String
  /// Only the node that runs the link knows its failures and its lag.
  package var failing: Bool
  package var lagMs: UInt64?

  package init(state: String, failing: Bool, lagMs: UInt64? = nil) {
    self.state = state
    self.failing = failing
    self.lagMs = lagMs
  }
}

/// Finds what is wrong with the replication between two datacenters.
package struct StandbyRules {
  package static let lagSecondsDefault: UInt64 = 60

  private let links: [(node: String, link: LinkReport?)]
  private let lagSeconds: UInt64

  package init(_ links: [(node: String, link: LinkReport?)], lagSeconds: UInt64) {
    self.links = links
    self.lagSeconds = lagSeconds
  }

  package init(_ reports: [WorkloadReport]) {
    self.init(reports.map { ($0.node, $0.standby) }, lagSeconds: Self.lagSecondsDefault)
  }

  /// At most one, because all nodes report the same link. That of the node that runs the link is preferred.
  package var findings: [Finding] {
    let running = links.filter { $0.link?.failing == true || $0.link?.lagMs != nil }
    for case (let node, let link?) in running + links {
      guard let (cause, remedy) = describe(link) else { continue }
      return [Finding(kind: .standbyLag, nodes: [node], cause: cause, remedy: remedy)]
    }
    return []
  }

  private func describe(_ link: LinkReport) -> (cause: String, remedy: String)? {
    let lag = "This standby is \(link.lagMs.map { Phrase.duration(milliseconds: $0) + " " } ?? "")behind its primary"
    let showError =
      "`fscluster dc status` shows the error. Check the other cluster, and the network between the datacenters."
    switch link.state {
    case "fenced":
      return ("This cluster rejects writes, because a switchover has not finished.", "See `fscluster dc status`.")
    case "deposed":
      return (
        "This cluster rejects writes, because its standby was promoted.", "Make it a standby with `fscluster dc link`."
      )
    case "primary": return link.failing ? ("This primary cannot reach its standby.", showError) : nil
    case "paused": return ("\(lag), because replication is paused.", "Continue with `fscluster dc resume`.")
    default:
      if link.failing { return ("\(lag), because the link fails.", showError) }
      guard link.lagMs ?? 0 > lagSeconds * 1000 else { return nil }
      return (
        "\(lag): changes arrive late or not at all, or are applied too slowly.",
        "Check the network between the datacenters, their clocks, and the load here with `fscluster top`."
      )
    }
  }
}
