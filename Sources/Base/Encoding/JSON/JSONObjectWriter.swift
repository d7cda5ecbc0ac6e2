/// Writes one JSON object, field by field. It is meant for small documents, not for rows.
package struct JSONObjectWriter {
  private var bytes: [UInt8] = [UInt8(ascii: "{")]

  package init() {}

  private mutating func name(_ name: String) {
    if bytes.count > 1 { bytes.append(UInt8(ascii: ",")) }
    appendJSONString(name, to: &bytes)
    bytes.append(UInt8(ascii: ":"))
  }

  package mutating func add(_ field: String, _ text: String?) {
    name(field)
    guard let text else { return bytes.append(contentsOf: Array("null".utf8)) }
    appendJSONString(text, to: &bytes)
  }

  package mutating func add(_ field: String, _ number: UInt64) {
    name(field)
    appendDecimalDigits(number, to: &bytes)
  }

  package mutating func add(_ field: String, _ texts: [String]) {
    add(
      field,
      texts.map { text in
        var item: [UInt8] = []
        appendJSONString(text, to: &item)
        return item
      })
  }

  /// Adds an array of values that are already encoded as JSON.
  package mutating func add(_ field: String, _ values: [[UInt8]]) {
    name(field)
    bytes.append(UInt8(ascii: "["))
    for (index, value) in values.enumerated() {
      if index > 0 { bytes.append(UInt8(ascii: ",")) }
      bytes.append(contentsOf: value)
    }
    bytes.append(UInt8(ascii: "]"))
  }

  package mutating func add(_ field: String, json: [UInt8]) {
    name(field)
    bytes.append(contentsOf: json)
  }

  package mutating func finish() -> [UInt8] {
    bytes.append(UInt8(ascii: "}"))
    return bytes
  }
}
