/// The parameters `DateStyle` and `IntervalStyle`, which control the text forms of dates and intervals.
package struct DateTimeStyle: Equatable, Sendable {
  package var dates = DateStyle()
  package var intervals = IntervalStyle.postgres

  /// The style of everything that is stored, and of a new session.
  package static let standard = DateTimeStyle()
}

package enum IntervalStyle: String, Sendable {
  /// `1 year 2 mons -3 days +04:05:06`
  case postgres
  /// `@ 1 year 2 mons -3 days 4 hours 5 mins 6 secs`
  case verbose = "postgres_verbose"
  /// `+1-2 -3 +4:05:06`
  case sqlStandard = "sql_standard"
  /// `P1Y2M-3DT4H5M6S`
  case iso8601 = "iso_8601"
}

package struct DateStyle: Equatable, Sendable {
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

  package init() {}

  init(format: Format, order: Order) {
    self.format = format
    self.order = order
  }

  /// The value that SHOW gives.
  package var name: String { "\(format.rawValue), \(order.rawValue)" }

  /// Applies a value of the parameter, which names a format, an order or both. Returns nil if it is invalid.
  package func applying(_ setting: String) -> DateStyle? {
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

/// A session's context with UTC, the standard style and exact floating-point numbers, for text that other sessions will read or have written.
package final class StandardStyleContext: TypeContext {
  private let base: any TypeContext

  package init(_ base: any TypeContext) { self.base = base }

  package var dateTimeStyle: DateTimeStyle { .standard }
  package var timeZone: SQLTimeZone { .utc }
  package var extraFloatDigits: Int { 1 }
  package var transactionTime: Int64 { base.transactionTime }
  package func charge(work: Int) { base.charge(work: work) }
  package func noteValue(bytes: Int) { base.noteValue(bytes: bytes) }
  package func leaveLane() { base.leaveLane() }
  package func oid(named name: String, as type: SQLType) throws -> OID { try base.oid(named: name, as: type) }
  package func name(of oid: OID, as type: SQLType) throws -> String? { try base.name(of: oid, as: type) }
}
