// The text form of a uuid.

import FSEncoding

/// `123e4567-e89b-12d3-a456-426614174000` from 16 bytes.
func appendUUID(_ bytes: UnsafeRawBufferPointer, to out: inout [UInt8]) {
  for i in 0..<16 {
    if i == 4 || i == 6 || i == 8 || i == 10 { out.append(UInt8(ascii: "-")) }
    Hex.append(bytes[i], to: &out)
  }
}

func appendParsedUUID(_ text: UnsafeRawBufferPointer, to out: inout [UInt8]) throws(Mismatch) {
  guard text.count == 36 else { throw .notUUID }
  var offset = 0
  while offset < 36 {
    if offset == 8 || offset == 13 || offset == 18 || offset == 23 {
      guard text[offset] == UInt8(ascii: "-") else { throw .notUUID }
      offset += 1
    }
    guard let high = Hex.value(text[offset]), let low = Hex.value(text[offset + 1]) else { throw .notUUID }
    out.append(high << 4 | low)
    offset += 2
  }
}
