/// A command that advice asks an operator to copy. Any role can choose the names in it, so no name may change what it does.
///
///     AdvisedCommand("fscluster bookmarks drop", ["x; reboot"])    fscluster bookmarks drop 'x; reboot'
///     AdvisedCommand("fscluster bookmarks drop", ["--all"])        fscluster bookmarks drop -- --all
///     AdvisedCommand(calling: "pg_drop_replication_slot", "it's")  select pg_drop_replication_slot('it''s')
///
/// The fixed part is a literal, so that a name cannot be interpolated into it.
///
/// Invariant: the text has no backtick, with which advice delimits commands, and no character that a terminal would act on.
package struct AdvisedCommand: CustomStringConvertible {
  package let description: String

  /// Creates a command for a shell. An option without a value is a flag.
  package init(_ command: StaticString, _ operands: [String] = [], options: [(name: String, value: String?)] = []) {
    let named = options.map { Self.option($0.name, $0.value) }
    let words = operands.map(Self.shellWord)
    let rest = operands.contains(where: Self.looksLikeOption) ? named + ["--"] + words : words + named
    description = (["\(command)"] + rest).joined(separator: " ")
  }

  /// Creates an SQL statement that calls a function with one text.
  package init(calling function: StaticString, _ argument: String) {
    description = "select \(function)(\(Self.sqlLiteral(argument)))"
  }

  /// Returns an option with its value, for a shell.
  package static func option(_ name: String, _ value: String?) -> String {
    value.map { name + (looksLikeOption($0) ? "=" : " ") + shellWord($0) } ?? name
  }

  private static func looksLikeOption(_ word: String) -> Bool { word.utf8.first == UInt8(ascii: "-") }

  /// A word that needs escapes gets the `$'…'` of POSIX.1-2024. It has no quote inside, so it is one word for an older shell too.
  private static func shellWord(_ text: String) -> String {
    let scalars = text.unicodeScalars
    if !text.isEmpty, scalars.allSatisfy(isPlain) { return text }
    guard scalars.contains(where: needsEscape) else {
      return "'" + scalars.map { $0 == "'" ? #"'\''"# : String($0) }.joined() + "'"
    }
    let parts = scalars.map { needsEscape($0) || $0 == "'" ? octalEscapes($0) : String($0) }
    return "$'" + parts.joined() + "'"
  }

  private static func sqlLiteral(_ text: String) -> String {
    let scalars = text.unicodeScalars
    let parts = scalars.map { needsEscape($0) ? octalEscapes($0) : $0 == "'" ? "''" : String($0) }
    return (scalars.contains(where: needsEscape) ? "E'" : "'") + parts.joined() + "'"
  }

  private static func isPlain(_ scalar: Unicode.Scalar) -> Bool {
    scalar.isASCII && scalar.properties.isAlphabetic || "0123456789_-./:".unicodeScalars.contains(scalar)
  }

  /// In fish, and in SQL without `standard_conforming_strings`, a backslash can escape the closing quote.
  private static func needsEscape(_ scalar: Unicode.Scalar) -> Bool {
    scalar == "`" || scalar == "\\" || Phrase.controlsDisplay(scalar)
  }

  private static func octalEscapes(_ scalar: Unicode.Scalar) -> String {
    scalar.utf8.map { "\\\($0 >> 6)\($0 >> 3 & 7)\($0 & 7)" }.joined()
  }
}
