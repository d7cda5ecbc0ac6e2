import FSCPCRE2
import FSSQLTypes

/// A compiled regular expression. PCRE2 does the matching, with options and escapes that follow PostgreSQL's.
final class RegularExpression {
  struct Match {
    let range: Range<Int>
    /// The parenthesized groups; nil for one that did not take part.
    let groups: [Range<Int>?]

    /// The groups, or the whole match if the pattern has none.
    var captures: [Range<Int>?] { groups.isEmpty ? [range] : groups }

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

  /// The state of one call of PCRE2, which its callouts reach through a pointer.
  private struct Search {
    let context: any FunctionContext
    var interruption: (any Error)?
    /// The callouts that check nothing. In a short text, most matches end before these do.
    var freeCallouts: Int
  }

  private let code: OpaquePointer
  private var data: OpaquePointer?
  private let matchContext: OpaquePointer?
  /// The longest text over which the pattern's largest bracket expression may be repeated, which no callout interrupts.
  private let textBytesMax: Int

  /// PCRE2 keeps its backtracking stack from one match to the next. A match that exceeds the first limit is repeated with
  /// the larger ones, each charged to the session, and the stack is freed afterwards.
  private static let retainedStackKiB: UInt32 = 32
  private static let largerStacksKiB: [UInt32] = [512, 16 << 10]
  private static let comparisonsMax = 1 << 31

  /// Throws 2201B for an invalid pattern, and 22023 for an unknown flag. The flag `g` is left to the caller.
  init(_ pattern: [UInt8], flags: String, _ letters: Letters) throws {
    var given = RegularExpressionTranslator.Options(letters: letters)
    for flag in flags.unicodeScalars where try flag != "g" && !given.apply(flag) {
      throw SQLError.invalidParameter("invalid regular expression option: \"\(flag)\"")
    }
    let translation = try RegularExpressionTranslator(pattern, given)
    // ALT_CIRCUMFLEX lets `^` match after a final newline.
    var options = PCRE2_UTF | PCRE2_DOTALL | PCRE2_DOLLAR_ENDONLY | PCRE2_ALT_CIRCUMFLEX
    if letters == .unicode { options |= PCRE2_UCP }
    if letters == .unicode, translation.options.ignoresCase { options |= PCRE2_CASELESS }
    if translation.options.anchorsAtLines { options |= PCRE2_MULTILINE }
    var error: Int32 = 0
    var offset = 0
    guard let code = pcre2_compile_8(translation.output, translation.output.count, options, &error, &offset, nil) else {
      throw error == PCRE2_ERROR_LOOKBEHIND_NOT_FIXED_LENGTH
        ? SQLError.unsupported("a lookbehind constraint of variable length")
        : Self.error(error, "invalid regular expression")
    }
    self.code = code
    textBytesMax = Self.comparisonsMax / max(1, translation.wideItemsMax)
    matchContext = pcre2_match_context_create_8(nil)
    data = pcre2_match_data_create_from_pattern_8(code, nil)
  }

  deinit {
    pcre2_match_context_free_8(matchContext)
    pcre2_match_data_free_8(data)
    pcre2_code_free_8(code)
  }

  /// The memory that the expression holds between matches, in bytes.
  var byteCount: Int {
    var codeBytes = 0
    pcre2_pattern_info_8(code, UInt32(PCRE2_INFO_SIZE), &codeBytes)
    return codeBytes + pcre2_get_match_data_size_8(data) + Int(Self.retainedStackKiB) << 10
  }

  private static func error(_ code: Int32, _ prefix: String) -> SQLError {
    var message = [UInt8](repeating: 0, count: 256)
    let count = pcre2_get_error_message_8(code, &message, 256)
    return SQLError(.invalidRegularExpression, "\(prefix): \(String(utf8: message.prefix(max(Int(count), 0))))")
  }

