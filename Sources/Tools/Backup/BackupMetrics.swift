import FSAdmin
import FSRing

/// A file in the Prometheus text format that describes the newest backup, for node_exporter's textfile collector.
package enum BackupMetrics {
  package static func text(_ manifest: Manifest, destination: String) -> String {
    let labels = "{cluster=\(quoted(manifest.cluster.name)),destination=\(quoted(destination))}"
    let gauges = [
      ("newest", "The latest time that can be restored.", manifest.through.time),
      ("full", "The time of the newest full backup.", manifest.fullTime),
    ]
    return gauges.map { kind, help, time in
      let name = "fscluster_backup_\(kind)_timestamp_seconds"
      return "# HELP \(name) \(help)\n# TYPE \(name) gauge\n\(name)\(labels) \(time / 1_000_000)\n"
    }.joined()
  }

  /// Replaces the file atomically. A failure is only a warning, because it must not stop the backups.
  package static func write(_ manifest: Manifest, destination: String, to path: String) {
    do throws(SystemError) {
      try FileSystem.replace(path, with: Array(text(manifest, destination: destination).utf8), mode: 0o644)
    } catch { Console.note("warning: cannot write the metrics: \(error)") }
  }

  private static func quoted(_ text: String) -> String {
    let escapes: [Unicode.Scalar: String] = ["\\": #"\\"#, "\"": #"\""#, "\n": #"\n"#]
    return "\"" + text.unicodeScalars.map { escapes[$0] ?? String($0) }.joined() + "\""
  }
}
