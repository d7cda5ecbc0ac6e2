import Glibc

// Foundation has equivalents of these members, but importing it links ICU's data (Docs/Decisions/0007).

extension String {
  /// Formats numbers as C's `printf` does. An `Int` needs the length modifier `l`, as in `%06ld`.
  package init(printf format: String, _ numbers: any CVarArg...) {
    let count = Int(withVaList(numbers) { vsnprintf(nil, 0, format, $0) })
    var text = [CChar](repeating: 0, count: count + 1)
    _ = withVaList(numbers) { vsnprintf(&text, count + 1, format, $0) }
    self.init(decoding: text.dropLast().map(UInt8.init(bitPattern:)), as: UTF8.self)
  }
}

extension StringProtocol {
  /// The text without white space, line breaks and zero-width spaces at either end.
  package var trimmed: String {
    func isKept(_ scalar: Unicode.Scalar) -> Bool { !scalar.properties.isWhitespace && scalar != "\u{200B}" }
    let scalars = String(self).unicodeScalars
    guard let first = scalars.firstIndex(where: isKept), let last = scalars.lastIndex(where: isKept) else { return "" }
    return String(scalars[first...last])
  }
}
