/// A collation. All of them sort by code point, so they differ only in which characters are letters.
/// The raw values are the names in `pg_collation`, and are stored in the catalog.
package enum Collation: String, Codable, CaseIterable, Sendable {
  /// That of the database.
  case `default`
  case c = "C"
  case posix = "POSIX"
  case ucsBasic = "ucs_basic"
  case utf8 = "C.utf8"

  /// Returns the collation that values of a type have by default, or nil if the type is not collatable.
  package init?(of type: SQLType) {
    let base = type.element ?? type
    guard base.category == .string else { return nil }
    self = base == .name ? .c : .default
  }

  package var oid: OID {
    switch self {
    case .default: 100
    case .c: 950
    case .posix: 951
    case .ucsBasic: 12_340
    case .utf8: 12_341
    }
  }

  /// Nil if the database decides.
  package var letters: Letters? { self == .default ? nil : self == .utf8 ? .unicode : .ascii }

  /// The clause that selects it, with a leading space.
  package var clause: String { " COLLATE " + Quoting.identifier(rawValue) }

  /// Throws 42804 unless values of this type can have a collation.
  package static func check(appliesTo type: SQLType) throws {
    guard Collation(of: type) != nil else {
      throw SQLError(.datatypeMismatch, "collations are not supported by type \(type.displayName)")
    }
  }
}

/// The characters that count as letters and have a case, which is what `LC_CTYPE` decides.
package enum Letters: CaseIterable, Sendable {
  case ascii, unicode

  package func lowercased(_ text: [UInt8]) -> [UInt8] { self == .ascii ? text.map(\.lowercased) : text.lowercasedText }

  package func uppercased(_ text: [UInt8]) -> [UInt8] { [UInt8](scalars: text.scalars.map(uppercased)) }

  /// Gives each run of letters and digits an initial capital, and changes its other letters to lower case.
  package func capitalized(_ text: [UInt8]) -> [UInt8] {
    var isInWord = false
    let scalars = text.scalars.map { scalar in
      defer { isInWord = covers(scalar) && scalar.properties.isAlphabetic || ("0"..."9").contains(scalar) }
      return isInWord ? lowercased(scalar) : uppercased(scalar)
    }
    return [UInt8](scalars: scalars)
  }

  private func covers(_ scalar: Unicode.Scalar) -> Bool { self == .unicode || scalar.isASCII }
  private func lowercased(_ scalar: Unicode.Scalar) -> Unicode.Scalar { covers(scalar) ? scalar.lowercased : scalar }
  private func uppercased(_ scalar: Unicode.Scalar) -> Unicode.Scalar { covers(scalar) ? scalar.uppercased : scalar }
}

/// The locale of a database, as `pg_database` reports it.
package struct DatabaseLocale: Codable, Hashable, Sendable {
  package var collate = DatabaseLocale.unicode
  package var ctype = DatabaseLocale.unicode

  package init() {}

  package static let unicode = "C.UTF-8"

  package var letters: Letters { ctype == Collation.c.rawValue ? .ascii : .unicode }

  /// Returns the name under which a locale is stored. Throws 0A000 unless the locale sorts by code point.
  package static func canonicalName(_ name: String, at location: Int) throws -> String {
    if name == Collation.c.rawValue || name == Collation.posix.rawValue { return Collation.c.rawValue }
    guard name == unicode || name == Collation.utf8.rawValue else {
      throw SQLError.unsupported("the locale \"\(name)\"", hint: "Use 'C.UTF-8' or 'C'.", at: location)
    }
    return name
  }
}
