import FSEncoding

extension CommandFormat {
  /// Returns the kind of an encoded command for a diagnosis, such as `advance` or `transaction resolve`. It decodes the whole command.
  package static func name(of command: UnsafeRawBufferPointer) -> String {
    guard command.count >= 2, let kind = CommandKind(rawValue: command[1]) else { return "an unknown command" }
    var reader = ByteReader(command, offset: 2)
    guard kind == .transaction, let request = try? ShardRequest(from: &reader) else { return "\(kind)" }
    return "transaction " + (Mirror(reflecting: request.action).children.first?.label ?? "\(request.action)")
  }
}
