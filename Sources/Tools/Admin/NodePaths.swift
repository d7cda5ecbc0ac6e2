import FSYAML

/// The paths in a node's `config.yaml` that `fscluster` needs, exactly as they are written. Each is nil if it is not set.
package struct NodePaths {
  package private(set) var data: String?
  package private(set) var encryptionKeyFile: String?
  package private(set) var device: String?

  /// A malformed file has no paths. Reporting it is left to filestored.
  package init(yaml: String) {
    guard let settings = try? YAMLMapping(yaml),
      let paths = try? ["data", "encryption-key-file", "device"].map(settings.string)
    else { return }
    data = paths[0]
    encryptionKeyFile = paths[1] == "none" ? nil : paths[1]
    device = paths[2] == "none" ? nil : paths[2]
  }
}
