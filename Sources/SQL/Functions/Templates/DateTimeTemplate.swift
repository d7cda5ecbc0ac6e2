import FSSQLTypes

/// A template such as `YYYY-MM-DD HH24:MI:SS` (PostgreSQL's manual, table 9.26). `DateTimeFormatter` writes values with it,
/// and `DateTimeTemplateReader` reads them.
struct DateTimeTemplate {
  enum Pattern: Equatable {
    case hour12, hour24, minute, second, secondOfDay, millisecond, microsecond
    case fraction(digits: Int)
    case meridiem(hasPeriods: Bool)
    case era(hasPeriods: Bool)
    case century, yearWithComma
    /// The last digits of the year. Four stands for all of them.
    case year(digits: Int)
    case isoYear(digits: Int)
    case quarter, month, romanMonth
    case monthName(isShort: Bool)
    case weekOfYear, weekOfMonth, isoWeek
    case dayOfYear, isoDayOfYear, day, weekday, isoWeekday, julianDay
    case weekdayName(isShort: Bool)
    case zoneAbbreviation, offset, offsetHours, offsetMinutes
    /// `FX`, after which input must match the template's spaces and separators.
    case fixedFormat
  }

  struct Field {
    let pattern: Pattern
    let spelling: String
    let letterCase: LetterCase
    /// The prefix `FM`, which suppresses padding.
    var isCompact = false
    /// The prefix `TM`. The names stay English, as in the locale C, but are not padded.
    var isTranslated = false
    /// The suffix `TH` or `th`.
    var ordinal: LetterCase?
  }

  enum Item {
    case field(Field)
    /// A space or a punctuation mark outside quotes.
    case separator(UInt8)
    /// Any other character.
    case literal(ArraySlice<UInt8>)
  }

  private(set) var items: [Item] = []
  /// Whether all text outside patterns and quotes consists of the separators of the SQL standard.
  private(set) var isStandard = true

  /// Throws 54000 if the template is too long.
  init(_ template: [UInt8]) throws {
    var scanner = try TemplateScanner(template)
    while !scanner.isAtEnd {
      let isCompact = scanner.take("FM") || scanner.take("fm")
      let isTranslated = !isCompact && (scanner.take("TM") || scanner.take("tm"))
      if var field = Self.fields.first(where: { scanner.take($0.spelling) }) {
        field.isCompact = isCompact
        field.isTranslated = isTranslated
        field.ordinal = scanner.take("TH") ? .upper : scanner.take("th") ? .lower : nil
        // PostgreSQL reserves the suffix SP for spelled numbers, and ignores it.
        if field.ordinal == nil { _ = scanner.take("SP") }
        items.append(.field(field))
      } else if let characters = scanner.takeQuoted() {
        items += characters.map(Item.literal)
      } else if case let character = scanner.takeLiteral(), let first = character.first {
        if !" -./,':;".utf8.contains(first) { isStandard = false }
        items.append(first.isSpace || first.isPunctuation ? .separator(first) : .literal(character))
      }
    }
  }

  /// All spellings of all patterns. Longer ones come before their prefixes.
  private static let fields: [Field] = {
    var fields: [Field] = []
    func add(_ spellings: String, _ pattern: Pattern) {
      for spelling in spellings.split(separator: " ").map(String.init) {
        let upper = spelling.uppercased()
        fields.append(Field(pattern: pattern, spelling: upper, letterCase: .upper))
        fields.append(Field(pattern: pattern, spelling: spelling.asciiLowercased, letterCase: .lower))
        if spelling != upper { fields.append(Field(pattern: pattern, spelling: spelling, letterCase: .capitalized)) }
      }
    }
    add("HH HH12", .hour12)
    add("HH24", .hour24)
    add("MI", .minute)
    add("SS", .second)
    add("SSSS SSSSS", .secondOfDay)
    add("MS", .millisecond)
    add("US", .microsecond)
    for digits in 1...6 { add("FF\(digits)", .fraction(digits: digits)) }
    add("AM PM", .meridiem(hasPeriods: false))
    add("A.M. P.M.", .meridiem(hasPeriods: true))
    add("AD BC", .era(hasPeriods: false))
    add("A.D. B.C.", .era(hasPeriods: true))
    add("CC", .century)
    add("Y,YYY", .yearWithComma)
    for digits in 1...4 {
      add(String(repeating: "Y", count: digits), .year(digits: digits))
      add("I" + String(repeating: "Y", count: digits - 1), .isoYear(digits: digits))
    }
    add("Q", .quarter)
    add("MM", .month)
    add("RM", .romanMonth)
    add("Month", .monthName(isShort: false))
    add("Mon", .monthName(isShort: true))
    add("WW", .weekOfYear)
    add("W", .weekOfMonth)
    add("IW", .isoWeek)
    add("DDD", .dayOfYear)
    add("IDDD", .isoDayOfYear)
    add("DD", .day)
    add("D", .weekday)
    add("ID", .isoWeekday)
    add("J", .julianDay)
    add("Day", .weekdayName(isShort: false))
    add("Dy", .weekdayName(isShort: true))
    add("TZ", .zoneAbbreviation)
    add("OF", .offset)
    add("TZH", .offsetHours)
    add("TZM", .offsetMinutes)
    add("FX", .fixedFormat)
    return fields.sorted { $0.spelling.utf8.count > $1.spelling.utf8.count }
  }()
}
