import FSPrimitives
import FSRing
import FSTransport
import Foundation

/// A single-threaded nghttpd that serves one file, as a baseline for the cost of HTTP/2. The process is killed when
/// this object is released.
final class Nghttpd {
  let uri: String
  private let process: Child

  /// - Parameter scratch: The directory for the served file and, with TLS, the generated certificate.
  init(serving content: [UInt8], isSecure: Bool, scratch: Scratch) throws(BenchError) {
    let program = try Program("nghttpd", package: "nghttp2-server")
    let folder = scratch.path
    guard FileManager.default.createFile(atPath: "\(folder)/row", contents: Data(content)) else {
      throw .failed("could not write \(folder)/row")
    }
    let port = try Nghttpd.freePort()
    var arguments = ["-a", "127.0.0.1", "-n", "1", "-m", "1000", "-d", folder]
    if isSecure {
      try Nghttpd.makeCertificate(folder)
      arguments += ["\(port)", "\(folder)/key.pem", "\(folder)/certificate.pem"]
    } else {
      arguments += ["--no-tls", "\(port)"]
    }
    process = try program.background(arguments)
    uri = "\(isSecure ? "https" : "http")://127.0.0.1:\(port)/row"
    try awaitStart(port)
  }

  deinit {
    // Use SIGKILL: nghttpd needs no cleanup, and a child of a thread that blocks signals never receives SIGTERM.
    process.kill()
  }

  /// Returns a port that is currently free. The port is not reserved.
  private static func freePort() throws(BenchError) -> UInt16 {
    do {
      let listener = try Listener(try SocketAddress("127.0.0.1:0"))
      return try SocketAddress(boundTo: listener.descriptor).port
    } catch { throw .failed("could not find a free port: \(error)") }
  }

  private static func makeCertificate(_ folder: String) throws(BenchError) {
    do throws(TLSError) {
      try CertificateAuthority(name: "fsbench").issueNode(cluster: "fsbench", id: NodeID(1))
        .write(certificateFile: "\(folder)/certificate.pem", keyFile: "\(folder)/key.pem")
    } catch { throw .failed("could not create a certificate for nghttpd: \(error)") }
  }

  private func awaitStart(_ port: UInt16) throws(BenchError) {
    for _ in 0..<100 where process.isRunning {
      do {
        Sockets.closeNow(try Sockets.connectBlocking(to: try SocketAddress("127.0.0.1:\(port)")))
        return
      } catch { usleep(20_000) }
    }
    throw .failed("nghttpd is not listening on port \(port)")
  }
}
