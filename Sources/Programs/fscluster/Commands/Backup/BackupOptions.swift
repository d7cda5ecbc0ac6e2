import ArgumentParser
import FSAdmin
import FSBackup
import FSRing
import FSSealing
import FoundationEssentials

/// The arguments that locate and unlock backups.
struct BackupOptions: ParsableArguments {
  @Argument(help: "A directory, or s3://bucket/prefix.", completion: .directory) var location: String

  @Option(
    help: ArgumentHelp("The keys that encrypt the backups (default: FS_BACKUP_KEY_FILE).", valueName: "file"),
    completion: .file())
  var encryptionKeyFile: String?

  func open(environment: [String: String] = ProcessInfo.processInfo.environment) throws -> BackupArchive {
    try Self.open(location, keyFile: encryptionKeyFile, environment: environment)
  }

  static func open(
    _ location: String, keyFile: String?, environment: [String: String] = ProcessInfo.processInfo.environment
  ) throws -> BackupArchive {
    let keyFile = keyFile ?? environment["FS_BACKUP_KEY_FILE"].flatMap { $0.isEmpty ? nil : $0 }
    return BackupArchive(try storage(location, environment), keys: try keyFile.map(Self.keys) ?? [])
  }

  private static func storage(_ location: String, _ environment: [String: String]) throws(BackupError)
    -> any BackupStorage
  {
    if location.hasPrefix(S3Bucket.scheme) { return try S3Storage(location, environment: environment) }
    guard !location.isEmpty, !location.contains("://") else {
      throw .invalidLocation("`\(location)` is neither a directory nor s3://bucket/prefix")
    }
    return DirectoryStorage(URL(fileURLWithPath: location).path)
  }

  private static func keys(in path: String) throws(CommandError) -> [MasterKey] {
    do { return try MasterKeys(FileSystem.read(path), mode: FileSystem.mode(path), path: path).keys } catch {
      throw .usage("cannot use the key file: \(error)")
    }
  }
}

extension ConnectionOptions {
  /// Returns nil, after a note, unless these options lead to the cluster that the backups were taken from.
  func recorder(for source: Manifest.Source) -> ResultRecorder? {
    do throws(CommandError) { return try ResultRecorder(Cluster(clientConfiguration()), for: source) } catch {
      Console.note("the result is not recorded in the cluster: \(error.message)")
      return nil
    }
  }
}
