import FSAPI
import FSEncoding
import FSPrimitives
import FSRing
import FSTransport
import Logging

/// Owns the node's credentials: reloads them when their files change, installs signed updates, and watches their expiry
/// (Docs/Decisions/0044).
///
/// **How it works.** `check` rereads the files about once a second. Comparing their contents works however they are
/// replaced: in place, by a rename, or by swapping a symbolic link. Changed files are loaded once two checks in a row
/// have seen the same contents. The server then takes the result with `takeReloaded` and passes it to the connections.
///
/// **Invariants.** `current` always passed validation, and its cluster and node never change. Unusable files leave it
/// in place and are retried at every check.
///
/// **Limitations.** The file operations are synchronous. A check reads a few kilobytes from the page cache, and an
/// update syncs up to four small files.
final class Certificates {
  /// Files are replaced one by one, so a failure is reported only when it has persisted for this many attempts.
  private static let attemptsBeforeReport = 3
  private static let warningIntervalSeconds: UInt64 = 86400

  private let configuration: Configuration
  private let paths: CertificateFiles.Paths
  private let log: Logger
  private(set) var current: NodeCredentials
  private var isReloadPending = false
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

  init(_ configuration: Configuration, log: Logger) throws(StartupError) {
    self.configuration = configuration
    self.log = log
    paths = CertificateFiles.Paths(configuration)
    current = try Self.load(configuration)
  }

  /// Reads and validates the files as a starting node does.
  static func load(_ configuration: Configuration) throws(StartupError) -> NodeCredentials {
    do throws(TLSError) {
      return try NodeCredentials(
        CertificateFiles(CertificateFiles.Paths(configuration)), configuration, now: wallSeconds)
    } catch { throw StartupError("\(error)") }
  }

  // MARK: - Reloading

  /// Returns the credentials if they were replaced since the last call.
  func takeReloaded() -> NodeCredentials? {
    guard isReloadPending else { return nil }
    isReloadPending = false
    return current
  }

  /// Loads the files now, and reports a failure at once. Implements SIGHUP.
  func reload() {
    do throws(TLSError) { use(try validate(CertificateFiles(paths))) } catch { report(error) }
  }

  /// Loads the files if they have changed, and logs expiry warnings. Call about once a second.
  func check() {
    followFiles()
    warnOfExpiry()
  }

  private func followFiles() {
    let found: Result<CertificateFiles, TLSError>
    do throws(TLSError) { found = .success(try CertificateFiles(paths)) } catch { found = .failure(error) }
    if found == .success(current.files) {
      (changed, failure) = (nil, nil)
    } else if found != changed {
      (changed, failedAttempts) = (found, 0)
    } else {
      do throws(TLSError) { use(try validate(found.get())) } catch {
        failedAttempts += 1
        if failedAttempts >= Self.attemptsBeforeReport, error != failure { report(error) }
      }
    }
  }

  private func validate(_ files: CertificateFiles) throws(TLSError) -> NodeCredentials {
    let loaded = try NodeCredentials(files, configuration, now: Self.wallSeconds)
    let (theirs, ours) = (loaded.identity.clusterID, current.identity.clusterID)
    guard theirs == ours else {
      throw TLSError(paths.certificate, "the certificate is for cluster \(theirs), but this is cluster \(ours)")
    }
    return loaded
  }

  private func use(_ loaded: NodeCredentials) {
    if loaded.files.key != current.files.key { nextKey = nil }
    current = loaded
    isReloadPending = true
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
      // The files are encoded again, because they may also contain private keys.
      let files = [
        ("certificate", current.files.certificate), ("nodes_authority", current.files.nodeAuthority),
        ("clients_authority", current.files.clientAuthority),
      ]
      for (name, source) in files {
        json.add(name, String(decoding: try Certificate.all(in: source).flatMap(\.pem), as: UTF8.self))
      }
    } catch { throw Problem(.internalError, "Could not describe the certificates: \(error).") }
    json.add("next_public_key", nextKey?.publicKey)
    json.add("nonce", nonce)
    json.add("reload_error", failure?.description)
    return json.finish()
  }

  /// Validates an update, writes it to the files and loads it.
  ///
  /// - Throws: `forbidden` unless the node CA signed the update for the current nonce, `invalid-argument` if the node
  ///   could not start with the result, and `conflict` if a file cannot be written.
  func install(_ update: CertificateUpdate, signature: String) throws(Problem) {
    let recipient = CertificateUpdate.Recipient(
      cluster: current.identity.clusterID, node: configuration.node, nonce: nonce)
    guard update.hasSignature(signature, for: recipient, by: current.files.nodeAuthority) else {
      throw Problem(
        .forbidden, "The update must be signed with the node CA's key, for this node and its current `nonce`.")
    }
    let (old, loaded): (CertificateFiles, NodeCredentials)
    do throws(TLSError) {
      old = try CertificateFiles(paths)
      loaded = try validate(applying(update, to: old))
    } catch { throw Problem(.invalidArgument, "The node could not start with this update: \(error).") }
    do { try loaded.files.write(to: paths, replacing: old) } catch {
      throw Problem(.conflict, "The node cannot write its certificate files: \(error). Replace them on its machine.")
    }
    use(loaded)
  }

  private func applying(_ update: CertificateUpdate, to old: CertificateFiles) throws(TLSError) -> CertificateFiles {
    var files = old
    if let bytes = update.nodeAuthority { files.nodeAuthority = .contents(bytes, of: paths.nodeAuthority) }
    if let bytes = update.clientAuthority { files.clientAuthority = .contents(bytes, of: paths.clientAuthority) }
    if let bytes = update.certificate { files.certificate = .contents(bytes, of: paths.certificate) }
    if let nextKey, try Certificate(files.certificate).publicKey == nextKey.publicKey {
      files.key = .contents(nextKey.privateKey, of: paths.key)
    }
    if let bytes = update.certificate, paths.certificate == paths.key {
      files.key = .contents(bytes + (try KeyPair(files.key).privateKey), of: paths.key)
      files.certificate = files.key
    }
    return files
  }
}
