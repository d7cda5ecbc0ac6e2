import FSAdmin
import FileStoreClient
import FoundationEssentials

/// The calls that a pod makes to the Kubernetes API server, with its service account. Deploy/kubernetes/rbac.yaml
/// allows exactly these.
struct KubernetesAPI {
  /// The ConfigMap in which the pods record the bootstrap claims and the Secret that they use.
  struct State: Codable {
    struct Metadata: Codable { var resourceVersion: String? }
    var metadata: Metadata
    var data: [String: String]?
  }

  private static let accountPath = "/var/run/secrets/kubernetes.io/serviceaccount"
  private static let timeoutMilliseconds: UInt32 = 5000

  let pod: Pod

  var stateName: String { pod.statefulSet + "-state" }
  private var statePath: String { "/api/v1/namespaces/\(pod.namespace)/configmaps/\(stateName)" }

  /// Returns the number of pods that the StatefulSet should have; 0 if it was deleted.
  func desiredReplicas() throws(CommandError) -> Int {
    struct Scale: Decodable {
      struct Spec: Decodable { var replicas: Int? }
      var spec: Spec
    }
    let path = "/apis/apps/v1/namespaces/\(pod.namespace)/statefulsets/\(pod.statefulSet)/scale"
    let response = try send(ClientRequest(.get, path))
    if response.status == 404 { return 0 }
    return try decode(Scale.self, response, of: path).spec.replicas ?? 0
  }

  func state() throws(CommandError) -> State {
    try decode(State.self, send(ClientRequest(.get, statePath)), of: statePath)
  }

  /// Sets entries of the state and leaves the others unchanged. With `version`, it does nothing if the state has
  /// changed since that version was read.
  func updateState(_ entries: [String: String], ifVersion version: String? = nil) throws(CommandError) {
    let patch = State(metadata: State.Metadata(resourceVersion: version), data: entries)
    guard let body = try? JSONEncoder().encode(patch) else { preconditionFailure("strings can be encoded as JSON") }
    var request = ClientRequest(.patch, statePath, body: Array(body))
    request.headers = [Header("content-type", "application/merge-patch+json")]
    let response = try send(request)
    if response.status != 409 { _ = try decode(State.self, response, of: statePath) }
  }

  /// Sends one request on a new connection. The token is read each time, because the kubelet rotates it.
  private func send(_ request: ClientRequest) throws(CommandError) -> ClientResponse {
    let environment = ProcessInfo.processInfo.environment
    guard let host = environment["KUBERNETES_SERVICE_HOST"],
      let port = environment["KUBERNETES_SERVICE_PORT"].flatMap({ UInt16($0) }),
      let token = try? String(contentsOfFile: Self.accountPath + "/token", encoding: .utf8)
    else {
      throw .usage("the pod has no access to the Kubernetes API", next: "Enable automountServiceAccountToken.")
    }
    let configuration = ClientConfiguration(
      endpoints: [Endpoint(host: host, port: port)], authority: Self.accountPath + "/ca.crt", identity: .token(token))
    var request = request
    request.retries = false
    (request.timeoutMilliseconds, request.attemptMilliseconds) = (Self.timeoutMilliseconds, Self.timeoutMilliseconds)
    do throws(ClientError) { return try Client(configuration).send(request) } catch {
      throw .failed("cannot reach the Kubernetes API server: \(error)")
    }
  }

  private func decode<T: Decodable>(_ type: T.Type, _ response: ClientResponse, of path: String) throws(CommandError)
    -> T
  {
    guard response.isSuccess else {
      let reason = (try? JSONDecoder().decode(Failure.self, from: Data(response.body)))?.message ?? path
      throw .failed(
        "the Kubernetes API server responded with \(response.status): \(reason)",
        next: "Check that all manifests of Deploy/kubernetes are applied.")
    }
    return try Cluster.decode(type, response.body, of: path)
  }

  private struct Failure: Decodable { var message: String }
}
