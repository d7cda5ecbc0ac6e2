import FSEncoding

/// The unwrapped data keys of a directory, and the table they came from.
///
/// Changes apply only to the table in memory. The owner must write `table.encoded()` durably before anything is
/// encrypted under it.
package final class Keyring {
  package private(set) var table: KeyTable
  private(set) var secrets: [SecretKey]
  /// Whether the table has changes that are not yet written.
  package private(set) var isChanged: Bool
  private let random: (Int) -> [UInt8]
  private let clock: () -> UInt64

  /// Unwraps an existing key table or creates a new one.
  /// - Parameter bytes: The contents of the `keys` file, or nil to create a table with a new key.
  /// - Parameter directory: The id of the directory that the table must belong to, or nil to accept any.
  /// - Parameter path: The path of the `keys` file, for error messages.
  /// - Parameter keyFile: The path of the master key file, for error messages.
  /// - Parameter mayStartPlain: Whether a new table may be created although the master key file begins with `plain`.
  /// - Parameter clock: Returns the creation time for a new key, in seconds since 1970.
  package init(
    _ bytes: [UInt8]?, masters: MasterKeys, directory: UInt64?, path: String, keyFile: String,
    mayStartPlain: Bool = false,
    random: @escaping (Int) -> [UInt8] = randomBytes, clock: @escaping () -> UInt64 = { 0 }
  ) throws(KeyError) {
    (self.random, self.clock) = (random, clock)
    guard let bytes else {
      guard !masters.isPlain || mayStartPlain else {
        throw KeyError(
          "\(keyFile) begins with `plain`, but this directory is not encrypted: remove the encryption-key-file setting")
      }
      (table, secrets, isChanged) = (KeyTable(directory: directory ?? 0), [], true)
      try addKey(masters)
      install(masters)
      return
    }
    let found: KeyTable
    do throws(DecodeError) { found = try KeyTable(decoding: bytes) } catch {
      throw KeyError("\(path) cannot be read: \(error.message). Restore it from a copy; without it the data is lost")
    }
    guard directory == nil || found.directory == directory else {
      throw KeyError("\(path) belongs to another data directory: restore this directory's key table")
    }
    (table, secrets, isChanged) = (found, [], false)
    secrets = try Self.unwrap(found, masters, path: path, keyFile: keyFile)
    install(masters)
  }

  private static func unwrap(
    _ table: KeyTable, _ masters: MasterKeys, path: String, keyFile: String
  ) throws(KeyError) -> [SecretKey] {
    var secrets: [SecretKey] = []
    for key in table.keys {
      guard let master = masters.keys.first(where: { $0.id == key.master }) else {
        throw KeyError(
          "the data key \(keyName(key.id)) is wrapped by the master key \(keyName(key.master)), which is not in \(keyFile) "
            + "(it has: \(masters.keys.map { keyName($0.id) }.joined(separator: ", "))): add the missing key on a new line"
        )
      }
      guard let secret = table.unwrap(key, by: master) else {
        throw KeyError("\(path): the data key \(keyName(key.id)) is damaged. Restore the file from a copy")
      }
      secrets.append(secret)
    }
    return secrets
  }

  /// The id of the key used for new writes, or nil if they are not encrypted.
  package var active: UInt32? { table.isPlain ? nil : table.keys.last?.id }

  func secret(_ id: UInt32) -> SecretKey? { table.keys.lastIndex { $0.id == id }.map { secrets[$0] } }

  /// Applies the master key file: rewraps all data keys with its first key, and turns encryption on or off.
  private func install(_ masters: MasterKeys) {
    if masters.isPlain != table.isPlain {
      table.isPlain = masters.isPlain
      // Accept any plaintext until `limitPlain` records the last plaintext page and block.
      (table.plainEpoch, table.plainSequence, table.firstEpoch) = (.max, .max, .max)
      isChanged = true
    }
    guard let first = masters.keys.first, table.keys.contains(where: { $0.master != first.id }) else { return }
    for (index, key) in table.keys.enumerated() {
      table.keys[index] = table.wrap(
        secrets[index], id: key.id, created: key.created, by: first, nonce: random(SealedForm.nonceBytes))
    }
    isChanged = true
  }

  /// Applies the master key file again and adds a new data key for future writes. `write` must make the encoded table
  /// durable. If it fails, nothing changes.
  package func rotate(
    _ masters: MasterKeys, write: ([UInt8]) throws(KeyError) -> Void
  ) throws(KeyError) {
    guard masters.isPlain == table.isPlain else {
      throw KeyError("encryption can only be turned on or off at startup: restart the node")
    }
    try commit(write) { () throws(KeyError) in
      install(masters)
      if !table.isPlain { try addKey(masters) }
    }
  }

  /// Removes all data keys but the active one, and rejects all plaintext from now on. `write` must make the encoded
  /// table durable. If it fails, nothing changes.
  /// - Parameter sequence: The last log block that was written. Nothing that recovery reads may need the old keys.
  package func destroyOldKeys(sequence: UInt64, write: ([UInt8]) throws(KeyError) -> Void) throws(KeyError) {
    precondition(!table.isPlain, "only a key that is in use replaces the others")
    try commit(write) {
      (table.keys, secrets) = (table.keys.suffix(1), secrets.suffix(1))
      (table.plainEpoch, table.plainSequence, table.destroyedSequence) = (0, 0, sequence)
    }
  }

  private func commit(
    _ write: ([UInt8]) throws(KeyError) -> Void, _ change: () throws(KeyError) -> Void
  ) throws(KeyError) {
    let before = (table, secrets, isChanged)
    do throws(KeyError) {
      try change()
      try write(table.encoded())
      isChanged = false
    } catch {
      (table, secrets, isChanged) = before
      throw error
    }
  }

  private func addKey(_ masters: MasterKeys) throws(KeyError) {
    guard table.keys.count < KeyTable.countMax else {
      throw KeyError("the limit of \(KeyTable.countMax) data keys has been reached")
    }
    guard let master = masters.keys.first, let secret = random(SecretKey.count).withUnsafeBytes({ SecretKey($0) })
    else { preconditionFailure("a file of master keys has one, and 32 random bytes are a key") }
    var id: UInt32 = 0
    while id == 0 || table.keys.contains(where: { $0.id == id }) {
      id = random(4).reduce(0) { $0 << 8 | UInt32($1) }
    }
    table.keys.append(table.wrap(secret, id: id, created: clock(), by: master, nonce: random(SealedForm.nonceBytes)))
    secrets.append(secret)
    (table.firstEpoch, isChanged) = (.max, true)
  }

  /// Records that no page of this epoch or a later one was written before the active key came into use.
  ///
  /// This is separate from `rotate`, whose write may reach the disk although it fails. The old key then stays in use,
  /// so that table must not name an epoch.
  package func noteFirstEpoch(_ epoch: UInt64) {
    guard !table.isPlain, table.firstEpoch == .max else { return }
    (table.firstEpoch, isChanged) = (epoch, true)
  }

  /// Rejects plaintext newer than the given epoch and sequence from now on. Only the first call after encryption is
  /// turned on has an effect.
  package func limitPlain(epoch: UInt64, sequence: UInt64) {
    guard !table.isPlain, table.plainEpoch == .max else { return }
    (table.plainEpoch, table.plainSequence) = (epoch, sequence)
    isChanged = true
  }

  /// Records that the current table is durable.
  package func wasWritten() { isChanged = false }
}
