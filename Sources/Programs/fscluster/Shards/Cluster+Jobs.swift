import ArgumentParser
import FSAdmin
import FileStoreClient
import Glibc

// Starting, listing and waiting for jobs. The leader drives a job, independently of the command that started it.

extension Cluster {
  func jobs(ended: Bool = false) throws(CommandError) -> [JobInfo] {
    struct List: Decodable { var jobs, events: [JobInfo]? }
    let list = try decode(List.self, ended ? "/v1/events" : "/v1/jobs")
    return list.jobs ?? list.events ?? []
  }

  /// Sends a job request. It is not retried if the response is lost, because a second merge would absorb another shard.
  func sendJobRequest(_ method: ClientRequest.Method, _ path: String, _ fields: [String: String] = [:])
    throws(CommandError)
    -> JobInfo
  {
    try Cluster.decode(JobInfo.self, send(Cluster.jobRequest(method, path, fields)).body, of: path)
  }

  static func jobRequest(_ method: ClientRequest.Method, _ path: String, _ fields: [String: String]) -> ClientRequest {
    var request = ClientRequest(method, path, body: fields.isEmpty ? [] : Array(Console.json(fields).utf8))
    request.timeoutMilliseconds = 10_000
    return request
  }

  /// Returns the job once it has ended or `isEnough` returns true. Temporary request failures do not end the wait.
  func wait(for begun: JobInfo, seconds: Double, or isEnough: () -> Bool = { false }) throws(CommandError)
    -> JobInfo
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
        job = try Cluster.decode(JobInfo.self, send(request).body, of: request.path)
        state = "waiting for \(job.waitsFor ?? "nothing")"
      } catch { state = error.message }
      if job.isOver || mayEnd { return job }
      ticker.show("job \(job.id): \(state)")
      guard Monotonic.now() < deadline else {
        throw .failed(
          "job \(job.id) did not finish after \(Pretty.seconds(seconds)): \(state)",
          next:
            "It continues in the background. See `fscluster jobs explain \(job.id)` or `fscluster jobs cancel \(job.id)`."
        )
      }
      usleep(100_000)
    }
  }

  /// Waits until the cluster is balanced and `node` is responsive. `request` must list the running jobs, and `deadline`
  /// is a `Monotonic` time.
  func waitForBalance(with node: String, polling request: ClientRequest, until deadline: Double) throws(CommandError) {
    var (ticker, request) = (Ticker(), request)
    defer { ticker.clear() }
    request.timeoutMilliseconds = 5000
    while true {
      var (state, isFinal) = ("no node is responding", false)
      if let response = try? self.response(to: request) {
        if let problem = response.problem {
          (state, isFinal) = (problem.detail, problem.retry == .never)
        } else {
          let running = try Cluster.decode(RunningJobs.self, response.body, of: request.path)
          let isSilent = ["down", "dead"].contains(running.state(of: node))
          if running.balanced, !isSilent {
            ticker.clear()
            return running.passedOver.forEach {
              Console.note("\($0.node) is \($0.state); more shards may move when it is up")
            }
          }
          state = isSilent ? "\(node) is not responding" : running.progress
        }
      }
      ticker.show("rebalancing (safe to interrupt): \(state)")
      guard !isFinal, Monotonic.now() < deadline else {
        throw .failed(
          "\(node) has joined, but rebalancing has not finished: \(state)",
          next: "Do not rerun the command. Rebalancing continues: see `fscluster status` and `fscluster jobs`.")
      }
      usleep(200_000)
    }
  }
}

/// The options of commands that wait for a job.
struct JobOptions: ParsableArguments {
  @Flag(help: "Print the job as JSON.") var json = false
  @OptionGroup var wait: WaitOptions
  @OptionGroup var connection: ConnectionOptions

  /// Starts a job and waits for it to finish.
  func perform(_ path: String, _ fields: [String: String] = [:]) throws(CommandError) {
    let cluster = try Cluster(connection.clientConfiguration())
    try finish(cluster.sendJobRequest(.post, path, fields), cluster)
  }

  /// Waits for a job to finish, and prints the result.
  func finish(_ begun: JobInfo, _ cluster: Cluster) throws(CommandError) {
    let job = try cluster.wait(for: begun, seconds: wait.seconds)
    Console.out(json ? Console.json(job) : job.line)
    guard job.state == "done" else { throw job.cancelledError }
  }
}
