import Foundation
import Synchronization

/// The two output streams. Results go to standard output, everything else to standard error.
enum Console {
  /// Collects the output instead of printing it, for callers that run a command in their own process.
  final class Capture: Sendable {
    private let written = Mutex<[Int32: [UInt8]]>([:])

    fileprivate func add(_ bytes: [UInt8], _ descriptor: Int32) {
      written.withLock { $0[descriptor, default: []] += bytes }
    }

    func text(_ descriptor: Int32) -> String {
      String(decoding: written.withLock { $0[descriptor] ?? [] }, as: UTF8.self)
    }
  }

  @TaskLocal static var capture: Capture?

  private static let outputErrorNumber = Atomic<Int32>(0)

  /// Throws if a write to standard output has failed, so that a truncated result does not pass for a complete one.
  static func checkOutput() throws(CommandError) {
    let number = outputErrorNumber.load(ordering: .relaxed)
    guard number == 0 else { throw .failed("cannot write standard output: \(String(cString: strerror(number)))") }
  }

  static func out(_ line: String) { write(Array((line + "\n").utf8), to: 1) }
  static func note(_ line: String) { write(Array((line + "\n").utf8), to: 2) }

  /// Writes all bytes, continuing after short writes. A closed pipe deliberately ends the process with SIGPIPE.
  static func write(_ bytes: [UInt8], to descriptor: Int32) {
    if let capture { return capture.add(bytes, descriptor) }
    var done = 0
    while done < bytes.count {
      let count = bytes.withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress.map { $0 + done }, $0.count - done) }
      if count < 0, errno == EINTR { continue }
      if count < 0, descriptor == 1 {
        let number = errno
        outputErrorNumber.store(number, ordering: .relaxed)
      }
      guard count > 0 else { return }
      done += count
    }
  }

  static var errorIsTerminal: Bool { isatty(2) == 1 }

  /// Asks the operator to confirm a dangerous change by typing `word`. Throws `noTerminalError` if there is no
  /// terminal.
  static func confirm(by word: String, _ question: String, orThrow noTerminalError: CommandError) throws(CommandError) {
    guard isatty(0) == 1, errorIsTerminal, capture == nil else { throw noTerminalError }
    note(question)
    guard readLine() == word else { throw .usage("not confirmed: nothing was changed") }
  }
  static var outputIsTerminal: Bool { isatty(1) == 1 }

  /// The width of the terminal on standard error, or 80 if it is unknown.
  static var width: Int {
    var size = winsize()
    guard ioctl(2, UInt(TIOCGWINSZ), &size) == 0, size.ws_col > 20 else { return 80 }
    return Int(size.ws_col)
  }

  /// Encodes a value as one line of JSON, with sorted snake-case keys.
  static func json(_ value: some Encodable) -> String {
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
    encoder.keyEncodingStrategy = .convertToSnakeCase
    guard let bytes = try? encoder.encode(value) else { return "{}" }
    return String(decoding: bytes, as: UTF8.self)
  }
}

/// Formats numbers, durations and tables for people.
enum Pretty {
  /// Formats `1234567` as `1 234 567`.
  static func count(_ number: Int) -> String {
    let digits = String(number.magnitude)
    var text = ""
    for (position, digit) in digits.enumerated() {
      if position > 0, (digits.count - position) % 3 == 0 { text.append(" ") }
      text.append(digit)
    }
    return number < 0 ? "-" + text : text
  }

  /// Formats a count with its noun: `1 line`, `2 345 lines`.
  static func count(_ number: Int, _ noun: String) -> String { "\(count(number)) \(noun)\(number == 1 ? "" : "s")" }

  static func bytes(_ number: UInt64) -> String {
    let units = ["B", "KiB", "MiB", "GiB", "TiB"]
    var value = Double(number)
    var unit = 0
    while value >= 1024, unit + 1 < units.count {
      value /= 1024
      unit += 1
    }
    return unit == 0 ? "\(number) B" : String(format: "%.1f %@", value, units[unit])
  }

  /// Formats `75` as `1 min 15 s`.
  static func seconds(_ seconds: Double) -> String {
    if seconds < 60 { return String(format: seconds < 10 ? "%.1f s" : "%.0f s", seconds) }
    let whole = Int(seconds.rounded())
    if whole < 3600 { return "\(whole / 60) min \(whole % 60) s" }
    return "\(whole / 3600) h \(whole % 3600 / 60) min"
  }

  /// Replaces control characters with `\xNN`, so that a table name cannot break a line or send commands to the terminal.
  static func printable(_ text: String) -> String {
    text.unicodeScalars.map {
      $0.properties.generalCategory == .control ? String(format: "\\x%02X", $0.value) : String($0)
    }.joined()
  }

  /// Aligns rows in columns that are two spaces apart. `right` lists the columns to right-align.
  static func table(_ rows: [[String]], right: Set<Int> = []) -> [String] {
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
