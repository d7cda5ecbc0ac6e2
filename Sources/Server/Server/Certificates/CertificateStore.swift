import FSAPI
import FSRing
import FSTransport

/// Reads, validates and replaces a node's certificate files. Every method may block, so a running node calls them only
/// from a background task.
struct CertificateStore: Sendable {
  private let configuration: ServerConfiguration
  private let paths: CertificateFiles.Paths
  /// The cluster that the node belongs to.
  private let clusterID: String

  init(_ configuration: ServerConfiguration, clusterID: String) {
    self.configuration = configuration
    self.clusterID = clusterID
    paths = CertificateFiles.Paths(configuration)
  }

  private static var wallSeconds: UInt64 { wallTime() / 1_000_000_000 }

  /// Reads and validates the files of a starting node.
  static func loadAtStartup(_ configuration: ServerConfiguration) throws(StartupError) -> NodeCredentials {
    do throws(TLSError) {
      return try NodeCredentials(
        CertificateFiles(CertificateFiles.Paths(configuration)), configuration, now: wallSeconds)
    } catch { throw StartupError("\(error)") }
  }

  func read() -> Result<CertificateFiles, TLSError> {
    do throws(TLSError) { return .success(try CertificateFiles(paths)) } catch { return .failure(error) }
  }

  /// Validates the result of `read`.
  func load(_ found: Result<CertificateFiles, TLSError>) -> Result<NodeCredentials, TLSError> {
    do throws(TLSError) { return .success(try validate(found.get())) } catch { return .failure(error) }
  }

  /// Validates an update and writes it to the files. Its certificate may be for the current key or for `nextKey`.
  ///
  /// Fails with `invalid-argument` if the node could not start with the result, and with `conflict` if a file cannot be
  /// written.
  func install(_ update: CertificateUpdate, nextKey: KeyPair?) -> Result<NodeCredentials, Problem> {
    let (old, loaded): (CertificateFiles, NodeCredentials)
    do throws(TLSError) {
      old = try CertificateFiles(paths)
      loaded = try validate(applying(update, to: old, nextKey: nextKey))
    } catch { return .failure(Problem(.invalidArgument, "The node could not start with this update: \(error).")) }
    do { try loaded.files.write(to: paths, replacing: old) } catch {
      return .failure(
        Problem(.conflict, "The node cannot write its certificate files: \(error). Replace them on its machine."))
    }
    return .success(loaded)
  }

  private func validate(_ files: CertificateFiles) throws(TLSError) -> NodeCredentials {
    let loaded = try NodeCredentials(files, configuration, now: Self.wallSeconds)
    let theirs = loaded.identity.clusterID
    guard theirs == clusterID else {
      throw TLSError(paths.certificate, "the certificate is for cluster \(theirs), but this is cluster \(clusterID)")
    }
    return loaded
  }

  private func applying(
    _ update: CertificateUpdate, to old: CertificateFiles, nextKey: KeyPair?
  ) throws(TLSError) -> CertificateFiles {
    var files = old
    if let bytes = update.nodeAuthority { files.nodeAuthority = .contents(bytes, of: paths.nodeAuthority) }
    if let bytes = update.clientAuthority { files.clientAuthority = .contents(bytes, of: paths.clientAuthority) }
    if let bytes = update.certificate { files.certificate = .contents(bytes, of: paths.certificate) }
    if let nextKey, try Certificate(files.certificate).publicKey == nextKey.publicKey {
      files.key = .contents(nextKey.privateKey, of: paths.key)
    }
    if paths.certificate == paths.key, files.certificate != old.certificate || files.key != old.key {
      let chain = try Certificate.publicPEM(of: files.certificate)
      let pair = try KeyPair(files.key)
      files.key = .contents(chain + pair.privateKey, of: paths.key)
      files.certificate = files.key
    }
    return files
  }
}
