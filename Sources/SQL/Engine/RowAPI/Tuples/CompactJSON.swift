import FSEncoding

/// Prints JSON that is stored as text in the form of the row API, without building the document.
enum CompactJSON {
  /// Appends stored JSON without its white space. Returns false if it is nested too deeply for a `json` value of the row API.
  static func append(_ text: UnsafeRawBufferPointer, to out: inout [UInt8]) -> Bool {
    let depthMax = jsonDepthMax
    var depth = 0
    out.appendFields(bytesMax: text.count) { target in
      var fields = target
      var offset = 0
      while offset < text.count, depth < depthMax {
        let byte = text[offset]
        if byte == UInt8(ascii: "\"") {
          let end = endOfString(at: offset, in: text)
          fields.writeBytes(text.part(offset, end &- offset))
          offset = end
          continue
        }
        // Brackets and braces differ in one bit.
        if byte | 0x20 == UInt8(ascii: "{") { depth &+= 1 } else if byte | 0x20 == UInt8(ascii: "}") { depth &-= 1 }
        if byte > UInt8(ascii: " ") { fields.write(byte) }
        offset &+= 1
      }
      target = fields
    }
    return depth == 0
  }

  /// Returns the offset after the closing quote.
  @inline(__always) private static func endOfString(at start: Int, in text: UnsafeRawBufferPointer) -> Int {
    var offset = start &+ 1
    while offset < text.count {
      offset = text.firstOffset(from: offset, to: text.count) {
        $0.equal(to: UInt8(ascii: "\"")) | $0.equal(to: UInt8(ascii: "\\"))
      }
      if offset < text.count, text[offset] == UInt8(ascii: "\"") { return offset &+ 1 }
      offset &+= 2
    }
    return text.count
  }
}
