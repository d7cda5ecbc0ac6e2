import FSCOpenSSL

/// Returns the identity in the first certificate of a PEM source without verifying it. Intended for a program's own
/// certificate.
package func certificateIdentity(_ source: PEMSource) throws(TLSError) -> PeerIdentity {
  let certificates = try readCertificates(source)
  defer { for one in certificates { X509_free(one) } }
  return readIdentity(certificates[0])
}
