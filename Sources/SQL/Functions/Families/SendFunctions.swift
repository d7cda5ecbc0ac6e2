import FSSQLTypes

extension FunctionTable {
  /// Adds the functions that return a value's binary form, such as `int8send`. Queries use them to build byte strings.
  mutating func addSendFunctions() {
    let joined: [SQLType] = [.bool, .bytea, .int2, .int4, .int8, .oid, .float4, .float8, .text, .tsvector, .tsquery]
    let separated: [SQLType] = [.numeric, .uuid, .date, .time, .timestamp, .timestamptz, .interval]
    for type in joined + separated {
      add(type.name + (joined.contains(type) ? "send" : "_send"), [type], .bytea) { call in
        var bytes: [UInt8] = []
        try BinaryFormat.send(call[0], as: type, to: &bytes)
        return .bytes(bytes)
      }
    }
  }
}
