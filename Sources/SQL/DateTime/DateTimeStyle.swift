import FSTables

/// The parameters `DateStyle` and `IntervalStyle`, which control the text forms of dates and intervals.
struct DateTimeStyle: Equatable, Sendable {
  var dates = DateStyle()
  var intervals = IntervalStyle.postgres

  /// The style of everything that is stored, and of a new session.
  static let standard = DateTimeStyle()
}

enum IntervalStyle: String, Sendable {
  /// `1 year 2 mons -3 days +04:05:06`
  case postgres
  /// `@ 1 year 2 mons -3 days 4 hours 5 mins 6 secs`
  case verbose = "postgres_verbose"
  /// `+1-2 -3 +4:05:06`
  case sqlStandard = "sql_standard"
  /// `P1Y2M-3DT4H5M6S`
  case iso8601 = "iso_8601"
}

struct DateStyle: Equatable, Sendable {
  enum Format: String {
    /// `2024-03-05 07:08:09+01`
    case iso = "ISO"
    /// `03/05/2024 07:08:09 CET`
    case sql = "SQL"
    /// `Tue Mar 05 07:08:09 2024 CET`
    case postgres = "Postgres"
    /// `05.03.2024 07:08:09 CET`
    case german = "German"
  }

  /// The order of the fields in ambiguous input, and in the formats SQL and Postgres.
  enum Order: String {
    case monthFirst = "MDY"
    case dayFirst = "DMY"
    case yearFirst = "YMD"
  }

  var format = Format.iso
  var order = Order.monthFirst

  /// The value that SHOW gives.
  var name: String { "\(format.rawValue), \(order.rawValue)" }

  /// Applies a value of the parameter, which names a format, an order or both. Returns nil if it is invalid.
  func applying(_ setting: String) -> DateStyle? {
    guard let words = Quoting.identifiers(in: setting, separator: ",")?.map(\.asciiLowercased) else { return nil }
    var formats: [Format] = []
    var orders: [Order] = []
    for word in words where word != "default" {
      switch word {
      case "iso": formats.append(.iso)
      case "sql": formats.append(.sql)
      case "german": formats.append(.german)
      case _ where word.hasPrefix("postgres"): formats.append(.postgres)
      case "ymd": orders.append(.yearFirst)
      case _ where word == "dmy" || word.hasPrefix("euro"): orders.append(.dayFirst)
      case _ where word == "mdy" || word == "us" || word.hasPrefix("noneuro"): orders.append(.monthFirst)
      default: return nil
      }
    }
    guard Set(formats).count <= 1, Set(orders).count <= 1 else { return nil }
    let base = words.contains("default") ? DateStyle() : self
    return DateStyle(
      format: formats.first ?? base.format, order: orders.first ?? (formats.first == .german ? .dayFirst : base.order))
  }
}

/// A session's context with the standard style, for text that other sessions will read or have written.
final class StandardStyleContext: TypeContext {
  private let base: any TypeContext

  init(_ base: any TypeContext) { self.base = base }

  var dateTimeStyle: DateTimeStyle { .standard }
  var timeZone: SQLTimeZone { base.timeZone }
  var extraFloatDigits: Int { base.extraFloatDigits }
  var transactionTime: Int64 { base.transactionTime }
  func oid(named name: String, as type: SQLType) throws -> OID { try base.oid(named: name, as: type) }
  func name(of oid: OID, as type: SQLType) throws -> String? { try base.name(of: oid, as: type) }
  func require(_ version: ClusterVersion, for feature: String) throws { try base.require(version, for: feature) }
}
