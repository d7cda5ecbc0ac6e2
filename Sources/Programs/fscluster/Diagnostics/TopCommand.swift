import ArgumentParser
import FSAdmin
import FileStoreClient
import Glibc

/// `fscluster top`: a view of the cluster's load that refreshes until it is interrupted.
struct TopCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "top", abstract: "Show the load and the running statements, live.",
    discussion: "The view refreshes until you press Ctrl-C. Only the list of statements needs a quorum.")

  @Option(help: ArgumentHelp("Seconds between refreshes, from 1 to 30.", valueName: "seconds")) var interval = 2
  @Flag(help: "Print one view and exit.") var once = false
  @Flag(help: "Print each view as one line of JSON.") var json = false
  @OptionGroup var connection: ConnectionOptions

  private static let statementsTimeoutMilliseconds: UInt32 = 2000

  func validate() throws {
    guard (1...30).contains(interval) else { throw ValidationError("--interval must be from 1 to 30.") }
  }

  func run() throws(CommandError) {
    let surveyor = try NodeSurveyor(connection.clientConfiguration())
    // The first survey makes the nodes start to sample their requests.
    _ = try surveyor.survey()
    sleep(1)
    while true {
      do throws(CommandError) {
        let survey = try surveyor.survey()
        let view = TopView(survey, statements: statements(survey, surveyor))
        if json { Console.out(Console.json(view)) } else { show(view.lines) }
      } catch {
        if once { throw error }
        if json { Console.note(error.message) } else { show([Pretty.printable(error.message)]) }
      }
      if once { return }
      try Console.checkOutput()
      sleep(UInt32(interval))
    }
  }

  private func statements(_ survey: Survey, _ surveyor: NodeSurveyor) -> [TopView.Statement]? {
    guard let node = survey.reports.first(where: { $0.leader != nil && $0.state == "up" })?.node else { return nil }
    let response = try? ClientResponse.toSQL(TopView.Statement.query) { (request) throws(CommandError) in
      try surveyor.send(request, to: node, milliseconds: Self.statementsTimeoutMilliseconds)
    }
    guard let response, response.isSuccess else { return nil }
    return TopView.Statement.all(in: response.body)
  }

  /// Overwrites a terminal's screen line by line, which does not flicker and leaves no mode to restore.
  private func show(_ lines: [String]) {
    var size = winsize()
    guard !once, ioctl(1, UInt(TIOCGWINSZ), &size) == 0, size.ws_row > 1, size.ws_col > 1 else {
      return Console.out(lines.joined(separator: "\n") + (once ? "" : "\n"))
    }
    let shown = lines.prefix(Int(size.ws_row) - 1).map { "\($0.prefix(Int(size.ws_col) - 1))\u{1B}[K\n" }
    Console.write(Array("\u{1B}[H\(shown.joined())\u{1B}[J".utf8), to: 1)
  }
}
