import ArgumentParser
import Testing

@testable import FSAdmin
@testable import fscluster

@Suite struct CommandNamesTests {
  private func error(_ line: String) -> CommandError? {
    do throws(CommandError) {
      try CommandNames.check(line.split(separator: " ").map { String($0) })
      return nil
    } catch { return error }
  }

  @Test(arguments: [
    ("backups list", "backup list"), ("list backups", "backup list"), ("backup lst", "backup list"),
    ("rehearse /srv/backups", "backup rehearse"), ("stauts --json", "status"), ("help backups", "backup"),
    ("tables descibe orders", "tables describe"), ("create table t", "tables create"), ("trans", "transactions"),
  ])
  func aNearMissGetsASuggestion(line: String, meant: String) {
    #expect(error(line)?.outcome == .usage)
    #expect(error(line)?.next?.hasPrefix("Did you mean `fscluster \(meant)`?") == true)
  }

  @Test func anUnrelatedWordGetsOnlyTheHelp() {
    #expect(error("jobs frobnicate")?.message == "`fscluster jobs` has no command `frobnicate`")
    #expect(error("jobs frobnicate")?.next == "`fscluster jobs --help` lists the commands.")
  }

  @Test(arguments: ["", "--version", "help", "help backup list", "get backups list", "tables --json", "dev prepare"])
  func validCommandsPass(line: String) { #expect(error(line) == nil) }

  @Test func everyCommandHasAHeading() {
    #expect(Fscluster.configuration.ungroupedSubcommands.isEmpty)
  }
}
