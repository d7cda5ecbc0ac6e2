import FSAdmin
import FoundationEssentials

/// Renews the pod's certificate when the Secret changes, and after a third of its lifetime. filestored reloads the
/// files by itself.
struct CertificateRenewer {
  private struct Issued {
    var revision: String
    /// Both are in seconds since 1970.
    var expires: UInt64
    var renewAt: Double
    var isLoaded = false
  }

  private static let expiryMetric = "filestore_certificate_expiry_timestamp_seconds{certificate=\"node\"} "

  private let files: PodFiles
  private var issued: Issued?

  init(files: PodFiles) { self.files = files }

  /// The revision of the Secret that the running node is known to use; nil while a reload is pending.
  var loadedRevision: String? { issued?.isLoaded == true ? issued?.revision : nil }

  /// Renews the certificate if that is due, or else checks whether the node has loaded it.
  mutating func step(_ secret: PodSecret, log: inout PodLog) throws(CommandError) {
    guard secret.directory.file.id == files.node.cluster else {
      throw .failed("the Secret belongs to another cluster and is ignored", next: "Restore the original Secret.")
    }
    let now = Date().timeIntervalSince1970
    guard let current = issued, current.revision == secret.revision, now < current.renewAt else {
      let expires = try files.writeCredentials(from: secret)
      issued = Issued(
        revision: secret.revision, expires: expires, renewAt: now + Double(files.pod.certificateSeconds) / 3)
      let date = Date(timeIntervalSince1970: Double(expires)).ISO8601Format()
      return log.info(.credentials, "issued a certificate from Secret revision \(secret.revision), valid until \(date)")
    }
    guard !current.isLoaded, loadedExpiry(secret) == Double(current.expires) else { return }
    issued?.isLoaded = true
    log.info(.credentials, "the node has loaded the certificate")
  }

  /// Returns the expiry of the certificate that the node uses, or nil if the node does not respond.
  private func loadedExpiry(_ secret: PodSecret) -> Double? {
    guard let body = try? secret.connect(to: files.pod.loopbackAddress).cluster.probe("/metrics") else { return nil }
    let line = String(decoding: body, as: UTF8.self).split(separator: "\n").first { $0.hasPrefix(Self.expiryMetric) }
    return line.flatMap { Double($0.dropFirst(Self.expiryMetric.count)) }
  }
}
