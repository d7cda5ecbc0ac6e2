// Connects the JSON types to column values and rejections.

import FSEncoding

extension JSONError {
  package var rejection: Rejection { Rejection(.invalidJSON, text + ". Correct the text and send it again.") }
}

extension JSONValue {
  /// Parses the whole of `text`, or throws an `invalid-json` rejection.
  package static func parse(_ text: UnsafeRawBufferPointer) throws(Rejection) -> JSONValue {
    do throws(JSONError) { return try JSONValue(parsing: text) } catch { throw error.rejection }
  }

  package static func parse(_ text: [UInt8]) throws(Rejection) -> JSONValue {
    try text.withBytes { (raw) throws(Rejection) in try parse(raw) }
  }
}

extension JSONPart {
  /// Parses the whole text as a value of `type` or as null. Returns nil if it is neither.
  package func value(_ type: ColumnType) -> Value? {
    guard let value = try? Value(type, json: text) else { return nil }
    return value != .null || (try? JSONValue.parse(text)) == .null ? value : nil
  }
}
