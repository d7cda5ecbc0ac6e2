import FSRing
import FSTables

/// The settings `otlp-endpoint`, `otlp-ca` and `trace-sample`.
package struct TraceSettings: Equatable, Sendable {
  /// The receiver's base URL. Nil disables tracing.
  package var endpoint: String?
  /// The file of certificates that an https receiver is verified with. Nil selects the system's.
  package var authorityFile: String?
  /// The fraction of requests that are traced although their client has not asked for it, from 0 to 1.
  package var sampleRatio = 0.0

  private static let path = "/v1/traces"

  /// The URL that spans are posted to.
  package var url: String? {
    endpoint.map { $0.hasSuffix(Self.path) ? $0 : ($0.hasSuffix("/") ? String($0.dropLast()) : $0) + Self.path }
  }

  /// Settings are printed and logged, so a URL may not have a password or a query.
  mutating func setEndpoint(_ text: String) throws(ValueError) {
    guard text != "none" else { return endpoint = nil }
    guard let scheme = ["http://", "https://"].first(where: { text.hasPrefix($0) }),
      text.utf8.allSatisfy({ (0x21...0x7E).contains($0) && !"@?#".utf8.contains($0) }),
      text.dropFirst(scheme.count).first.map({ $0 != "/" }) == true, OTLPClient.isValid(url: text)
    else {
      throw ValueError("expected `none` or a URL such as http://localhost:4318, without a user, password or query")
    }
    endpoint = text
  }

  mutating func setSampleRatio(_ text: String) throws(ValueError) {
    guard let ratio = Double(text), (0...1).contains(ratio) else {
      throw ValueError("expected a fraction from 0 to 1, such as 0.001")
    }
    sampleRatio = ratio
  }

  /// The settings that have no effect without another one, each with the reason.
  var inconsistencies: [(Setting, String)] {
    var found: [(Setting, String)] = []
    if sampleRatio > 0, endpoint == nil { found.append((.traceSample, "set `otlp-endpoint` too")) }
    if authorityFile != nil, endpoint?.hasPrefix("https://") != true {
      found.append((.otlpCA, "requires an `otlp-endpoint` with https"))
    }
    return found
  }

  func checkAuthorityFile() throws(StartupError) {
    guard let authorityFile else { return }
    do throws(SystemError) { _ = try FileSystem.read(authorityFile) } catch { throw StartupError("otlp-ca: \(error)") }
  }
}
