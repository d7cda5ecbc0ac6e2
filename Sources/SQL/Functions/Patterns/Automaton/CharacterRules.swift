import FSSQLTypes

/// The name in `[[:name:]]`.
enum CharacterClass: String, CaseIterable, Sendable {
  case alnum, alpha, ascii, blank, cntrl, digit, graph, lower, print, punct, space, upper, word, xdigit
}

/// The character classes and the case mappings of a kind of locale.
///
/// They come from `CharacterTables`, and so do not depend on the libraries of the host.
final class CharacterRules: Sendable {
  /// Maps each code point to one code point.
  struct CaseMapping: Sendable {
    /// The code points that change, in ascending order, and their images.
    private var points: [UInt32] = []
    private var images: [UInt32] = []

    fileprivate init(_ table: String, below end: UInt32) {
      let numbers = decode(table)
      var point = 0
      for position in stride(from: 0, to: numbers.count, by: 2) {
        point += numbers[position]
        guard point < end else { break }
        points.append(UInt32(point))
        images.append(UInt32(point + numbers[position + 1]))
      }
    }

    func image(of point: UInt32) -> UInt32 { images(in: point...point).first ?? point }

    /// Returns the images of those code points in a range that change.
    func images(in range: ClosedRange<UInt32>) -> ArraySlice<UInt32> {
      let start = range.lowerBound == 0 ? 0 : points.count(atMost: range.lowerBound - 1)
      return images[start..<points.count(atMost: range.upperBound)]
    }
  }

  let lowercase: CaseMapping
  let uppercase: CaseMapping
  /// Never iterated.
  private let classes: [CharacterClass: CodePointSet]

  private static let ascii = CharacterRules(CharacterTables.libc, below: 0x80)
  private static let libc = CharacterRules(CharacterTables.libc, below: CodePointSet.end)
  private static let icu = CharacterRules(CharacterTables.icu, below: CodePointSet.end)

  static func of(_ letters: Letters) -> CharacterRules {
    switch letters {
    case .ascii: ascii
    case .unicode: libc
    case .icu: icu
    }
  }

  private init(_ tables: [CharacterClass: String], below end: UInt32) {
    func members(of name: CharacterClass) -> CodePointSet {
      switch name {
      // PostgreSQL defines the first four for all locales.
      case .ascii: return CodePointSet([0..<0x80])
      case .blank: return CodePointSet("\t").union(CodePointSet(" "))
      case .cntrl: return CodePointSet([0..<0x20, 0x7F..<0xA0])
      case .xdigit: return CodePointSet([0x30..<0x3A, 0x41..<0x47, 0x61..<0x67])
      case .alnum: return members(of: .alpha).union(members(of: .digit))
      case .word: return members(of: .alnum).union(CodePointSet("_"))
      case .alpha, .digit, .graph, .lower, .print, .punct, .space, .upper:
        var boundary: UInt32 = 0
        var boundaries: [UInt32] = []
        for length in decode(tables[name] ?? "") {
          boundary += UInt32(length)
          guard boundary < end else { break }
          boundaries.append(boundary)
        }
        return CodePointSet(boundaries: boundaries.count % 2 == 0 ? boundaries : boundaries + [end])
      }
    }
    classes = Dictionary(uniqueKeysWithValues: CharacterClass.allCases.map { ($0, members(of: $0)) })
    lowercase = CaseMapping(CharacterTables.lowercase, below: end)
    uppercase = CaseMapping(CharacterTables.uppercase, below: end)
  }

  subscript(name: CharacterClass) -> CodePointSet {
    guard let members = classes[name] else { preconditionFailure("each class has members") }
    return members
  }
}

private func decode(_ table: String) -> [Int] {
  table.utf8.split { $0 <= UInt8(ascii: " ") }.compactMap { Int(Substring($0), radix: 16) }
}
