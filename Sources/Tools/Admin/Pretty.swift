/// Formats numbers, durations and tables for people.
package enum Pretty {
  /// Formats `1234567` as `1 234 567`.
  package static func count(_ number: Int) -> String {
    let digits = String(number.magnitude)
    var text = ""
    for (position, digit) in digits.enumerated() {
      if position > 0, (digits.count - position) % 3 == 0 { text.append(" ") }
      text.append(digit)
    }
    return number < 0 ? "-" + text : text
  }

  /// Formats a count with its noun: `1 line`, `2 345 lines`.
  package static func count(_ number: Int, _ noun: String) -> String {
    "\(count(number)) \(noun)\(number == 1 ? "" : "s")"
  }

  package static func bytes(_ number: UInt64) -> String {
    let units = ["B", "KiB", "MiB", "GiB", "TiB"]
    var value = Double(number)
    var unit = 0
    while value >= 1024, unit + 1 < units.count {
      value /= 1024
      unit += 1
    }
    return unit == 0 ? "\(number) B" : String(printf: "%.1f ", value) + units[unit]
  }

  /// Formats `75` as `1 min 15 s`.
  package static func seconds(_ seconds: Double) -> String {
    if seconds < 60 { return String(printf: seconds < 10 ? "%.1f s" : "%.0f s", seconds) }
    let whole = Int(seconds.rounded())
    if whole < 3600 { return "\(whole / 60) min \(whole % 60) s" }
    return "\(whole / 3600) h \(whole % 3600 / 60) min"
  }

  /// Replaces control characters with `\xNN`, so that a table name cannot break a line or send commands to the terminal.
  package static func printable(_ text: String) -> String {
    text.unicodeScalars.map {
      $0.properties.generalCategory == .control ? String(printf: "\\x%02X", $0.value) : String($0)
    }.joined()
  }

  /// Like `table`, with a header. Without rows, the sentence `ifEmpty` replaces the header.
  package static func listing(_ header: [String], _ rows: [[String]], right: Set<Int> = [], ifEmpty: String) -> [String]
  {
    rows.isEmpty ? [ifEmpty] : table([header] + rows, right: right)
  }

  /// Aligns rows in columns that are two spaces apart. `right` lists the columns to right-align.
  package static func table(_ rows: [[String]], right: Set<Int> = []) -> [String] {
    let rows = rows.map { $0.map(printable) }
    let columns = rows.map(\.count).max() ?? 0
    let widths = (0..<columns).map { column in rows.map { $0.count > column ? $0[column].count : 0 }.max() ?? 0 }
    return rows.map { row in
      var line = ""
      for (column, cell) in row.enumerated() {
        let padding = String(repeating: " ", count: widths[column] - cell.count)
        line += right.contains(column) ? padding + cell : cell + padding
        if column + 1 < row.count { line += "  " }
      }
      while line.last == " " { line.removeLast() }
      return line
    }
  }
}