  /// Returns the first match at or after an offset, which like the ranges of the match counts bytes from the start of `text`.
  /// Throws 2201B if the search exceeds its limits, and the session's interruption.
  func match(_ text: ArraySlice<UInt8>, from start: Int = 0, _ context: any FunctionContext) throws -> Match? {
    guard text.count <= textBytesMax else {
      throw SQLError(
        .invalidRegularExpression, "regular expression failed: a bracket expression has too many items for this text",
        hint: "Use ranges of characters, or search a shorter text.")
    }
    var result = try search(text, from: start, stackKiB: Self.retainedStackKiB, context)
    let isDeep = result == PCRE2_ERROR_HEAPLIMIT
    defer { if isDeep { freeStack() } }
    for stackKiB in Self.largerStacksKiB where result == PCRE2_ERROR_HEAPLIMIT {
      let memory = try MemoryReservation(context.memory, bytes: Int(stackKiB) << 10)
      defer { memory.releaseAll() }
      result = try search(text, from: start, stackKiB: stackKiB, context)
    }
    guard result != PCRE2_ERROR_NOMATCH else { return nil }
    guard result > 0, let offsets = pcre2_get_ovector_pointer_8(data) else {
      throw Self.error(result, "regular expression failed")
    }
    let groups = (1..<Int(pcre2_get_ovector_count_8(data))).map { group -> Range<Int>? in
      group < result && offsets[2 * group] >= 0 ? offsets[2 * group]..<offsets[2 * group + 1] : nil
    }
    return Match(range: offsets[0]..<offsets[1], groups: groups)
  }

  private func freeStack() {
    pcre2_match_data_free_8(data)
    data = pcre2_match_data_create_from_pattern_8(code, nil)
  }

  /// Returns PCRE2's result code.
  private func search(_ text: ArraySlice<UInt8>, from start: Int, stackKiB: UInt32, _ context: any FunctionContext)
    throws
    -> Int32
  {
    var search = Search(context: context, freeCallouts: text.count <= SQLLimits.smallValueBytes ? 64 : 0)
    pcre2_set_heap_limit_8(matchContext, stackKiB)
    let result = withUnsafeMutablePointer(to: &search) { search in
      pcre2_set_callout_8(matchContext, Self.callout, search)
      // An empty array may have no address. All text is valid UTF-8.
      return (text.isEmpty ? [0] : text).withUnsafeBufferPointer {
        pcre2_match_8(code, $0.baseAddress, text.count, start, PCRE2_NO_UTF_CHECK, data, matchContext)
      }
    }
    if let interruption = search.interruption { throw interruption }
    return result
  }

  private static let callout:
    @Sendable @convention(c) (UnsafeMutablePointer<pcre2_callout_block_8>?, UnsafeMutableRawPointer?) -> Int32 = {
      _, argument in
      guard let search = argument?.assumingMemoryBound(to: Search.self) else {
        preconditionFailure("a callout has its search")
      }
      search.pointee.freeCallouts -= 1
      guard search.pointee.freeCallouts < 0 else { return 0 }
      do { try search.pointee.context.checkInterruptOccasionally() } catch {
        search.pointee.interruption = error
        return PCRE2_ERROR_CALLOUT
      }
      return 0
    }

  /// Returns up to `countMax` successive matches at or after an offset.
  func matches(_ text: [UInt8], from first: Int = 0, countMax: Int = .max, _ context: any FunctionContext) throws
    -> [Match]
  {
    var all: [Match] = []
    var start = first
    while all.count < countMax, let found = try match(text[...], from: start, context) {
      all.append(found)
      try SQLLimits.checkArrayLength(all.count * (1 + found.groups.count))
      guard !found.range.isEmpty || found.range.upperBound < text.count else { break }
      start = text.offset(ofCharacter: found.range.isEmpty ? 1 : 0, from: found.range.upperBound)
    }
    return all
  }
}

/// The regular expressions that a session has compiled most recently.
package final class RegularExpressionCache {
  private struct Entry {
    let pattern: [UInt8]
    let flags: String
    let letters: Letters
    let compiled: RegularExpression
    let memory: MemoryReservation
  }

  private let account: MemoryAccount
  private var entries: [Entry] = []

  private static let countMax = 16
  private static let patternBytesMax = 4_096

  package init(_ account: MemoryAccount) { self.account = account }

  func expression(_ pattern: [UInt8], flags: String = "", _ letters: Letters) throws -> RegularExpression {
    for position in entries.indices where entries[position].pattern.hasSameBytes(as: pattern) {
      if entries[position].letters == letters, entries[position].flags == flags { return entries[position].compiled }
    }
    let compiled = try RegularExpression(pattern, flags: flags, letters)
    let keyBytes = pattern.count + flags.utf8.count
    // Without memory for its entry, the expression is still usable.
    if keyBytes <= Self.patternBytesMax,
      let memory = try? MemoryReservation(account, bytes: keyBytes + compiled.byteCount)
    {
      entries =
        [Entry(pattern: pattern, flags: flags, letters: letters, compiled: compiled, memory: memory)]
        + entries.prefix(Self.countMax - 1)
    }
    return compiled
  }
}
