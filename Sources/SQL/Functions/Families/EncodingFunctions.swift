import FSSQLTypes

// Functions that name character encodings, and convert between them.

extension FunctionTable {
  mutating func addEncodingFunctions() {
    add("pg_encoding_to_char", [.int4], .name, .stable) { .text(TextEncoding(number: $0[0].index)?.name ?? "") }
    add("pg_char_to_encoding", [.name], .int4, .stable) { .integer(TextEncoding(name: $0[0].string)?.number ?? -1) }
    add("convert_to", [.text, .name], .bytea, .stable) { .bytes(try $0.convert($0[0].bytes, .encoding, by: $0[1])) }
    add("convert_from", [.bytea, .name], .text, .stable) { .bytes(try $0.decoded()) }
    add("convert", [.bytea, .name, .name], .bytea, .stable) {
      .bytes(try $0.convert($0.decoded(), .encoding, by: $0[2]))
    }
    add("length", [.bytea, .name], .int4, .stable) { .integer(try $0.decoded().characterCount) }
  }
}

extension Call {
  /// Returns the first argument as UTF-8. The second one names its encoding.
  fileprivate func decoded() throws -> [UInt8] { try convert(self[0].bytes, .decoding, by: self[1]).validatedText() }

  fileprivate func convert(_ text: [UInt8], _ direction: Transcoder.Direction, by name: Datum) throws -> [UInt8] {
    guard let encoding = TextEncoding(name: name.string) else {
      throw SQLError.invalidParameter("invalid encoding name \"\(name.string)\"")
    }
    if !encoding.isUTF8 { context.leaveLane() }
    return try Transcoder(encoding)?.convert(text, direction) ?? text
  }
}
