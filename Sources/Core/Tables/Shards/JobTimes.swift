import FSSchema

/// When a job has started and finished, by the wall clock of the system shard's leader. They are only reported.
///
/// They are recorded from cluster version 4, and exist as long as the job does. They are the row `job_ID` of `fs_settings`, because the
/// columns of `fs_jobs` are fixed. Its value has microseconds since 1970, such as `[1799161200000000,null]`.
package struct JobTimes: Equatable, Sendable {
  /// Nil for a job that has started before the upgrade was finalized.
  package var startedAt: DateTime?
  package var finishedAt: DateTime?

  private static let settingPrefix = "job_"

  static func key(ofJob id: UInt64) -> [Value] { [.string(settingPrefix + String(id))] }

  var settingValue: [UInt8] {
    func text(_ time: DateTime?) -> String { time.map { String($0.microseconds) } ?? "null" }
    return Array("[\(text(startedAt)),\(text(finishedAt))]".utf8)
  }

  /// Returns nil for any other row of `fs_settings`.
  static func read(settingName name: [UInt8], value: [UInt8]) -> (job: UInt64, times: JobTimes)? {
    let prefix = settingPrefix.utf8
    guard name.starts(with: prefix), let id = UInt64(String(decoding: name.dropFirst(prefix.count), as: UTF8.self))
    else { return nil }
    let fields = value.dropFirst().dropLast().split(separator: UInt8(ascii: ","))
    precondition(fields.count == 2, "the stored times of a job have two fields")
    let times = fields.map { Int64(String(decoding: $0, as: UTF8.self)).map { DateTime(microseconds: $0) } }
    return (id, JobTimes(startedAt: times[0], finishedAt: times[1]))
  }
}

extension Catalog {
  /// Nil if neither the start nor the end of the job was recorded.
  package func times(ofJob id: UInt64) -> JobTimes? { directory.jobTimes[id] }
}
