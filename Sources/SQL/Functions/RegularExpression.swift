import FSCPCRE2

/// A compiled regular expression. PCRE2 does the matching, with options and escapes that follow PostgreSQL's.
final class RegularExpression {
  struct Match {
    let range: Range<Int>
    /// The parenthesized groups; nil for one that did not take part.
    let groups: [Range<Int>?]

    /// Appends a replacement, in which `\1` to `\9` stand for the groups and `\&` for the whole match.
    func expand(_ replacement: [UInt8], in text: [UInt8], to out: inout [UInt8]) throws {
      var scanner = TextScanner(replacement)
      while true {
        out += scanner.take { !$0.is("\\") }
        try SQLLimits.checkLength(out.count)
        guard scanner.take("\\") else { return }
        if scanner.take("&") {
          out += text[range]
        } else if scanner.next.isDigit, !scanner.next.is("0") {
          if let group = groups.element(wrapping: Int(scanner.next) - 0x31) ?? nil { out += text[group] }
          scanner.offset += 1
        } else {
          _ = scanner.take("\\")
          out.append("\\")
        }
      }
    }
  }

  private let code: OpaquePointer
  private let data: OpaquePointer?
  private let limits = pcre2_match_context_create_8(nil)

  /// Throws 2201B for an invalid pattern, and 22023 for an unknown flag.
  init(_ pattern: [UInt8], flags: String) throws {
    var options = PCRE2_UTF | PCRE2_UCP | PCRE2_DOTALL | PCRE2_DOLLAR_ENDONLY | PCRE2_NEVER_BACKSLASH_C
    for flag in flags {
      switch flag {
      case "i": options |= PCRE2_CASELESS
      case "c": options &= ~PCRE2_CASELESS
      case "n", "m": options = options & ~PCRE2_DOTALL | PCRE2_MULTILINE
      case "x": options |= PCRE2_EXTENDED
      case "g", "s", "t": break
      case "b", "e", "p", "q", "w": throw SQLError.unsupported("the regular expression option \"\(flag)\"")
      default: throw SQLError.invalidParameter("invalid regular expression option: \"\(flag)\"")
      }
    }
    let translated = try Self.translateEscapes(pattern)
    var (error, offset) = (Int32(0), 0)
    guard let code = pcre2_compile_8(translated + [0], translated.count, options, &error, &offset, nil) else {
      throw Self.error(error, "invalid regular expression")
    }
    (self.code, data) = (code, pcre2_match_data_create_from_pattern_8(code, nil))
    pcre2_set_heap_limit_8(limits, 16 << 10)
  }

  deinit {
    pcre2_match_context_free_8(limits)
    pcre2_match_data_free_8(data)
    pcre2_code_free_8(code)
  }

  private static func error(_ code: Int32, _ prefix: String) -> SQLError {
    var message = [UInt8](repeating: 0, count: 256)
    let count = pcre2_get_error_message_8(code, &message, 256)
    return SQLError(.invalidRegularExpression, "\(prefix): \(String(utf8: message.prefix(max(Int(count), 0))))")
  }

  /// Replaces the escapes that mean something else in PCRE2, and rejects those that PostgreSQL does not have.
  private static func translateEscapes(_ pattern: [UInt8]) throws -> [UInt8] {
    let replacements: [Unicode.Scalar: String] = [
      "y": "\\b", "Y": "\\B", "m": "\\b(?=\\w)", "M": "\\b(?<=\\w)", "Z": "\\z", "b": "\\x08", "B": "\\\\",
      "v": "\\x0B",
    ]
    var (scanner, out) = (TextScanner(pattern), [UInt8]())
    while !scanner.isAtEnd {
      guard !scanner.next.is("(") || !scanner.peek(1).is("*") else {
        throw SQLError(.invalidRegularExpression, "invalid regular expression: quantifier operand invalid")
      }
      let isEscape = scanner.next.is("\\") && scanner.peek(1) != 0
      if isEscape, let replacement = replacements[Unicode.Scalar(scanner.peek(1))] {
        out.append(replacement)
      } else {
        guard !isEscape || !scanner.peek(1).isLetter || "aAcdDefnrsStuUwWx".utf8.contains(scanner.peek(1)) else {
          throw SQLError(.invalidRegularExpression, "invalid regular expression: invalid escape \\ sequence")
        }
        out += isEscape ? [scanner.next, scanner.peek(1)] : [scanner.next]
      }
      scanner.offset += isEscape ? 2 : 1
    }
    return out
  }

  /// Returns the first match at or after an offset. Throws 2201B if the search exceeds its limits.
  func match(_ text: [UInt8], from start: Int) throws -> Match? {
    let result = pcre2_match_8(
      code, text.isEmpty ? [0] : text, text.count, start, start > 0 ? PCRE2_NO_UTF_CHECK : 0, data, limits)
    guard result != PCRE2_ERROR_NOMATCH else { return nil }
    guard result > 0, let offsets = pcre2_get_ovector_pointer_8(data) else {
      throw Self.error(result, "regular expression failed")
    }
    let ranges = (0..<Int(pcre2_get_ovector_count_8(data))).map { group -> Range<Int>? in
      group < result && offsets[2 * group] >= 0 ? offsets[2 * group]..<offsets[2 * group + 1] : nil
    }
    return ranges[0].map { Match(range: $0, groups: Array(ranges.dropFirst())) }
  }

  func matches(_ text: [UInt8], step: () throws -> Void) throws -> [Match] {
    var (all, start, size) = ([Match](), 0, 0)
    while let found = try match(text, from: start) {
      all.append(found)
      size += 1 + found.groups.count
      try SQLLimits.checkArrayLength(size)
      try step()
      guard !found.range.isEmpty || found.range.upperBound < text.count else { break }
      start = text.offset(ofCharacter: found.range.isEmpty ? 1 : 0, from: found.range.upperBound)
    }
    return all
  }

  /// Converts a pattern of SIMILAR TO to a regular expression.
  static func translate(similarTo pattern: [UInt8], escape: [UInt8]) throws -> [UInt8] {
    let escape = try Like.escapeCharacter(escape)
    var (out, isEscaped, isInClass) = ("^(?:", false, false)
    for scalar in pattern.scalars {
      if isEscaped {
        (out, isEscaped) = (out + "\\\(scalar)", false)
      } else if scalar == escape {
        isEscaped = true
      } else if isInClass || scalar == "[" {
        (out, isInClass) = (out + (scalar == "\\" ? "\\\\" : String(scalar)), scalar != "]")
      } else {
        let replacements: [Unicode.Scalar: String] = [
          "%": ".*", "_": ".", "(": "(?:", "\\": "\\\\", ".": "\\.", "^": "\\^", "$": "\\$",
        ]
        out += replacements[scalar] ?? String(scalar)
      }
    }
    return Array((out + ")$").utf8)
  }
}
