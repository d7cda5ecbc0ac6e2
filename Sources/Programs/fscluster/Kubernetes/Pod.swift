import FSAdmin
import FSPrimitives
import FSTransport
import FoundationEssentials

// A FileStore pod has three containers (Deploy/kubernetes, Docs/Decisions/0046):
//
//     prepare    init container   PodPreparer: gives the volume a node, and writes its certificate and configuration
//     agent      sidecar          PodAgent: joins, replaces and removes nodes, and renews the certificate
//     filestore  main container   filestored. Its preStop hook is ScaleDownWait. It does not mount the Secret
//
// Invariants:
// - An empty volume becomes an initial voter only through `BootstrapClaims`. Otherwise it joins as a new node.
// - A volume that holds a node starts without the API server and without a quorum.

/// This pod's place in its StatefulSet, and the names and paths that follow from it.
struct Pod {
  static let port: UInt16 = 7101
  /// The number of pods that form a new cluster. Scaling down never leaves fewer members.
  static let initialVoterCount = 3
  /// The difference between the numbers of a pod's successive nodes. It exceeds the maximum number of members.
  static let nodeNumberStep: UInt32 = 100

  /// The persistent volume.
  static let volumePath = "/var/lib/filestore"
  /// A directory in memory that the containers share for the lifetime of the pod.
  static let runtimePath = "/run/filestore"
  /// The Secret, mounted with the layout of a `ClusterDirectory`.
  static let secretPath = "/etc/filestore/secret"

  /// The name of the StatefulSet and of the client Service.
  let statefulSet: String
  let ordinal: Int
  let namespace: String
  let usesIPv6: Bool
  /// The zone of the Kubernetes node, as a valid `zone` setting; nil if it is unknown.
  let zone: String?
  let certificateSeconds: Int
  private let extraHosts: [String]

  /// Reads the variables that the manifests set. Throws a usage error if one is missing or invalid.
  init(environment: [String: String] = ProcessInfo.processInfo.environment) throws(CommandError) {
    func required(_ name: String) throws(CommandError) -> String {
      guard let value = environment[name], !value.isEmpty else {
        throw .usage("\(name) is not set", next: "This command runs only in the pods of Deploy/kubernetes.")
      }
      return value
    }
    let name = try required("POD_NAME")
    guard let dash = name.lastIndex(of: "-"), let ordinal = Int(name[name.index(after: dash)...]),
      ordinal < Int(Pod.nodeNumberStep)
    else { throw .usage("`\(name)` is not one of the first \(Pod.nodeNumberStep) pods of a StatefulSet") }
    statefulSet = String(name[..<dash])
    self.ordinal = ordinal
    namespace = try required("POD_NAMESPACE")
    usesIPv6 = try required("POD_IP").contains(":")
    // A Kubernetes label may also contain `.` and `_`.
    let label = String((environment["POD_ZONE"] ?? "").map { $0 == "." || $0 == "_" ? "-" : $0 })
    zone = label.isEmpty ? nil : label

    let lifetime = environment["FS_CERTIFICATE_LIFETIME"] ?? "90d"
    guard let seconds = Lifetime.seconds(lifetime), seconds >= 60 else {
      throw .usage("FS_CERTIFICATE_LIFETIME: `\(lifetime)` is not a duration from 1m to 3650d")
    }
    certificateSeconds = Int(seconds)
    extraHosts = (environment["FS_CERTIFICATE_HOSTS"] ?? "").split { $0 == "," || $0 == " " }.map(String.init)
    if let invalid = extraHosts.first(where: { !isHostOrWildcard($0) }) {
      throw .usage("FS_CERTIFICATE_HOSTS: `\(invalid)` is not a host name or an IP address")
    }
  }

  // MARK: Addresses

  /// The `HOST:PORT` that this pod advertises.
  var address: String { address(of: ordinal) }
  var listenAddress: String { NodeAddress.text(usesIPv6 ? "::" : "0.0.0.0", Pod.port) }
  var loopbackAddress: String { NodeAddress.text(usesIPv6 ? "::1" : "127.0.0.1", Pod.port) }

  func address(of ordinal: Int) -> String { NodeAddress.text(host(of: ordinal), Pod.port) }

  /// Returns the ordinal of the pod with this address, or nil if the address is outside the StatefulSet.
  func ordinal(at address: String) -> Int? {
    let digits = address.dropFirst(statefulSet.count + 1).prefix { $0 != "." }
    return Int(digits).flatMap { self.address(of: $0) == address ? $0 : nil }
  }

  /// The names of this pod and of both Services, in the forms that a client may use.
  var certificateHosts: [String] {
    let names = ["\(statefulSet)-\(ordinal).\(peerService)", peerService, statefulSet]
    let suffixes = ["", ".\(namespace)", ".\(namespace).svc", ".\(namespace).svc.cluster.local"]
    return names.flatMap { name in suffixes.map { name + $0 } } + extraHosts
  }

  private var peerService: String { statefulSet + "-peers" }

  /// Leaves the cluster's domain to the resolver's search path, so that it needs no setting.
  private func host(of ordinal: Int) -> String { "\(statefulSet)-\(ordinal).\(peerService).\(namespace).svc" }

  // MARK: Node names

  static func initialVoter(at ordinal: Int) -> NodeID { NodeID(UInt32(ordinal + 1)) }

  /// Returns the name of this pod's next node, given all names that were ever used. Pod 0 runs n1, then n101, n201 and
  /// so on, so pods that join at the same time never choose the same name.
  func nextNode(after used: [NodeID]) -> NodeID {
    let first = Pod.initialVoter(at: ordinal).rawValue
    let own = used.map(\.rawValue).filter { $0 % Pod.nodeNumberStep == first % Pod.nodeNumberStep }
    return NodeID(own.max().map { $0 + Pod.nodeNumberStep } ?? first)
  }
}
