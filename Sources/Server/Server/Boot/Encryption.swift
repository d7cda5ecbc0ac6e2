import FSRing
import FSSealing
import FSStore
import Logging

/// Encryption at rest for one data directory: its `keys` file, the operator's master key file, and the sealer that the
/// log and the page file share. No instance exists if `encryption-key-file` is not set, so there is no overhead then.
package final class Encryption {
  let sealer: Sealer
  private let keyFile: String
  private let path: String

  /// Reads both key files without changing anything. Returns nil if encryption is neither configured nor in use.
  init?(_ keyFile: String?, data: String, identity: StoreIdentity) throws(StartupError) {
    path = data + "/keys"
    let exists = FileSystem.exists(path)
    guard let keyFile else {
      guard exists else { return nil }
      throw StartupError(
        "data directory \(data) is encrypted (it contains `keys`): give the path of its master key file in the setting "
          + "encryption-key-file")
    }
    self.keyFile = keyFile
    do throws(KeyError) {
      let masters = try Self.readMasters(keyFile)
      // Lane 0 has shown that the key file belongs to this directory, so a new lane can adopt whatever it says.
      let keyring = try Keyring(
        exists ? try Self.read(path) : nil, masters: masters, directory: identity.directory, path: path,
        keyFile: keyFile, mayStartPlain: identity.lane.rawValue > 0, clock: { wallTime() / 1_000_000_000 })
      sealer = Sealer(keyring, lane: identity.lane.rawValue)
    } catch { throw StartupError("encryption-key-file: \(error)") }
  }

  private static func readMasters(_ keyFile: String) throws(KeyError) -> MasterKeys {
    guard FileSystem.exists(keyFile) else {
      throw KeyError(
        "\(keyFile) does not exist: restore the master key or, if the directory is not encrypted yet, create one with "
          + "`(umask 077; openssl rand -hex 32 > \(keyFile))`")
    }
    let (text, mode): ([UInt8], UInt32)
    do throws(SystemError) {
      (text, mode) = (try FileSystem.read(keyFile, limit: 64 << 10), try FileSystem.mode(keyFile))
    } catch { throw KeyError("\(error)") }
    return try MasterKeys(text, mode: mode, path: keyFile)
  }

  private static func read(_ path: String) throws(KeyError) -> [UInt8] {
    do throws(SystemError) { return try FileSystem.read(path, limit: 1 << 20) } catch { throw KeyError("\(error)") }
  }

  /// Records that plaintext data ends at the epoch and sequence that were durable at startup, and makes the keys
  /// durable. Must be called before anything is written.
  func begin(epoch: Epoch, sequence: UInt64) throws(StartupError) {
    let keyring = sealer.keyring
    keyring.limitPlain(epoch: epoch.rawValue, sequence: sequence)
    keyring.noteFirstEpoch(epoch.next.rawValue)
    do throws(KeyError) { try writeIfChanged() } catch { throw StartupError("\(error)") }
  }

  func writeIfChanged() throws(KeyError) {
    guard sealer.keyring.isChanged else { return }
    try write(sealer.keyring.table.encoded())
    sealer.keyring.wasWritten()
  }

  /// Rereads the master key file, wraps all data keys with its first key, and creates a new data key. Old data keys
  /// remain until the data is re-encrypted. Nothing is changed on failure. Blocks the process on the disk for a few
  /// milliseconds.
  /// - Parameter epoch: The store's current epoch. The next `writeIfChanged` records it.
  func rotate(in epoch: Epoch) throws(KeyError) {
    try sealer.keyring.rotate(try Self.readMasters(keyFile)) { (table) throws(KeyError) in try write(table) }
    sealer.keyring.noteFirstEpoch(epoch.rawValue)
  }

  /// Durably removes all data keys but the active one. Nothing is changed on failure.
  func destroyOldKeys(sequence: UInt64) throws(KeyError) {
    try sealer.keyring.destroyOldKeys(sequence: sequence) { (table) throws(KeyError) in try write(table) }
    sealer.forgetDestroyedKeys()
  }

  /// Returns whether the master key file asks for something other than the current state.
  func hasMasterKeyChanged() throws(KeyError) -> Bool {
    let (masters, table) = (try Self.readMasters(keyFile), sealer.keyring.table)
    return masters.keys.first?.id != table.keys.last?.master || masters.isPlain != table.isPlain
  }

  private func write(_ table: [UInt8]) throws(KeyError) {
    do throws(SystemError) { try FileSystem.replace(path, with: table) } catch { throw KeyError("\(error)") }
  }

  var isSealing: Bool { sealer.isSealing }
  var keyCount: UInt64 { UInt64(sealer.keyring.table.keys.count) }

  /// Log fields that describe the keys in use.
  var metadata: Logger.Metadata {
    let table = sealer.keyring.table
    return [
      "data-key": "\(sealer.keyring.active.map { keyName($0) } ?? "none (new data is not encrypted)")",
      "data-keys": "\(table.keys.count)", "master-key": "\(table.keys.last.map { keyName($0.master) } ?? "")",
    ]
  }
}
