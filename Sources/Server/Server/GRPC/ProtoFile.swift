import FSAPI
import FSEncoding
import FSNode
import FSTransport

/// A compiled .proto file (google.protobuf.FileDescriptorProto) and the symbols that it defines. No file imports
/// another.
struct ProtoFile: Sendable {
  let descriptor: [UInt8]
  private(set) var name = ""
  private(set) var services: [String] = []
  private(set) var symbols: Set<String> = []

  /// The kinds of named descriptors, and the fields that contain their children.
  private enum Kind {
    case file, message, service, leaf

    var children: [(field: Int, kind: Kind)] {
      switch self {
      case .file: [(4, .message), (5, .leaf), (6, .service)]
      case .message: [(2, .leaf), (3, .message), (4, .leaf)]
      case .service: [(2, .leaf)]
      case .leaf: []
      }
    }
  }

  init(base64: String) {
    guard let bytes = Array(base64.utf8.filter { $0 != 10 }).withUnsafeBytes(Base64.url.decode) else {
      preconditionFailure("Docs/embed writes base64url")
    }
    descriptor = bytes
    do throws(Problem) {
      try bytes.withBytes { (raw) throws(Problem) in
        let file = try ProtoMessage(raw)
        name = try file.string(1)
        try collect(file, .file, scope: file.string(2))
      }
    } catch { preconditionFailure("Docs/embed writes descriptors: \(error.detail)") }
  }

  private mutating func collect(_ parent: ProtoMessage, _ kind: Kind, scope: String) throws(Problem) {
    for (field, kind) in kind.children {
      for bytes in try parent.all(field) {
        let child = try ProtoMessage(bytes)
        let symbol = "\(scope).\(try child.string(1))"
        symbols.insert(symbol)
        if kind == .service { services.append(symbol) }
        try collect(child, kind, scope: symbol)
      }
    }
  }
}
