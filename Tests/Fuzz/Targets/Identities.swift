import FSEncoding
import FSPrimitives

@testable import FSTransport

extension FuzzTarget {
  /// Tokens: a line with a token as a client sends it, followed by the claims of a signed token.
  static let token = FuzzTarget(
    "token", inputBytesMax: 2500, memory: MemoryBound(base: 1 << 20, perInputByte: 256)
  ) { input in
    var input = input
    let line = input.line()
    let claims = input.rest()
    do throws(TokenFailure) {
      _ = try line.withBytes { raw throws(TokenFailure) in try TestCertificates.verifier.verify(raw, now: 1) }
      fatalError("an unsigned token was accepted")
    } catch { require(!error.description.isEmpty, "an error has a message") }
    for part in line.split(separator: 46) { checkBase64(Array(part)) }
    do throws(TokenFailure) { checkClaims(try TokenText.read(claims)) } catch {}
  }

  private static func checkBase64(_ text: [UInt8]) {
    guard let bytes = text.withUnsafeBytes({ Base64.url.decode($0) }) else { return }
    require(Base64.url.encode(bytes) == text, "base64url has a unique encoding")
  }

  private static func checkClaims(_ claims: TokenClaims) {
    do throws(TokenFailure) {
      require(try TokenText.read(TokenText.write(claims)) == claims, "claims survive a round trip")
    } catch { fatalError("cannot decode encoded claims: \(error)") }
  }

  /// Certificates: the contents of a PEM file, or a zero byte followed by DER, which is wrapped in PEM.
  static let certificate = FuzzTarget(
    "certificate", memory: MemoryBound(base: 2 << 20, perInputByte: 256)
  ) { input in
    let isDER = input.bytes.first == 0
    let pem = isDER ? armoured(Array(input.bytes.dropFirst())) : input.bytes
    do throws(TLSError) {
      switch try certificateIdentity(.text(pem)) {
      case .none: break
      case .client(let user, let serial, _):
        require(!user.isEmpty && isSerial(serial), "a client has a name and a serial")
      case .node(let cluster, let id, let serial, _):
        require(!cluster.isEmpty && isSerial(serial), "a node has a cluster and a serial")
        let again = parseNodeURI("filestore://\(cluster)/node/\(id)")
        require(again?.cluster == cluster && again?.id == id, "a node's URI survives a round trip through its parts")
      }
    } catch { require(!error.reason.isEmpty, "an error has a message") }
  }

  private static func isSerial(_ text: String) -> Bool {
    !text.isEmpty && text.utf8.allSatisfy { $0 >= 48 && $0 <= 57 || $0 >= 97 && $0 <= 102 || $0 == 45 }
  }

  private static func armoured(_ der: [UInt8]) -> [UInt8] {
    var pem = utf8("-----BEGIN CERTIFICATE-----\n")
    for start in stride(from: 0, to: der.count, by: 48) {
      let line = Base64.url.encode(Array(der[start..<min(start + 48, der.count)]))
      pem += line.map { $0 == 45 ? 43 : $0 == 95 ? 47 : $0 } + [UInt8](repeating: 61, count: (4 - line.count % 4) % 4)
      pem.append(10)
    }
    return pem + utf8("-----END CERTIFICATE-----\n")
  }
}
