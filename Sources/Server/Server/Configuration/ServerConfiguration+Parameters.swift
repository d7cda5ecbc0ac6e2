import FSRing
import Glibc

extension ServerConfiguration {
  /// Returns the settings under the names of PostgreSQL's equivalent parameters, for SHOW. Paths are absolute.
  func postgresParameters(_ budget: MemoryBudget, laneCount: Int) -> [String: String] {
    var values: [String: String] = [
      "cluster_name": cluster, "data_directory": Self.absolute(data),
      "listen_addresses": SocketAddress.split(listen)?.host ?? "",
      "log_destination": logFormat == .json ? "jsonlog" : "stderr",
      "log_filename": log.file.map(Self.absolute) ?? "", "logging_collector": log.file == nil ? "off" : "on",
      "log_min_messages": log.level == .debug ? "debug1" : log.level.rawValue,
      "max_wal_size": "\(diskBudget.logBytesMax * UInt64(laneCount))B", "shared_buffers": "\(budget.pages)B",
      "shared_memory_size": "\(budget.total)B",
    ]
    // The source of any setting from the file has its path.
    for case .file(let path, _)? in Setting.allCases.map({ sources[$0] }) {
      values["config_file"] = Self.absolute(path)
    }
    guard !insecure else { return values }
    values["ssl_ca_file"] = Self.absolute(ca) + "/clients.pem"
    values["ssl_cert_file"] = Self.absolute(certificate)
    values["ssl_key_file"] = Self.absolute(key)
    return values
  }

  private static func absolute(_ path: String) -> String {
    guard let resolved = realpath(path, nil) else { return path }
    defer { free(resolved) }
    return String(cString: resolved)
  }
}
