import ArgumentParser
import FileStoreClient
import Foundation

// Jobs are begun, looked at and waited for. None needs the command that began it: whoever leads goes on with it.

extension Cluster {
  func jobs(ended: Bool = false) throws(CommandError) -> [JobAnswer] {
    struct List: Decodable { var jobs, events: [JobAnswer]? }
    let list = try decode(List.self, ended ? "/v1/events" : "/v1/jobs")
    return list.jobs ?? list.events ?? []
  }

  /// An order whose answer is lost is not sent again: a second merge would take in one more shard.
  func orderJob(_ method: ClientRequest.Method, _ path: String, _ fields: [String: String] = [:]) throws(CommandError)
    -> JobAnswer
  {
    var request = ClientRequest(method, path, body: fields.isEmpty ? [] : Array(Console.json(fields).utf8))
    request.timeoutMilliseconds = 10_000
    return try Cluster.decode(JobAnswer.self, send(request).body, of: path)
  }

  /// The job when it has ended, or when `isEnough` holds. That nobody answers for a while is no reason to end.
  func wait(for begun: JobAnswer, seconds: Double, or isEnough: () -> Bool = { false }) throws(CommandError)
    -> JobAnswer
  {
    var ticker = Ticker()
    defer { ticker.clear() }
    let deadline = Monotonic.now() + seconds
    var request = ClientRequest(.get, "/v1/jobs/\(begun.id)")
    request.timeoutMilliseconds = 5000
    var job = begun
    while true {
      let mayEnd = isEnough()
      let state: String
      do throws(CommandError) {
        job = try Cluster.decode(JobAnswer.self, send(request).body, of: request.path)
        state = "it waits for \(job.waitsFor ?? "nothing")"
      } catch { state = error.message }
      if job.isOver || mayEnd { return job }
      ticker.show("job \(job.id): \(state)")
      guard Monotonic.now() < deadline else {
        throw .failed(
          "job \(job.id) is not done after \(Humane.seconds(seconds)): \(state)",
          next:
            "It goes on by itself: see `fscluster jobs explain \(job.id)`, or give it up with `fscluster jobs cancel \(job.id)`."
        )
      }
      usleep(100_000)
    }
  }

  /// Until the answer to `request`, which lists the jobs under way, says that nothing is left to move, and `node` has not fallen silent.
  /// `deadline` is of `Monotonic`.
  func waitForBalance(with node: String, asking request: ClientRequest, until deadline: Double) throws(CommandError) {
    var (ticker, request) = (Ticker(), request)
    defer { ticker.clear() }
    request.timeoutMilliseconds = 5000
    while true {
      var (state, isFinal) = ("no node answers", false)
      if let response = try? answer(request) {
        if let problem = response.problem {
          (state, isFinal) = (problem.detail, problem.retry == .never)
        } else {
          let running = try Cluster.decode(RunningJobs.self, response.body, of: request.path)
          let isSilent = ["down", "dead"].contains(running.state(of: node))
          if running.balanced, !isSilent {
            ticker.clear()
            return running.passedOver.forEach { Console.note("\($0.node) is \($0.state): more may move when it is up") }
          }
          state = isSilent ? "\(node) does not answer" : running.progress
        }
      }
      ticker.show("balancing, which goes on without this command too: \(state)")
      guard !isFinal, Monotonic.now() < deadline else {
        throw .failed(
          "\(node) has joined, and the cluster is not seen balanced: \(state)",
          next: "Do not repeat the command: it goes on by itself, see `fscluster status` and `fscluster jobs`.")
      }
      usleep(200_000)
    }
  }
}

/// What the commands that wait for a job have in common.
struct JobOptions: ParsableArguments {
  @Flag(help: "Print the job as JSON.") var json = false
  @OptionGroup var wait: WaitOptions
  @OptionGroup var connection: ConnectionOptions

  /// Begins a job and sees it to its end.
  func perform(_ path: String, _ fields: [String: String] = [:]) throws(CommandError) {
    let cluster = try Cluster(connection.clientConfiguration())
    let job = try cluster.wait(for: cluster.orderJob(.post, path, fields), seconds: wait.seconds)
    Console.out(json ? Console.json(job) : job.line)
    guard job.state == "done" else { throw job.givenUp }
  }
}
