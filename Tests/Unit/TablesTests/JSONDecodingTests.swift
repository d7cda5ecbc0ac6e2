import FSEncoding
import Testing

/// Tests the decoding of strings that leaves `\u` escapes to the caller.
@Suite struct JSONDecodingTests {
  /// Decodes the text after an opening quote. A code unit is shown as `<hex>`, and an error as `kind@offset`.
  private func decode(_ text: String) -> String {
    withText(text) { bytes -> String in
      var scanner = JSONScanner(bytes)
      var out: [UInt8] = []
      do throws(JSONError) {
        while try scanner.decodeString(to: &out) == .unicodeEscape {
          let unit = try scanner.codeUnit()
          out += "<\(String(unit, radix: 16))>".utf8
        }
      } catch {
        return "\(error.kind)@\(scanner.offset)"
      }
      return String(decoding: out, as: UTF8.self)
    }
  }

  @Test func shortEscapesAreDecoded() {
    #expect(decode(#"é\"\\\/\b\f\n\r\t" rest"#) == "é\"\\/\u{8}\u{C}\n\r\t")
  }

  @Test func codeUnitsAreLeftToTheCaller() {
    #expect(decode(#"a\u0000\uD83Db""#) == "a<0><d83d>b")
  }

  @Test func theScannerStopsAtTheOffendingByte() {
    #expect(decode("ab") == "endsEarly@2")
    #expect(decode(#"a\"#) == "endsEarly@2")
    #expect(decode("a\n") == "controlCharacter@1")
    #expect(decode(#"a\q""#) == "badEscape@2")
    #expect(decode(#"\u1""#) == "badEscape@3")
    #expect(decode(#"\u12"#) == "endsEarly@4")
  }
}
