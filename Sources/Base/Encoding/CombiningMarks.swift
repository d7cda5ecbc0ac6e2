/// Measures the sequences of combining marks in a text, which Unicode libraries process in more than linear time
/// (Docs/Decisions/0161).
///
/// A *mark* is a code point with a nonzero canonical combining class, and a *sequence* is a maximal run of marks. Normalization
/// sorts each sequence by class, and a collator searches it for contractions. For each mark, either may visit all earlier marks of
/// its sequence. The first 30 are not counted, as in the Stream-Safe Text Format (Unicode Standard Annex 15, section 13).
package struct CombiningMarks {
  /// The visits if every mark causes them, as in a collator.
  package private(set) var searchSteps = 0
  /// The visits for the marks that are out of canonical order.
  package private(set) var sortSteps = 0

  /// The steps that one value may take. They last a few milliseconds, and allow one sequence of more than 1 400 marks.
  package static let stepsMax = 1 << 20
  fileprivate static let streamSafeCount = 30

  package init() {}

  /// Adds the steps for a text in UTF-8. Takes linear time, and accepts invalid text.
  package mutating func measure(_ text: UnsafeRawBufferPointer) {
    var count = 0
    var highestClass: UInt8 = 0
    var offset = 0
    while offset < text.count {
      // Most text has no marks, and the first byte of a mark is at least CC.
      guard text[offset] >= 0xCC else {
        count = 0
        offset += 1
        continue
      }
      let (classes, length) = Self.classes(at: offset, in: text)
      offset += length
      guard let classes else {
        count = 0
        continue
      }
      if count == 0 { highestClass = 0 }
      let steps = max(0, count - Self.streamSafeCount)
      searchSteps += steps
      if classes.lowerBound < highestClass { sortSteps += steps }
      highestClass = max(highestClass, classes.upperBound)
      count += 1
    }
  }

  /// Returns the combining classes of the code point at an offset, or nil if it is not a mark, and its length in bytes.
  fileprivate static func classes(at offset: Int, in text: UnsafeRawBufferPointer) -> (ClosedRange<UInt8>?, Int) {
    let length = (~text[offset]).leadingZeroBitCount
    guard (2...4).contains(length), offset + length <= text.count else { return (nil, 1) }
    var code = UInt32(text[offset] & (0x7F >> length))
    for position in offset + 1..<offset + length { code = code << 6 | UInt32(text[position] & 0x3F) }
    switch code {
    // These have class zero themselves, but decompose into marks.
    case 0x0F73, 0x0F75, 0x0F81: return (129...132, length)
    case 0xFF9E, 0xFF9F: return (8...8, length)
    // Chinese, Japanese and Korean text would otherwise need a lookup for each character.
    case 0x3100...0x9FFF, 0xAC00...0xD7FF: return (nil, length)
    default:
      let value = Unicode.Scalar(code)?.properties.canonicalCombiningClass.rawValue ?? 0
      return (value == 0 ? nil : value...value, length)
    }
  }
}

extension String {
  /// A shorter string has too few marks to matter.
  @inlinable package static var unmeasuredBytesMax: Int { 1_024 }

  /// The form in which a client's name or keyword of any length may be compared or hashed as a `String`, both of which normalize it.
  ///
  /// It is the string itself unless its marks would take too long to sort. Otherwise U+034F, which is invisible, follows every
  /// 30 consecutive marks.
  @inlinable package var withBoundedMarks: String { utf8.count <= Self.unmeasuredBytesMax ? self : boundingMarks() }

  @usableFromInline func boundingMarks() -> String {
    var copy = self
    let bounded = copy.withUTF8 { bytes -> [UInt8]? in
      let text = UnsafeRawBufferPointer(bytes)
      var marks = CombiningMarks()
      marks.measure(text)
      guard marks.sortSteps > CombiningMarks.stepsMax else { return nil }
      var out: [UInt8] = []
      var count = 0
      var offset = 0
      while offset < text.count {
        let (classes, length) = CombiningMarks.classes(at: offset, in: text)
        count = classes == nil ? 0 : count + 1
        if count > CombiningMarks.streamSafeCount {
          out += "\u{34F}".utf8
          count = 1
        }
        out += text[offset..<offset + length]
        offset += length
      }
      return out
    }
    return bounded.map { String(decoding: $0, as: UTF8.self) } ?? self
  }
}
