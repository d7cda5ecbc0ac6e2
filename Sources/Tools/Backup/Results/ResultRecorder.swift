import FSAdmin
import FSSchema
import FileStoreClient

import struct FSTables.BackupResult

/// Records in a cluster how the work on one destination has ended (Docs/Decisions/0315).
///
/// A failure to record is only a warning, because it must not stop the backups. A cluster at version 3 records nothing.
package struct ResultRecorder {
  private let cluster: Cluster
  private let bookmark: String
  /// Only a writer of backups names their location. A verification may read a copy.
  private let destination: String?

  private static let timeoutMilliseconds: UInt32 = 10_000

  init(_ cluster: Cluster, bookmark: String, writingTo storage: (any BackupStorage)?) {
    self.cluster = cluster
    self.bookmark = bookmark
    destination = storage.map { Self.shortened($0.fullLocation, bytesMax: BackupResult.destinationBytesMax) }
  }

  /// Throws unless the backups are that cluster's.
  package init(_ cluster: Cluster, for source: Manifest.Source) throws(CommandError) {
    var request = ClientRequest(.get, "/v1/cluster")
    request.timeoutMilliseconds = Self.timeoutMilliseconds
    guard try Cluster.decode(ClusterInfo.self, cluster.send(request).body, of: request.path).id == source.id else {
      throw .usage("the backups belong to another cluster")
    }
    self.init(cluster, bookmark: source.subscription, writingTo: nil)
  }

  package func recordSuccess(of kind: BackupResult.Kind, through point: BackupPoint) {
    record(kind, ["time": String(point.time)])
  }

  package func recordFailure(of kind: BackupResult.Kind, _ error: any Error) {
    let message = ((error as? BackupError)?.commandError ?? error as? CommandError)?.message ?? "\(error)"
    record(kind, ["failure": Self.shortened(message, bytesMax: BackupResult.failureBytesMax)])
  }

  private static func shortened(_ text: String, bytesMax: Int) -> String {
    // A character that is cut becomes a replacement of three bytes.
    String(decoding: Pretty.printable(text).utf8.prefix(bytesMax - 3), as: UTF8.self)
  }

  /// Returns the time of the last point that was verified, or nil if there is none or a verification has failed since.
  func lastVerified() throws(CommandError) -> Int64? {
    let recorded = try RecordedBackups(of: cluster, timeoutMilliseconds: Cluster.backupTimeoutMilliseconds)
    return recorded.result(.verification, of: bookmark).flatMap { $0.failure == nil ? $0.time : nil }
  }

  private func record(_ kind: BackupResult.Kind, _ outcome: [String: String]) {
    var fields = outcome
    fields["destination"] = destination
    let path = URLText.subscriptionPath(bookmark) + "/" + kind.name
    var request = ClientRequest(.put, path, body: BackupArchive.json(fields), isSafeToRetry: true)
    request.timeoutMilliseconds = Self.timeoutMilliseconds
    do throws(CommandError) {
      guard let problem = try cluster.response(to: request).problem else { return }
      // Release 1.2 does not know the path, and a destination has no bookmark before its first backup.
      guard ["not-supported", "not-found", "subscription-not-found"].contains(problem.code) else {
        throw Cluster.error(problem)
      }
    } catch { Console.note("warning: the result was not recorded in the cluster: \(error.message)") }
  }
}
