import FSAPI
import FSTables

/// The route `PUT /v1/bookmarks/NAME/KIND`, with which `fscluster` records a `BackupResult`.
enum BackupRoutes {
  /// The body is `{"time":"1799161200000000"}` or `{"failure":"…"}`, and may also have a `destination`.
  static func result(_ kind: BackupResult.Kind, _ head: RequestHead, _ target: Target) throws(Problem) -> Route {
    guard head.method == .put else { return Router.notAllowed("PUT") }
    if let problem = Router.checkJSONCall(head, target) { throw problem }
    guard let name = decodedText(target[2]) else { throw .badEncoding }
    guard Subscription.isValidName(name) else { throw .subscriptionNotFound(String(name.prefix(128))) }
    let fields = try FlatObject(head.body, names: ["time", "failure", "destination"])
    let destination = fields["destination"] ?? ""
    guard destination.utf8.count <= BackupResult.destinationBytesMax else {
      throw Problem(.invalidArgument, "`destination` can have at most \(BackupResult.destinationBytesMax) bytes.")
    }
    let outcome: BackupResult.Outcome
    if fields["failure"] == nil, let time = fields["time"].flatMap({ Int64($0) }), time >= 0 {
      outcome = .succeeded(through: UInt64(time))
    } else if fields["time"] == nil, let failure = fields["failure"], failure.utf8.count <= BackupResult.failureBytesMax
    {
      outcome = .failed(failure)
    } else {
      throw Problem(
        .invalidArgument,
        "Give either `time`, in microseconds since 1970, or a `failure` of at most \(BackupResult.failureBytesMax) bytes."
      )
    }
    return .operation(.subscription(.recordBackup(name: name, kind, outcome, destination: destination)))
  }

  /// Returns the error if the operation must not be sent to the leader, which may run release 1.2.
  @inline(never) static func rejection(of operation: Operation, by catalog: Catalog) -> Problem? {
    do { try catalog.require(.fourth, for: "The result of a backup") } catch { return Problem(error, of: operation) }
    return nil
  }
}
