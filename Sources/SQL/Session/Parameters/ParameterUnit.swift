import FSSQLTypes

/// The unit in which a numeric parameter is counted. A value may be written in any unit of the same kind.
package struct ParameterUnit: Sendable {
  private typealias Unit = (name: String, size: Double)

  /// Largest first.
  private let alternatives: [Unit]
  private let size: Double

  private static let times: [Unit] = [
    ("d", 86_400e6), ("h", 3_600e6), ("min", 60e6), ("s", 1e6), ("ms", 1e3), ("us", 1),
  ]
  private static let sizes: [Unit] = [("TB", 0x1p40), ("GB", 0x1p30), ("MB", 0x1p20), ("kB", 0x1p10), ("B", 1)]

  static let milliseconds = ParameterUnit("ms")
  static let kilobytes = ParameterUnit("kB")

  /// The name is that of `pg_settings.unit`, and nil for a plain number.
  package init(_ name: String?) {
    alternatives = name.map { $0.hasSuffix("B") ? Self.sizes : Self.times } ?? []
    size = name == "8kB" ? 8_192 : alternatives.first { $0.name == name }?.size ?? 1
  }

  /// Reads a value such as `1.5 GB`. Returns nil unless it is a finite number.
  func number(in value: String) -> Double? {
    let text = Array(Array(value.utf8).trimmed)
    let letterCount = text.reversed().prefix { $0.isLetter }.count
    let name = String(utf8: text.suffix(letterCount))
    guard let count = Double(String(utf8: Array(text.dropLast(letterCount)).trimmed)),
      let written = name.isEmpty ? size : alternatives.first(where: { $0.name == name })?.size
    else { return nil }
    return (count * written).isFinite ? count * written / size : nil
  }

  /// Writes a positive number in the largest unit that divides it.
  func text(of number: Double) -> String {
    let total = number * size
    guard number > 0, let unit = alternatives.first(where: { total.truncatingRemainder(dividingBy: $0.size) == 0 })
    else { return Self.digits(number) }
    return Self.digits(total / unit.size) + unit.name
  }

  /// Converts a canonical value to a plain number, as `pg_settings` shows it. Any other value stays as it is.
  package func plainText(of value: String) -> String {
    alternatives.isEmpty ? value : number(in: value).map(Self.digits) ?? value
  }

  private static func digits(_ number: Double) -> String { Int(exactly: number).map { String($0) } ?? String(number) }
}
