import FSEncoding
import Glibc

/// Prints rows to standard output as they arrive: as NDJSON, or as a table for people.
package struct RowOutput {
  /// A longer value is printed in full, but does not widen its column.
  private static let widthMax = 40

  private let isJSON: Bool
  private let file = OutputFile.standardOutput()
  /// The width of each column, which only grows. Empty until the header has been printed.
  private var widths: [Int] = []

  package init(isJSON: Bool) {
    self.isJSON = isJSON
    // A closed pipe ends the process quietly, even if the parent process ignores the signal.
    signal(SIGPIPE, SIG_DFL)
  }

  /// Prints JSON objects that all have the same members. Throws if the output cannot be written.
  package mutating func print(_ rows: [JSONPart]) throws(CommandError) {
    var bytes: [UInt8] = []
    if isJSON {
      for row in rows {
        bytes.append(contentsOf: row.text)
        bytes.append(UInt8(ascii: "\n"))
      }
    } else {
      for line in table(rows) { bytes.append(contentsOf: (line + "\n").utf8) }
    }
    try file.write(bytes)
  }

  private mutating func table(_ rows: [JSONPart]) -> [String] {
    var cells: [[String]] = rows.map { row in row.members.map { RowOutput.cell($0.value) } }
    if widths.isEmpty, let first = rows.first {
      let names = first.members.map { Pretty.printable($0.name) }
      cells.insert(names, at: 0)
      widths = names.map { _ in 0 }
    }
    for row in cells {
      for (column, cell) in zip(widths.indices, row) {
        widths[column] = max(widths[column], cell.prefix(RowOutput.widthMax).count)
      }
    }
    return cells.map(line)
  }

  private func line(_ cells: [String]) -> String {
    var line = ""
    for (cell, width) in zip(cells.dropLast(), widths) {
      line += cell + String(repeating: " ", count: max(0, width - cell.count) + 2)
    }
    return line + (cells.last ?? "")
  }

  private static func cell(_ value: JSONPart) -> String {
    value.isNull ? "NULL" : Pretty.printable(value.string ?? String(decoding: value.text, as: UTF8.self))
  }
}
