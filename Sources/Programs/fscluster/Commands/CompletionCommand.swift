import ArgumentParser
import FSAdmin

/// `fscluster completion SHELL`: prints the script that ArgumentParser generates from the commands and options.
struct CompletionCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "completion", abstract: "Print a shell completion script.",
    discussion: "Example: source <(fscluster completion bash)")

  enum Shell: String, CaseIterable, ExpressibleByArgument {
    case bash, zsh, fish
  }

  @Argument(help: "The shell.") var shell: Shell

  func run() throws(CommandError) {
    let target: CompletionShell =
      switch shell {
      case .bash: .bash
      case .zsh: .zsh
      case .fish: .fish
      }
    try OutputFile.standardOutput().write(Array((Fscluster.completionScript(for: target) + "\n").utf8))
  }
}
