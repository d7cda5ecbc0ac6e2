import FSAPI
import FSCProfiler
import FSPrimitives
import FSRing
import Glibc

/// Serves `POST /v1/profile`. Sampling, symbolization and rendering run on a background thread.
///
/// Invariant: at most one profile runs, and `waiting` is its request.
final class Profiler {
  static let secondsRange = 1...60
  static let secondsDefault = 10

  private let node: NodeID
  private let ring: Ring
  /// Created for the first profile, because it holds a descriptor.
  private var tasks: BackgroundTasks<Result<[UInt8], Problem>>?
  private var waiting: PendingRequest?

  init(node: NodeID, ring: Ring) {
    self.node = node
    self.ring = ring
  }

  /// Starts a profile. A later `taskFinished` returns the reply to `request`.
  func start(seconds: Int, for request: PendingRequest) throws(Problem) {
    guard waiting == nil else {
      throw Problem(.conflict, "The node is already being profiled. Retry when that profile has finished.")
    }
    do throws(SystemError) {
      if tasks == nil { tasks = try BackgroundTasks(ring: ring, token: Token(.profile).rawValue) }
    } catch { throw .overloaded("\(error)") }
    waiting = request
    let (node, eventLoop) = (self.node, fs_thread_id())
    tasks?.start(name: "profiler", { Self.run(node, eventLoop, seconds) }, orElse: { .failure(.overloaded($0)) })
  }

  private static func run(_ node: NodeID, _ eventLoop: Int32, _ seconds: Int) -> Result<[UInt8], Problem> {
    do throws(SystemError) {
      let profile = try CPUProfile(eventLoop: eventLoop) {
        Condition().wait(until: { false }, atMost: .seconds(UInt64(seconds)), then: {})
      }
      return .success(profile.json(node: node, seconds: seconds))
    } catch {
      let hint = "A system call filter must allow setitimer and process_vm_readv."
      return .failure(Problem(.conflict, "The node cannot be profiled (\(error)). \(hint)"))
    }
  }

  /// Handles a completion with the token `profile`.
  func taskFinished(_ result: Int32) -> (request: PendingRequest, reply: Reply)? {
    guard let outcome = tasks?.complete(result).first, let request = waiting.take() else { return nil }
    switch outcome {
    case .success(let body): return (request, Reply(outcome: .result, body: body))
    case .failure(let problem): return (request, Reply(problem))
    }
  }
}
