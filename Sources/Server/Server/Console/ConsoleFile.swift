import FSCConsole
import FSTransport
import Glibc

/// A static file of the web console, from Sources/Console/Static. The files contain nothing about the cluster, so they
/// are served without authentication.
struct ConsoleFile {
  let contentType: StaticString
  /// Valid for the life of the process.
  let body: UnsafeRawBufferPointer

  /// Allows only the console's own files and requests to this node. Trusted Types makes the browser reject `innerHTML`
  /// and the other ways to turn a string into markup.
  static let contentSecurityPolicy: StaticString = """
    default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; \
    form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'
    """

  private static let contentTypes: [(suffix: String, type: StaticString)] = [
    (".html", "text/html; charset=utf-8"), (".js", "text/javascript; charset=utf-8"),
    (".css", "text/css; charset=utf-8"), (".svg", "image/svg+xml"),
  ]

  /// Returns whether a path without its query is `/console` or below it. Every request passes here, and a path of the
  /// API fails the first comparison.
  @inline(__always) static func isConsolePath(_ path: UnsafeRawBufferPointer) -> Bool {
    path.count > 1 && path[1] == UInt8(ascii: "c") && (path.equals("/console") || path.starts(with: "/console/".utf8))
  }

  /// Finds the file for a request target whose path satisfies `isConsolePath`. The query is ignored.
  init?(target: UnsafeRawBufferPointer) {
    let rest = target.prefix { $0 != UInt8(ascii: "?") }.dropFirst("/console/".utf8.count)
    let path = rest.isEmpty ? "index.html" : String(decoding: rest, as: UTF8.self)
    guard !rest.contains(0), let text = fs_console_file(path),
      let known = Self.contentTypes.first(where: { path.hasSuffix($0.suffix) })
    else { return nil }
    contentType = known.type
    body = UnsafeRawBufferPointer(
      start: text, count: strlen(UnsafeRawPointer(text).assumingMemoryBound(to: CChar.self)))
  }
}
