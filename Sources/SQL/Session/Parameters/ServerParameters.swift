import FSSQLCatalog
import FSSQLTypes

/// The parameters of PostgreSQL that `Settings` lacks. They can be read, but not changed (Docs/Decisions/0384).
///
/// Each shows the equivalent setting of the node, or else how FileStore always behaves, or else PostgreSQL's default. The default of
/// a string is empty, because most of them name a file or a command.
package struct ServerParameters: Sendable {
  /// By name, in any of the parameter's units. Never iterated.
  private let ofNode: [String: String]

  /// Never iterated.
  private static let constants: [String: String] = [
    "autovacuum_analyze_scale_factor": String(StaleStatistics.changedShare),
    "autovacuum_analyze_threshold": String(StaleStatistics.changedRowsMin), "log_timezone": "UTC",
    "ssl_max_protocol_version": "TLSv1.3", "ssl_min_protocol_version": "TLSv1.3",
    "track_activity_query_size": String(StatementSummary.textBytesMax),
  ]

  /// Never iterated.
  private static let privileged = Set(
    """
    config_file data_directory dynamic_library_path extension_destdir external_pid_file hba_file ident_file jit_provider
    krb_server_keyfile log_directory log_filename primary_conninfo session_preload_libraries shared_preload_libraries
    ssl_ciphers ssl_dh_params_file ssl_ecdh_curve ssl_max_protocol_version ssl_min_protocol_version ssl_passphrase_command
    unix_socket_directories
    """.split(whereSeparator: \.isWhitespace).map(String.init))

  /// The parameters that are shown in octal.
  private static let fileModes = ["log_file_mode", "unix_socket_permissions"]

  package init(ofNode: [String: String] = [:]) { self.ofNode = ofNode }

  /// Whether reading the parameter with this lower-case name needs `pg_read_all_settings`. `Settings` has some of those.
  static func isPrivileged(_ key: String) -> Bool { privileged.contains(key) }

  /// Whether the value of a parameter says something about FileStore.
  package func hasEquivalent(_ name: String) -> Bool { ofNode[name] != nil || Self.constants[name] != nil }

  /// Returns the value as SHOW prints it.
  func value(of parameter: PostgresParameter) -> String {
    let value = ofNode[parameter.name] ?? Self.constants[parameter.name] ?? parameter.defaultValue
    if Self.fileModes.contains(parameter.name), let mode = Int(value) { return "0" + String(mode, radix: 8) }
    return TuningParameters.normalize(value, of: parameter.name) ?? value
  }

  /// Whether SET would give a parameter the value that it has.
  func keepsValue(of parameter: PostgresParameter, settingItTo value: String) -> Bool {
    parameter.valueType != nil
      && TuningParameters.normalize(value, of: parameter.name) ?? value == self.value(of: parameter)
  }
}
