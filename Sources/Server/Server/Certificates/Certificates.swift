import FSAPI
import FSEncoding
import FSRing
import FSTransport
import Logging

/// Owns the node's credentials: reloads them when their files change, installs signed updates, and watches their expiry
/// (Docs/Decisions/0044).
///
/// **How it works.** `check` rereads the files about once a second. Comparing their contents works however they are
/// replaced: in place, by a rename, or by swapping a symbolic link. Changed files are loaded once two checks in a row
/// have seen the same contents. Checks, reloads and updates run as background tasks (`CertificateStore`), and
/// `taskFinished` returns what the server must do with their outcome.
///
/// **Invariants.** `current` always passed validation, and its cluster and node never change. Unusable files leave it
/// in place and are retried at every check. At most one task runs, so a check never sees a half-written update. At most
/// one update and one reload wait for that task.
final class Certificates {
  /// What the server must do after a task.
  struct Effects {
    /// New credentials for the connections and the links.
    var credentials: NodeCredentials?
    /// The reply to an update.
    var reply: (request: PendingRequest, reply: Reply)?
    /// Whether all calls of `reload` have been served, successfully or not.
    var hasFinishedReloading = false
  }

  private enum Outcome: Sendable {
    /// `loaded` is nil unless the previous check found the same change.
    case checked(Result<CertificateFiles, TLSError>, loaded: Result<NodeCredentials, TLSError>?)
    case reloaded(Result<NodeCredentials, TLSError>)
    case installed(Result<NodeCredentials, Problem>)
  }

  /// Files are replaced one by one, so a failure is reported only when it has persisted for this many attempts.
  private static let attemptsBeforeReport = 3
  private static let warningIntervalSeconds: UInt64 = 86400

  private let configuration: ServerConfiguration
  private let store: CertificateStore
  private let tasks: BackgroundTasks<Outcome>
  private let checks = CheckThread()
  private let log: Logger
  private(set) var current: NodeCredentials
  private var isReloadWaiting = false
  /// The update that is waiting or being installed.
  private var accepted: (update: CertificateUpdate, request: PendingRequest)?
  /// What the last check found, if that differs from `current`, and how often loading it has failed.
  private var changed: Result<CertificateFiles, TLSError>?
  private var failedAttempts = 0
  /// Why the files are not in use.
  private var failure: TLSError?
  private var failuresReported: UInt64 = 0
  /// The states that were last logged, and when, in seconds since 1970.
  private var warned: (states: [Certificate.State], at: UInt64) = ([], 0)
  /// An update must be signed for this value, which changes at every reload.
  private var nonce = Hex.encode(Entropy.bytes(16))
  /// The key that is offered for the next certificate. It reaches the disk only with that certificate.
  private var nextKey: KeyPair?

  private static var wallSeconds: UInt64 { wallTime() / 1_000_000_000 }

  init(_ credentials: NodeCredentials, _ configuration: ServerConfiguration, ring: Ring, log: Logger)
    throws(SystemError)
  {
    self.configuration = configuration
    self.log = log
    store = CertificateStore(configuration, clusterID: credentials.identity.clusterID)
    current = credentials
    tasks = try BackgroundTasks<Outcome>(ring: ring, token: Token(.certificates).rawValue)
  }

  // MARK: - Starting tasks

  /// Loads the files without waiting for a second check, and reports a failure at once. Implements SIGHUP.
  func reload() {
    isReloadWaiting = true
    startWaitingTask()
  }

  /// Looks for changed files, and logs expiry warnings. Call about once a second.
  func check() {
    warnOfExpiry()
    guard tasks.count == 0 else { return }
    let finish = tasks.expect()
    do throws(SystemError) {
      try checks.submit { [store, previous = changed] in
        let found = store.read()
        finish(.checked(found, loaded: found == previous ? store.load(found) : nil))
      }
    } catch {
      let failure = TLSError("check", "\(error)")
      finish(.checked(.failure(failure), loaded: .failure(failure)))
    }
  }

  private func startWaitingTask() {
    guard tasks.count == 0 else { return }
    let (store, nextKey) = (self.store, self.nextKey)
    if let update = accepted?.update {
      tasks.start(
        name: "certificates",
        { Outcome.installed(store.install(update, nextKey: nextKey)) },
        orElse: { Outcome.installed(.failure(Problem.overloaded($0))) })
    } else if isReloadWaiting {
      isReloadWaiting = false
      tasks.start(
        name: "certificates",
        { Outcome.reloaded(store.load(store.read())) },
        orElse: { Outcome.reloaded(.failure(TLSError("reload", $0))) })
    }
  }

  /// Switches another lane to the files that lane 0 has loaded. Each lane needs TLS contexts of its own, and watches no files.
  func follow(_ files: CertificateFiles) -> NodeCredentials? {
    switch store.load(.success(files)) {
    case .success(let loaded): current = loaded
    case .failure(let error): report(error)
    }
    return current.files == files ? current : nil
  }

  // MARK: - Finishing tasks

  /// Handles a completion with the token `certificates`.
  func taskFinished(_ result: Int32) -> Effects {
    var effects = Effects()
    for outcome in tasks.complete(result) {
      switch outcome {
      case .checked(let found, let loaded): checked(found, loaded, &effects)
      case .reloaded(let loaded): reloaded(loaded, &effects)
      case .installed(let loaded): installed(loaded, &effects)
      }
    }
    startWaitingTask()
    return effects
  }

