import FSCICU
import FSEncoding

/// Turns text into *collation keys*, whose bytes compare as the text does in a locale of ICU (Docs/Decisions/0147).
///
///     FF | ICU's sort key, which ends with its only zero | the text, if the collation is deterministic
///
/// UTF-8 never contains FF, so a key cannot be mistaken for text. ICU lets threads share a collator.
package final class Collator: @unchecked Sendable {
  /// It has this node's version.
  package let identity: CollatorIdentity
  private let handle: OpaquePointer

  private static var keyMark: UInt8 { 0xFF }
  private static var localeBytesMax: Int { 128 }
  /// ICU counts in 32 bits, and a character can expand to dozens of bytes.
  static var textBytesMax: Int { 16 << 20 }
  /// A shorter text has too few combining marks to matter.
  private static var unmeasuredBytesMax: Int { 256 }

  /// Throws 22023 if ICU rejects the locale.
  package init(locale: String, isDeterministic: Bool) throws {
    // ICU uses the name in the paths of files.
    let isPlain = locale.utf8.allSatisfy { $0.isLetter || $0.isDigit || "-_@=;.".utf8.contains($0) }
    guard isPlain, locale.utf8.count <= Self.localeBytesMax, let opened = fs_collator_open(locale) else {
      throw SQLError(
        .invalidParameterValue, "could not open collator for locale \"\(locale)\"",
        hint: "Use a language tag, such as 'de-AT' or 'und-u-ks-level2'.")
    }
    var digits = [CChar](repeating: 0, count: 20)
    fs_collator_version(opened, &digits)
    let version = String(decoding: digits.prefix { $0 != 0 }.map { UInt8($0) }, as: UTF8.self)
    handle = opened
    identity = CollatorIdentity(locale: locale, isDeterministic: isDeterministic, version: version)
  }

  deinit { fs_collator_close(handle) }

  package var isDeterministic: Bool { identity.isDeterministic }

  /// Returns the key of a string, or an array with the keys of the elements. A key or a null stays as it is. Throws 54000.
  package func key(of value: Datum) throws -> Datum {
    var marks = CombiningMarks()
    return try key(of: value, &marks)
  }

  /// The elements of an array share one limit on their combining marks.
  private func key(of value: Datum, _ marks: inout CombiningMarks) throws -> Datum {
    switch value {
    case .bytes(let text): return text.first == Self.keyMark ? value : try key(ofText: text, &marks)
    case .padded(let text): return try key(ofText: text.withoutPadding, &marks)
    case .caseless(let text): return try key(ofText: text.lowercasedText, &marks)
    case .array(var array):
      array.elementType = .bytea
      array.elements = try array.elements.map { try key(of: $0, &marks) }
      return .array(array)
    default: return value
    }
  }

  private func key(ofText text: [UInt8], _ marks: inout CombiningMarks) throws -> Datum {
    try Self.check(text, &marks, searchesMarks: true)
    var capacity = 2 * text.count + 16
    while true {
      var key = [UInt8](repeating: Self.keyMark, count: 1 + capacity + text.count)
      let length = key.withUnsafeMutableBufferPointer {
        fs_collator_key(handle, text, text.count, $0.baseAddress?.successor(), capacity)
      }
      guard length > 0 else { throw SQLError(.outOfMemory, "out of memory in ICU") }
      if length <= capacity {
        key.removeLast(key.count - 1 - length)
        if isDeterministic { key += text }
        return .bytes(key)
      }
      try SQLLimits.checkLimit(ofLength: length)
      capacity = length
    }
  }

  /// Returns the text from which a deterministic collator has made a key.
  package func text(inKey key: [UInt8]) -> [UInt8] { Array(key.drop { $0 != 0 }.dropFirst()) }

  /// Whether `compare` may be called. Keys define the order, and under some rules ICU's direct comparison disagrees with them.
  package var comparesLikeKeys: Bool { fs_collator_compares_like_keys(handle) != 0 }

  /// Returns the order of the keys of two strings, or 0 if only their bytes can tell them apart. `keyed` must have had its key
  /// computed. Requires `comparesLikeKeys`. Throws 54000.
  package func compare(_ text: [UInt8], _ keyed: [UInt8]) throws -> Int {
    var marks = CombiningMarks()
    try Self.check(text, &marks, searchesMarks: true)
    return Int(fs_collator_compare(handle, text, text.count, keyed, keyed.count))
  }

  /// Bounds the time of a call of ICU, which cannot be interrupted (Docs/Decisions/0161). Throws 54000.
  ///
  /// Normalization only sorts combining marks. Collation and the mapping of case also search them.
  fileprivate static func check(_ text: [UInt8], _ marks: inout CombiningMarks, searchesMarks: Bool) throws {
    guard text.count > unmeasuredBytesMax else { return }
    guard text.count <= textBytesMax else {
      throw SQLError(.programLimitExceeded, "ICU cannot process a string of more than \(textBytesMax) bytes")
    }
    text.withUnsafeBytes { marks.measure($0) }
    if (searchesMarks ? marks.searchSteps : marks.sortSteps) > CombiningMarks.stepsMax { throw SQLError.tooManyMarks }
  }
}

