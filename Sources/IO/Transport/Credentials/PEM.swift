import FSCOpenSSL
import Glibc

/// The source of a certificate or key in PEM.
package enum PEMSource: Sendable, Equatable {
  case file(String)
  case text([UInt8])
  /// The bytes that were read from a file. Errors name the file.
  case contents([UInt8], of: String)

  /// Reads a file now, so that its contents can be compared and cannot change between uses.
  package static func reading(_ path: String) throws(TLSError) -> PEMSource {
    .contents(try readSmallFile(path), of: path)
  }

  var name: String {
    switch self {
    case .file(let path), .contents(_, let path): path
    case .text: "PEM"
    }
  }

  /// Returns the bytes, of which a file may have up to 1 MiB.
  package func read() throws(TLSError) -> [UInt8] {
    switch self {
    case .text(let bytes), .contents(let bytes, _): return bytes
    case .file(let path): return try readSmallFile(path)
    }
  }
}

/// Reads up to 1 MiB of a file.
func readSmallFile(_ path: String) throws(TLSError) -> [UInt8] {
  guard let file = fopen(path, "re") else { throw TLSError(path, String(cString: strerror(errno))) }
  defer { fclose(file) }
  var bytes: [UInt8] = []
  withUnsafeTemporaryAllocation(of: UInt8.self, capacity: 4096) { part in
    while bytes.count < 1 << 20, case let count = fread(part.baseAddress, 1, 4096, file), count > 0 {
      bytes += UnsafeBufferPointer(rebasing: part[..<Int(count)])
    }
  }
  guard ferror(file) == 0 else { throw TLSError(path, "could not read the file") }
  return bytes
}

/// Runs `body` with a BIO that reads the bytes.
func withMemory<R>(_ bytes: [UInt8], _ body: (OpaquePointer) -> R) -> R? {
  bytes.withUnsafeBytes { raw in
    guard let bio = BIO_new_mem_buf(raw.baseAddress, Int32(raw.count)) else { return nil }
    defer { BIO_free(bio) }
    return body(bio)
  }
}

/// Returns the certificates of a PEM source, in order. The caller must free each with `X509_free`.
func readCertificates(_ source: PEMSource) throws(TLSError) -> [OpaquePointer] {
  let bytes = try source.read()
  ERR_clear_error()
  let found = withMemory(bytes) { bio in
    var list: [OpaquePointer] = []
    while let certificate = PEM_read_bio_X509(bio, nil, nil, nil) { list.append(certificate) }
    return list
  }
  let isComplete = fs_pem_ended() == 1
  ERR_clear_error()
  guard let found, !found.isEmpty else { throw TLSError(source.name, "no PEM certificate found") }
  guard isComplete else {
    for one in found { X509_free(one) }
    throw TLSError(source.name, "certificate \(found.count + 1) is truncated or malformed")
  }
  return found
}

/// Reads a private key that has no passphrase. The caller must free it with `EVP_PKEY_free`.
func readKey(_ source: PEMSource) throws(TLSError) -> OpaquePointer {
  let bytes = try source.read()
  let key = withMemory(bytes) { PEM_read_bio_PrivateKey($0, nil, { _, _, _, _ in 0 }, nil) }
  ERR_clear_error()
  guard let found = key, let found else {
    throw TLSError(source.name, "no unencrypted PEM private key found")
  }
  return found
}

/// Returns the oldest error in OpenSSL's error queue and clears the queue.
func takeOpenSSLError() -> (code: UInt, text: String) {
  let code = ERR_get_error()
  ERR_clear_error()
  guard code != 0 else { return (0, "no reason given") }
  guard let reason = ERR_reason_error_string(code) else { return (code, "error \(code)") }
  return (code, String(cString: reason))
}
