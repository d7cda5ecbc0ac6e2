import FSCPCRE2
import FSSQLTypes

/// The regular expressions of `PatternVersion.pcre2`. PCRE2 does the matching, with options and escapes that follow PostgreSQL's.
///
/// Stored indexes and constraints rely on its results, so they must not change.
final class PCRE2Matcher: RegularExpression {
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
  private let memory: MemoryReservation

  /// PCRE2 keeps its backtracking stack from one match to the next. A match that exceeds the first limit is repeated with
  /// the larger ones, each charged to the session, and the stack is freed afterwards.
  private static let retainedStackKiB: UInt32 = 32
  private static let largerStacksKiB: [UInt32] = [512, 16 << 10]
  private static let comparisonsMax = 1 << 31

  /// Throws 2201B for an invalid pattern, 22023 for an unknown flag, and 53200.
  init(_ pattern: [UInt8], flags: String, _ letters: Letters, _ account: MemoryAccount) throws {
    var given = PCRE2Translator.Options(letters: letters)
    for flag in flags.unicodeScalars where try flag != "g" && !given.apply(flag) {
      throw SQLError.invalidParameter("invalid regular expression option: \"\(flag)\"")
    }
    let translation = try PCRE2Translator(pattern, given)
    // ALT_CIRCUMFLEX lets `^` match after a final newline.
    var options = PCRE2_UTF | PCRE2_DOTALL | PCRE2_DOLLAR_ENDONLY | PCRE2_ALT_CIRCUMFLEX
    if letters != .ascii { options |= PCRE2_UCP }
    if letters != .ascii, translation.options.ignoresCase { options |= PCRE2_CASELESS }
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
    memory = MemoryReservation(account)
    var codeBytes = 0
    pcre2_pattern_info_8(code, UInt32(PCRE2_INFO_SIZE), &codeBytes)
    try memory.add(codeBytes + pcre2_get_match_data_size_8(data) + Int(Self.retainedStackKiB) << 10)
  }

  deinit {
    pcre2_match_context_free_8(matchContext)
    pcre2_match_data_free_8(data)
    pcre2_code_free_8(code)
  }

  var byteCount: Int { memory.bytes }

  private static func error(_ code: Int32, _ prefix: String) -> SQLError {
    var message = [UInt8](repeating: 0, count: 256)
    let count = pcre2_get_error_message_8(code, &message, 256)
    return SQLError(.invalidRegularExpression, "\(prefix): \(String(utf8: message.prefix(max(Int(count), 0))))")
  }

  /// Returns the first match at or after an offset, which like the ranges of the match counts bytes from the start of `text`.
  /// Throws 2201B if the search exceeds its limits, and the session's interruption.
  private func match(_ text: ArraySlice<UInt8>, from start: Int = 0, _ context: any FunctionContext) throws
    -> PatternMatch?
  {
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
    return PatternMatch(range: offsets[0]..<offsets[1], groups: groups)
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

  func isFound(in text: [UInt8], _ context: any FunctionContext) throws -> Bool { try match(text[...], context) != nil }

  func matches(in text: [UInt8], from first: Int, countMax: Int, withGroups: Bool, _ context: any FunctionContext)
    throws -> [PatternMatch]
  {
    try PatternMatch.collect(in: text, from: first, countMax: countMax, context) {
      try match(text[...], from: $0, context)
    }
  }
}