extension SQLError {
  package static let tooManyMarks = SQLError(
    .programLimitExceeded, "the string has too many consecutive combining characters",
    hint: "Remove some of them, or separate every 30 with U+034F.")
}

/// What determines collation keys. It is stored as JSON with each key column of an index.
package struct CollatorIdentity: Codable, Equatable, Sendable {
  package let locale: String
  package let isDeterministic: Bool
  /// The version of ICU's algorithm and data. Nil for a reader that does not depend on the order of the keys.
  package var version: String?

  /// Returns this node's collator, whose version may be another one.
  package func open() throws -> Collator { try Collator(locale: locale, isDeterministic: isDeterministic) }

  /// Whether the two differ at most in their versions.
  package func hasRules(of other: CollatorIdentity?) -> Bool {
    locale == other?.locale && isDeterministic == other?.isDeterministic
  }

  /// Throws 55000 if this node has another version. `object` names what is ordered by the collator.
  package func checkVersion(of collator: Collator?, for object: String, remedy: String) throws {
    guard let version, version != collator?.identity.version else { return }
    throw SQLError(
      .objectNotInPrerequisiteState, "\(object) needs another version of the collator for locale \"\(locale)\"",
      detail: "It was built with version \(version), and this node has \(collator?.identity.version ?? "none").",
      hint: "Use a node with the same version of ICU. Or install one version on all nodes, and \(remedy).")
  }
}

/// A mapping of text that ICU provides.
package enum TextMapping: String, Sendable {
  case lower, upper, initcap, nfc, nfd, nfkc, nfkd

  /// The normal forms ignore the locale. Throws 54000 or 53200.
  package func apply(to text: [UInt8], locale: String = "") throws -> [UInt8] {
    var marks = CombiningMarks()
    try Collator.check(text, &marks, searchesMarks: self == .lower || self == .upper || self == .initcap)
    var capacity = text.count + 16
    while true {
      // ICU works on copies in UTF-16.
      try SQLLimits.checkMemory(5 * capacity)
      var result = [UInt8](repeating: 0, count: capacity)
      let length = fs_text_map(code, locale, text, text.count, &result, capacity)
      guard length >= 0 else { throw SQLError(.outOfMemory, "out of memory in ICU") }
      guard length > capacity else { return Array(result[..<length]) }
      try SQLLimits.checkLimit(ofLength: length)
      capacity = length
    }
  }

  private var code: fs_text_mapping {
    switch self {
    case .lower: FS_TEXT_LOWER
    case .upper: FS_TEXT_UPPER
    case .initcap: FS_TEXT_TITLE
    case .nfc: FS_TEXT_NFC
    case .nfd: FS_TEXT_NFD
    case .nfkc: FS_TEXT_NFKC
    case .nfkd: FS_TEXT_NFKD
    }
  }
}
