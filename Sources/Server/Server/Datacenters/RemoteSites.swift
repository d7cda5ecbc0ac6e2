import FSNode
import FSRing
import Logging

/// Sends a lane's requests to the linked cluster and to the witness, and makes its connections trust that cluster's credentials.
final class RemoteSites {
  private let configuration: ServerConfiguration
  private let ring: Ring
  private let node: Node
  private let lanes: Lanes
  private let trust: ClientTrust
  private let certificates: Certificates
  private let faults: InjectedFaults?
  private let log: Logger
  /// Nil until this node first sends a request to a linked cluster.
  private var linkTransport: LinkTransport?
  private var failoverTransport: FailoverTransport?
  /// The epoch of the link's record that the connections follow.
  private(set) var linkEpoch: UInt64 = 0

  init(
    configuration: ServerConfiguration, ring: Ring, node: Node, lanes: Lanes, trust: ClientTrust,
    certificates: Certificates, faults: InjectedFaults?, log: Logger
  ) {
    self.configuration = configuration
    self.ring = ring
    self.node = node
    self.lanes = lanes
    self.trust = trust
    self.certificates = certificates
    self.faults = faults
    self.log = log
  }

  /// Adopts the node's record of the link. Call it when `Node.linkEpoch` differs from `linkEpoch`.
  func followLink() {
    linkEpoch = node.linkEpoch
    if case let peer = node.catalog.link?.peer, peer != trust.linkedCluster {
      trust.link(peer, credentials: certificates.current)
    }
    guard lanes.isFirst else { return }
    log.recording(.replication).info(
      "the link to the other datacenter has a new state",
      metadata: ["epoch": "\(linkEpoch)", "accepts_writes": "\(!node.catalog.rejectsClientWrites)"])
  }

  /// If no descriptor is free, the request is lost, and the node repeats it.
  func perform(_ send: LinkSend) {
    guard faults?.isDatacenterCut != true else { return }
    if linkTransport == nil { linkTransport = try? LinkTransport(configuration, ring: ring) }
    linkTransport?.send(send, injectedDelay: faults?.datacenterDelay ?? .zero)
  }

  func perform(_ send: FailoverSend) {
    if failoverTransport == nil { failoverTransport = try? FailoverTransport(configuration, ring: ring) }
    failoverTransport?.send(send, isLinkCut: faults?.isDatacenterCut == true)
  }

  /// Handles a completion with the token `datacenter`, and returns the events for the node.
  func linkCompleted(_ result: Int32) -> [NodeEvent] { linkTransport?.complete(result) ?? [] }

  /// Likewise for the token `failover`.
  func failoverCompleted(_ result: Int32) -> [NodeEvent] { failoverTransport?.complete(result) ?? [] }
}
