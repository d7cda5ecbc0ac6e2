import FSSQLTypes

/// A compiled regular expression. Texts are valid UTF-8, and offsets count bytes.
///
/// A search throws 53200 and the session's interruption. PCRE2 also throws 2201B if it exceeds its limits.
protocol RegularExpression: AnyObject {
  /// The memory that the expression holds between searches, in bytes. It is charged to the session.
  var byteCount: Int { get }

  func isFound(in text: [UInt8], _ context: any FunctionContext) throws -> Bool

  /// Returns up to `countMax` successive matches at or after an offset. Their groups may be missing unless `withGroups`.
  func matches(in text: [UInt8], from first: Int, countMax: Int, withGroups: Bool, _ context: any FunctionContext)
    throws -> [PatternMatch]
}

struct PatternMatch {
  let range: Range<Int>
  /// The parenthesized groups; nil for one that did not take part.
  let groups: [Range<Int>?]

  /// The groups, or the whole match if the pattern has none.
  var captures: [Range<Int>?] { groups.isEmpty ? [range] : groups }

  /// Returns successive matches. `search` returns the first one at or after an offset.
  static func collect(
    in text: [UInt8], from first: Int, countMax: Int, _ context: any FunctionContext,
    search: (Int) throws -> PatternMatch?
  ) throws -> [PatternMatch] {
    var all: [PatternMatch] = []
    var memory: MemoryReservation?
    var start = first
    while let found = try search(start) {
      all.append(found)
      try SQLLimits.checkArrayLength(all.count * (1 + found.groups.count))
      guard all.count < countMax, !found.range.isEmpty || found.range.upperBound < text.count else { break }
      try context.checkInterruptOccasionally()
      if all.count % 256 == 0 {
        memory = memory ?? MemoryReservation(context.memory)
        try memory?.resize(to: all.count * (80 + found.groups.count * MemoryLayout<Range<Int>?>.stride))
      }
      start = text.offset(ofCharacter: found.range.isEmpty ? 1 : 0, from: found.range.upperBound)
    }
    return all
  }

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

/// The regular expressions that a session has compiled most recently.
package final class RegularExpressionCache {
  private struct Entry {
    let pattern: [UInt8]
    let flags: String
    let letters: Letters
    let version: PatternVersion
    let compiled: any RegularExpression
    /// Pays for the pattern.
    let memory: MemoryReservation
  }

  /// The newest is first.
  private var entries: [Entry] = []

  private static let countMax = 32
  /// A new expression evicts older ones until they hold at most this many bytes.
  private static let retainedBytesMax = 1 << 20

  package init() {}

  /// Returns an expression of the context's `patternVersion`. The flag `g` is left to the caller.
  ///
  /// Throws 2201B for an invalid pattern, 22023 for an unknown flag, 53200, 54001, and the session's interruption.
  func expression(_ pattern: [UInt8], flags: String = "", _ letters: Letters, _ context: any FunctionContext) throws
    -> any RegularExpression
  {
    let version = context.patternVersion
    for position in entries.indices where entries[position].pattern.hasSameBytes(as: pattern) {
      if entries[position].letters == letters, entries[position].version == version, entries[position].flags == flags {
        return entries[position].compiled
      }
    }
    var retainedBytes = 0
    entries = Array(
      entries.prefix(Self.countMax - 1).prefix { entry in
        retainedBytes += entry.memory.bytes + entry.compiled.byteCount
        return retainedBytes <= Self.retainedBytesMax
      })
    let compiled: any RegularExpression =
      switch version {
      case .pcre2: try PCRE2Matcher(pattern, flags: flags, letters, context.memory)
      case .automaton: try AutomatonMatcher(pattern, flags: flags, letters, context)
      }
    let memory = try MemoryReservation(context.memory, bytes: 128 + pattern.count + flags.utf8.count)
    entries.insert(
      Entry(pattern: pattern, flags: flags, letters: letters, version: version, compiled: compiled, memory: memory),
      at: 0)
    return compiled
  }

  package func removeAll() { entries = [] }
}
