/// A reference to a row of `pg_collation`. Its `CollationDefinition` is in the catalog.
///
/// It is stored as its OID, or as its name if it is one of `basic`.
package struct Collation: Codable, Hashable, Sendable {
  package let oid: OID

  package init(oid: OID) { self.oid = oid }

  /// That of the database.
  package static var `default`: Collation { Collation(oid: 100) }
  package static var c: Collation { Collation(oid: 950) }
  /// That of a column which is computed from values with different collations. It is never stored.
  package static var indeterminate: Collation { Collation(oid: 0) }

  /// The collations that do not depend on ICU.
  package static let basic: [(oid: OID, name: String, locale: String)] = [
    (100, "default", "C"), (950, "C", "C"), (951, "POSIX", "POSIX"), (12_340, "ucs_basic", "C"),
    (12_341, "C.utf8", "C.utf8"),
  ]

  /// Returns the collation that values of a type have by default, or nil if the type is not collatable.
  package init?(of type: SQLType) {
    let base = type.element ?? type
    guard base.category == .string else { return nil }
    self = base == .name ? .c : .default
  }

  package init(from decoder: any Decoder) throws {
    let name = try? String(from: decoder)
    oid = try Self.basic.first { $0.name == name }?.oid ?? OID(from: decoder)
  }

  package func encode(to encoder: any Encoder) throws {
    guard let name = Self.basic.first(where: { $0.oid == oid })?.name else { return try oid.encode(to: encoder) }
    try name.encode(to: encoder)
  }

  /// The OID if a user has created the collation, and so can drop it.
  package var dependency: OID? { oid >= 16_384 ? oid : nil }

  /// Throws 42804 unless values of this type can have a collation.
  package static func check(appliesTo type: SQLType) throws {
    guard Collation(of: type) != nil else {
      throw SQLError(.datatypeMismatch, "collations are not supported by type \(type.displayName)")
    }
  }
}

/// The characters that count as letters and have a case, which is what `LC_CTYPE` decides.
package enum Letters: CaseIterable, Sendable {
  case ascii
  /// Those of Unicode. The two differ only in the character classes of regular expressions, which are the C library's or ICU's.
  case unicode, icu

  package func lowercased(_ text: [UInt8]) -> [UInt8] { self == .ascii ? text.lowercasedASCII : text.lowercasedText }

  package func uppercased(_ text: [UInt8]) -> [UInt8] {
    text.isPlainASCII ? text.mappingBytes { $0.uppercased } : [UInt8](scalars: text.scalars.map(uppercased))
  }

  /// Gives each run of letters and digits an initial capital, and changes its other letters to lower case.
  package func capitalized(_ text: [UInt8]) -> [UInt8] {
    var isInWord = false
    guard !text.isPlainASCII else {
      return text.mappingBytes { byte in
        defer { isInWord = byte.isLetter || byte.isDigit }
        return isInWord ? byte.lowercased : byte.uppercased
      }
    }
    let scalars = text.scalars.map { scalar in
      defer { isInWord = covers(scalar) && scalar.properties.isAlphabetic || ("0"..."9").contains(scalar) }
      return isInWord ? lowercased(scalar) : uppercased(scalar)
    }
    return [UInt8](scalars: scalars)
  }

  private func covers(_ scalar: Unicode.Scalar) -> Bool { self != .ascii || scalar.isASCII }
  private func lowercased(_ scalar: Unicode.Scalar) -> Unicode.Scalar { covers(scalar) ? scalar.lowercased : scalar }
  private func uppercased(_ scalar: Unicode.Scalar) -> Unicode.Scalar { covers(scalar) ? scalar.uppercased : scalar }
}

/// The locale of a database or a collation.
package struct TextLocale: Codable, Hashable, Sendable {
  /// Names in the style of the C library, such as `C` or `en_US.UTF-8`.
  package var collate = TextLocale.unicode
  package var ctype = TextLocale.unicode
  /// Set if the provider is ICU. It overrides the other two.
  package var icu: String?

  package init() {}

  package init(libc name: String) {
    collate = name
    ctype = name
  }

  package init(icu: String) { self.icu = icu }

  package static let unicode = "C.UTF-8"

  package var letters: Letters { icu != nil ? .icu : ctype == "C" || ctype == "POSIX" ? .ascii : .unicode }

  /// The locale of ICU by which text sorts. Nil if it sorts by code point.
  package var order: String? { icu ?? Self.languageTag(of: collate) }

  package func behaves(like other: TextLocale) -> Bool {
    letters == other.letters && order == other.order && icu == other.icu
  }

  /// Returns `en-US` for `en_US` and for `en_US.UTF-8`. Returns nil for a name of another form, or an unknown locale.
  package static func languageTag(of name: String) -> String? {
    let parts = withoutEncoding(name).split(separator: "_", omittingEmptySubsequences: false)
    guard parts.count == 2 else { return nil }
    let tag = parts.joined(separator: "-")
    return LanguageTags.regional.position(of: tag) == nil ? nil : tag
  }

  /// Whether this is the name of a locale in the style of the C library.
  package static func exists(_ name: String) -> Bool {
    name == "POSIX" || withoutEncoding(name) == "C" || languageTag(of: name) != nil
  }

  private static func withoutEncoding(_ name: String) -> Substring {
    let suffix = [".utf-8", ".utf8"].first { name.asciiLowercased.hasSuffix($0) }
    return name.dropLast(suffix?.count ?? 0)
  }
}

/// The rules of a collation. It is stored as JSON, so renaming a property changes the format.
package struct CollationDefinition: Codable, Equatable, Sendable {
  package var locale: TextLocale
  /// Whether only identical strings are equal.
  package var isDeterministic = true
  /// What `pg_collation` reports. Each index records the version on which it relies by itself.
  package var version: String?

  package init(_ locale: TextLocale) { self.locale = locale }

  /// Returns nil if text sorts by code point. Throws 22023 if ICU rejects the locale.
  package func makeCollator() throws -> Collator? {
    try locale.order.map { try Collator(locale: $0, isDeterministic: isDeterministic) }
  }
}
