import ArgumentParser
import BudgetMeter
import Glibc

/// # budgets: runs the hot paths under valgrind
///
/// **Purpose.** The instruction and allocation counts of an operation do not depend on other load on the machine, so a
/// test can reliably detect a change that makes a path more expensive. `Tests/Budgets/run` runs each path under
/// callgrind, and `judge.py` compares the counts with `budgets.json`.
///
/// **How it works.** A path (`HotPath`) prepares its state, warms up until all buffers are allocated, and then runs the
/// requested number of operations. Only the work inside `Meter` is counted; clients, disks and, except for SQL, other
/// nodes run outside it. Time is virtual, and a turn takes 25 µs.
///
/// Starting valgrind and filling a cluster cost more than most paths. One process therefore builds each `Fixture` once,
/// and forks a child for each path, so no path sees the changes of another.
///
/// **What is measured.** For GET, all code from the client's socket to the response: the ring, connections, TLS,
/// HTTP/2, authorization, routing, node, tables and store. For PUT and followers, the node and all layers below it,
/// with three nodes exchanging the same payloads as real links. Each event gets its own turn, so every measurement
/// includes the overhead of a turn. For SQL, the session from a parsed protocol message to the formatted result, and
/// the work of all three nodes until the session has its last reply, or for large writes until they are idle.
///
/// **What is not measured.** `Edge` is a reduced copy of the `Server` loop without files and peer links. The counts
/// therefore exclude the driver's part of log writes, framing and encryption between nodes, checkpoints, page misses,
/// new segments, handshakes and the first verification of a token. Kernel work is never counted, and neither are cache
/// misses or branch mispredictions.
@main
struct Budgets: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "budgets", abstract: "Runs hot paths, to be counted by valgrind (Tests/Budgets/run).")

  @Argument(help: "The paths.") var paths: [String] = []
  @Option(help: "How many operations are counted.") var operations: Int?
  @Option(help: "How many paths run at once.") var jobs = 1
  @Flag(help: "List the paths, one per line.") var list = false

  func run() throws {
    if list {
      for entry in PathEntry.all { print(entry.name) }
      return
    }
    let entries = PathEntry.all.filter { paths.contains($0.name) }
    guard !entries.isEmpty, entries.count == Set(paths).count else {
      throw ValidationError("Specify some of these paths: \(PathEntry.all.map(\.name).joined(separator: ", ")).")
    }
    var running = 0
    var hasFailed = false
    func awaitChild() {
      var status: Int32 = 0
      if wait(&status) < 0 || status != 0 { hasFailed = true }
      running -= 1
    }
    for entry in entries {
      if running >= max(1, jobs) { awaitChild() }
      entry.fixture?.build()
      let child = fs_budget_fork()
      expect(child >= 0, "a process can be forked")
      if child == 0 { return measure(entry) }
      running += 1
    }
    while running > 0 { awaitChild() }
    if hasFailed { throw ExitCode.failure }
  }

  /// Runs a path, and prints its result with the ID of the process, after which callgrind names its output.
  private func measure(_ entry: PathEntry) {
    let hot = entry.make()
    // Leak the path, because a connection must not be freed while the kernel still uses its buffers.
    _ = Unmanaged.passRetained(hot as AnyObject)
    let count = operations ?? entry.operations
    for _ in 0..<entry.warmUp { hot.operate(Meter(isCounting: false)) }
    fs_budget_instrument()
    for _ in 0..<count { hot.operate(Meter(isCounting: true)) }
    print(
      "{\"path\":\"\(entry.name)\",\"process\":\(getpid()),\"unit\":\"\(entry.unit)\",\"units\":\(count * hot.units),"
        + "\"allocations\":\(fs_budget_allocations())}")
  }
}
