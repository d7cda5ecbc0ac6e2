import ArgumentParser
import FSAdmin
import FSEncoding

/// Rejects an unknown command, and suggests the ones that the user may have meant.
///
/// ArgumentParser only reports an "unexpected argument", or prints the parent's help. No command with subcommands takes other
/// arguments than options, so each leading word must name a subcommand.
enum CommandNames {
  private typealias Command = any ParsableCommand.Type

  private static let suggestionsMax = 3

  /// Throws a usage error unless the leading words of `arguments`, which exclude the program's name, name a command.
  static func check(_ arguments: [String]) throws(CommandError) {
    var words = arguments.prefix { !$0.hasPrefix("-") }
    var path = "fscluster"
    var command: Command = Fscluster.self
    if words.first == "help" { words.removeFirst() }
    while !command.configuration.subcommands.isEmpty, let word = words.popFirst() {
      guard let named = command.configuration.subcommands.first(where: { $0._commandName == word }) else {
        let meant = suggestions(for: word, followedBy: words.first, in: command).map { "`\(path) \($0)`" }
        let list = "`\(path) --help` lists the commands."
        throw .usage(
          "`\(path)` has no command `\(Pretty.printable(word))`",
          next: meant.isEmpty ? list : "Did you mean \(meant.joined(separator: " or "))? \(list)")
      }
      path += " " + word
      command = named
    }
  }

  /// Returns commands below `parent`, each as its words.
  private static func suggestions(for word: String, followedBy next: String?, in parent: Command) -> [String] {
    let all = visibleSubcommands(of: parent)
    // The words are in the wrong order, as in `list backups`.
    if let next, let owner = nearest(to: next, among: all).first(where: { has($0, subcommand: word) }) {
      return ["\(owner._commandName) \(word)"]
    }
    // The first word is missing, as in `rehearse`.
    let owners = all.filter { has($0, subcommand: word) }
    guard owners.isEmpty else {
      return owners.count > suggestionsMax ? [] : owners.map { "\($0._commandName) \(word)" }
    }
    return nearest(to: word, among: all).prefix(suggestionsMax).map { (command: Command) -> String in
      guard let next, let inner = nearest(to: next, among: visibleSubcommands(of: command)).first else {
        return command._commandName
      }
      return "\(command._commandName) \(inner._commandName)"
    }
  }

  /// Returns the commands whose names differ least from `word`, if they differ little or begin with it.
  private static func nearest(to word: String, among commands: [Command]) -> [Command] {
    let typed = word.lowercased()
    let distanceMax = typed.utf8.count < 4 ? 1 : 2
    let distances: [Int] = commands.map { (command: Command) -> Int in
      let distance = editDistance(from: command._commandName, to: typed)
      let isBeginning = typed.utf8.count >= 3 && command._commandName.hasPrefix(typed)
      let isTransposed = command._commandName.utf8.sorted() == typed.utf8.sorted()
      return isBeginning || isTransposed ? min(distance, 1) : distance
    }
    guard let least = distances.min(), least <= distanceMax else { return [] }
    return commands.indices.filter { distances[$0] == least }.map { commands[$0] }
  }

  private static func has(_ command: Command, subcommand name: String) -> Bool {
    visibleSubcommands(of: command).contains { $0._commandName == name }
  }

  private static func visibleSubcommands(of command: Command) -> [Command] {
    command.configuration.subcommands.filter { $0.configuration.shouldDisplay }
  }
}
