import FSAPI
import FSEncoding

/// Server reflection: grpc.reflection.v1 and v1alpha, which have the same messages.
enum Reflection {
  static let pathPrefix = Array("/grpc.reflection.".utf8)
  /// The limit is small because a response echoes its request.
  static let requestBytesMax = 4096

  static func matches(_ path: UnsafeRawBufferPointer) -> Bool {
    path.equals("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo")
      || path.equals("/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo")
  }

  /// Returns the ServerReflectionResponse for a ServerReflectionRequest.
  static func response(_ bytes: UnsafeRawBufferPointer) throws(Problem) -> ProtoWriter {
    guard bytes.count <= requestBytesMax else {
      throw Problem(.tooLarge, "The reflection request exceeds \(requestBytesMax) bytes.")
    }
    let request = try ProtoMessage(bytes)
    var response = ProtoWriter()
    response.add(1, try request.string(1))
    response.add(2, bytes: Array(bytes))
    let (field, content) = try found(request) ?? (7, notFound)
    response.add(field, content)
    return response
  }

  private static func found(_ request: ProtoMessage) throws(Problem) -> (field: Int, ProtoWriter)? {
    guard let kind = request.which(3...7) else { throw Problem(.invalidArgument, "The request is empty.") }
    let name = String(decoding: try request.bytes(kind), as: UTF8.self).withBoundedMarks
    let defining = ProtoFile.all.first { $0.symbols.contains(name) }
    switch kind {
    case 3: return ProtoFile.all.first { $0.name == name }.map(described)
    case 4: return defining.map(described)
    // There are no extensions.
    case 5: return nil
    case 6: return defining == nil ? nil : (5, ProtoWriter { $0.add(1, name) })
    default: return (6, services)
    }
  }

  private static func described(_ file: ProtoFile) -> (field: Int, ProtoWriter) {
    (4, ProtoWriter { $0.add(1, bytes: file.descriptor) })
  }

  private static let services = ProtoWriter { list in
    for name in ProtoFile.all.flatMap(\.services) { list.add(1, ProtoWriter { $0.add(1, name) }) }
  }

  private static let notFound = ProtoWriter {
    $0.add(1, unsigned: CallStatus.notFound.rawValue)
    $0.add(2, "There is no such file, symbol or extension.")
  }
}