  private func checked(
    _ found: Result<CertificateFiles, TLSError>, _ loaded: Result<NodeCredentials, TLSError>?, _ effects: inout Effects
  ) {
    if found == .success(current.files) {
      (changed, failure) = (nil, nil)
    } else if found == changed, let loaded {
      switch loaded {
      case .success(let credentials): use(credentials, &effects)
      case .failure(let error):
        failedAttempts += 1
        if failedAttempts >= Self.attemptsBeforeReport, error != failure { report(error) }
      }
    } else {
      (changed, failedAttempts) = (found, 0)
    }
  }

  private func reloaded(_ loaded: Result<NodeCredentials, TLSError>, _ effects: inout Effects) {
    switch loaded {
    case .success(let credentials): use(credentials, &effects)
    case .failure(let error): report(error)
    }
    effects.hasFinishedReloading = !isReloadWaiting
  }

  private func installed(_ loaded: Result<NodeCredentials, Problem>, _ effects: inout Effects) {
    guard let request = accepted?.request else { preconditionFailure("an update keeps its request until it ends") }
    accepted = nil
    switch loaded {
    case .success(let credentials):
      use(credentials, &effects)
      effects.reply = (request, Reply(outcome: .done))
    case .failure(let problem): effects.reply = (request, Reply(problem))
    }
  }

  private func use(_ loaded: NodeCredentials, _ effects: inout Effects) {
    if loaded.files.key != current.files.key { nextKey = nil }
    current = loaded
    effects.credentials = loaded
    (changed, failure) = (nil, nil)
    nonce = Hex.encode(Entropy.bytes(16))
    var fields: Logger.Metadata = [:]
    for (kind, certificate) in loaded.firstToExpire {
      fields[kind.rawValue] = "\(certificate.describeExpiry(at: Self.wallSeconds))"
    }
    log.info("reloaded the certificates", metadata: fields)
  }

  private func report(_ error: TLSError) {
    failure = error
    failuresReported += 1
    log.error("could not reload the certificates; the previous ones remain in use", metadata: ["reason": "\(error)"])
  }

  // MARK: - Reporting

  /// The problems for the cluster's status.
  var problems: [String] {
    let now = Self.wallSeconds
    let expiring = current.firstToExpire.filter { $0.certificate.state(at: now) != .valid }
    return expiring.map { describe($0.kind, $0.certificate, at: now) }
      + (failure.map { ["cannot reload its certificates, and would not start with them: \($0)"] } ?? [])
  }

  private func describe(_ kind: NodeCredentials.Kind, _ certificate: Certificate, at now: UInt64) -> String {
    let expiry = certificate.describeExpiry(at: now)
    switch kind {
    case .node: return "its certificate \(expiry); renew it with `fscluster certs renew \(configuration.node)`"
    case .nodeAuthority: return "the node CA \(expiry); replace it with `fscluster certs rotate-ca`"
    case .clientAuthority: return "the client CA \(expiry); replace it with `fscluster certs rotate-ca`"
    }
  }

  /// Logs the certificates that need renewal when a state changes, and then once a day.
  private func warnOfExpiry() {
    let now = Self.wallSeconds
    let states = current.firstToExpire.map { $0.certificate.state(at: now) }
    guard states != warned.states || now >= warned.at + Self.warningIntervalSeconds else { return }
    warned = (states, now)
    for ((kind, certificate), state) in zip(current.firstToExpire, states) where state != .valid {
      let fields: Logger.Metadata = [
        "certificate": "\(kind.rawValue)", "detail": "\(describe(kind, certificate, at: now))",
      ]
      if state == .expired {
        log.error("a certificate has expired", metadata: fields)
      } else {
        log.warning("a certificate expires soon", metadata: fields)
      }
    }
  }

  func addMetrics(to page: inout Exposition) {
    page.gauge(
      "certificate_expiry_timestamp_seconds", "The earliest expiry in each certificate file that is in use.",
      by: current.firstToExpire.map { ("certificate=\"\($0.kind.rawValue)\"", $0.certificate.expires) })
    page.counter(
      "certificate_reload_failures_total", "Times that the certificate files were rejected at a reload.",
      failuresReported)
  }

  // MARK: - Remote updates

  /// Returns the body of `GET /v1/certificates`.
  func describe() throws(Problem) -> [UInt8] {
    var json = JSONObjectWriter()
    do throws(TLSError) {
      if nextKey == nil { nextKey = try KeyPair() }
      json.add("node", configuration.node.description)
      let files = [
        ("certificate", current.files.certificate), ("nodes_authority", current.files.nodeAuthority),
        ("clients_authority", current.files.clientAuthority),
      ]
      for (name, source) in files {
        json.add(name, String(decoding: try Certificate.publicPEM(of: source), as: UTF8.self))
      }
    } catch { throw Problem(.internalError, "Could not describe the certificates: \(error).") }
    json.add("next_public_key", nextKey?.publicKey)
    json.add("nonce", nonce)
    json.add("reload_error", failure?.description)
    return json.finish()
  }

  /// Starts to install an update. The reply to `request` is among the effects of a later `taskFinished`.
  ///
  /// - Throws: `forbidden` unless the node CA signed the update for the current nonce, and `conflict` while another
  ///   update is in progress.
  func install(_ update: CertificateUpdate, signature: String, for request: PendingRequest) throws(Problem) {
    let recipient = CertificateUpdate.Recipient(
      cluster: current.identity.clusterID, node: configuration.node, nonce: nonce)
    guard update.hasSignature(signature, for: recipient, by: current.files.nodeAuthority) else {
      throw Problem(
        .forbidden, "The update must be signed with the node CA's key, for this node and its current `nonce`.")
    }
    guard accepted == nil else {
      throw Problem(.conflict, "The node is still installing another update. Retry with its next `nonce`.")
    }
    accepted = (update, request)
    startWaitingTask()
  }
}
