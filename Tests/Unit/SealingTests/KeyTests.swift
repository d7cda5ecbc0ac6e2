import FSPrimitives
import Testing

@testable import FSSealing

@Suite struct KeyTests {
  // MARK: The master key file

  @Test func aKeyFileIsReadLineByLine() throws {
    let keys = try masters("# made in November\r\n\n  \(line(1))\(line(2).uppercased())")
    #expect(keys.keys.map(\.id) == [master(1).id, master(2).id])
    #expect(!keys.isPlain)
    let plain = try masters("plain\n\(line(2))")
    #expect(plain.isPlain && plain.keys.map(\.id) == [master(2).id])
  }

  @Test(arguments: [
    ("", "holds no key"), ("plain\n", "holds no key"), ("abcd\n", "line 1, has 4 characters"),
    (line(1) + "zz" + String(repeating: "0", count: 62), "line 2, is not hexadecimal"),
    (line(1) + "plain\n", "line 2, has 5 characters"), (String(repeating: line(1), count: 65), "more than 64"),
  ])
  func anInvalidKeyFileIsRejectedWithTheLocation(_ text: String, _ reason: String) {
    let rejection = #expect(throws: KeyError.self) { try masters(text) }
    #expect(rejection?.description.contains(reason) == true, "\(rejection.map(\.description) ?? "")")
    #expect(rejection?.description.contains("master.key") == true)
  }

  @Test(arguments: [0o644, 0o604, 0o666, 0o602] as [UInt32])
  func aKeyFileThatOthersCanReadIsRejected(_ mode: UInt32) {
    let rejection = #expect(throws: KeyError.self) { try masters(line(1), mode: mode) }
    #expect(rejection?.description.contains("chmod 600 master.key") == true)
  }

  @Test func secretsAreNotShown() { #expect("\(secret([UInt8](repeating: 1, count: 32)))" == "a secret key") }

  // MARK: The key table

  /// A failure here means that existing encrypted directories can no longer be opened.
  @Test func aKeyTableHasItsGoldenBytes() throws {
    let ring = try keyring(random: counting())
    ring.limitPlain(epoch: 0x0A0B, sequence: 0x0C0D)
    ring.noteFirstEpoch(0x0E0F)
    let encoded = ring.table.encoded()
    #expect(
      hex(encoded) == """
        46536b65797330310200000001000000\
        0700000000000000\
        0b0a0000000000000d0c000000000000\
        0000000000000000\
        0f0e0000000000000000000000000000\
        2423222100000000e166f9aa96b5b71b\
        25262728292a2b2c2d2e2f30\
        8016fff332fc258e542611ae207f74f1d7577e0cf0cc7be1d1a10ebd950042aa\
        39d82a55730de78ff70f3c7a66f59ddc\
        7856346b00000000\
        bdcdea5a
        """)
    #expect(try KeyTable(decoding: encoded) == ring.table)
  }

  @Test func aTableRoundTripsWithItsMasterKey() throws {
    let ring = try keyring()
    #expect(ring.isChanged)
    let again = try keyring(ring.table.encoded())
    #expect(!again.isChanged)
    #expect(again.active == ring.active)
    #expect(again.table == ring.table)
    let sealed = Sealer(ring, lane: 0).sealed(.page, page(5, birth: 9))
    #expect(Sealer(again, lane: 0).opened(.page, sealed) == page(5, birth: 9))
  }

  @Test func everyChangedByteOfATableIsRejected() throws {
    let ring = try keyring()
    let encoded = ring.table.encoded()
    for index in encoded.indices {
      var changed = encoded
      changed[index] ^= 0x10
      #expect(throws: KeyError.self, "byte \(index)") { try keyring(changed) }
      #expect(throws: KeyError.self, "\(index) bytes") { try keyring(Array(encoded[..<index])) }
      // Fixing the checksum does not help, because the directory, the ids and the key are authenticated.
      guard (16..<24).contains(index) || (64..<68).contains(index) || (72..<140).contains(index) else { continue }
      changed.replaceSubrange(
        (encoded.count - 4)..., with: withUnsafeBytes(of: crc32c(Array(changed.dropLast(4)))) { Array($0) })
      #expect(throws: KeyError.self, "byte \(index)") { try keyring(changed) }
    }
  }

  @Test func aWrongMasterKeyIsRejectedWithTheKeyIDs() throws {
    let ring = try keyring()
    let rejection = #expect(throws: KeyError.self) { try keyring(ring.table.encoded(), line(2)) }
    let text = rejection?.description ?? ""
    #expect(text.contains(keyName(ring.active ?? 0)) && text.contains(keyName(master(1).id)), "\(text)")
    #expect(text.contains(keyName(master(2).id)) && text.contains("master.key"), "\(text)")
  }

  @Test func aTableOfAnotherDirectoryIsRejected() throws {
    let ring = try keyring(directory: 8)
    let rejection = #expect(throws: KeyError.self) { try keyring(ring.table.encoded(), directory: 7) }
    #expect(rejection?.description.contains("another data directory") == true)
  }

  @Test func aNewFirstMasterKeyRewrapsTheDataKeys() throws {
    let old = try keyring()
    let changed = try keyring(old.table.encoded(), line(2) + line(1))
    #expect(changed.isChanged)
    #expect(changed.table.keys.map(\.master) == [master(2).id])
    #expect(changed.active == old.active)
    // Now the new one alone suffices, and the old one does not.
    #expect(try keyring(changed.table.encoded(), line(2)).active == old.active)
    #expect(throws: KeyError.self) { try keyring(changed.table.encoded(), line(1)) }
  }

  @Test func rotationAddsADataKeyAndRetainsTheOldOne() throws {
    let ring = try keyring()
    let sealer = Sealer(ring, lane: 0)
    let first = ring.active
    let before = sealer.sealed(.page, page(5, birth: 9))
    var written: [UInt8] = []
    try ring.rotate(masters(line(2) + line(1))) { written = $0 }
    #expect(written == ring.table.encoded() && !ring.isChanged)
    #expect(ring.active != first && ring.table.keys.count == 2)
    #expect(ring.table.keys.allSatisfy { $0.master == master(2).id })
    let after = sealer.sealed(.page, page(5, birth: 9))
    #expect(SealedForm.page.keyID(of: after) == ring.active)
    let again = Sealer(try keyring(ring.table.encoded(), line(2)), lane: 0)
    for sealed in [before, after] { #expect(again.opened(.page, sealed) == page(5, birth: 9)) }
  }

  /// The table that `rotate` writes may survive a reported failure, while the old key stays in use.
  @Test func theFirstEpochIsRecordedOnlyAfterARotation() throws {
    let ring = try keyring()
    ring.noteFirstEpoch(3)
    var written: [UInt8] = []
    try ring.rotate(masters(line(1))) { written = $0 }
    #expect(try KeyTable(decoding: written).firstEpoch == .max)
    ring.noteFirstEpoch(7)
    ring.noteFirstEpoch(9)
    #expect(ring.table.firstEpoch == 7 && ring.isChanged)
    #expect(try keyring(ring.table.encoded(), "plain\n" + line(1)).table.firstEpoch == .max)
  }

  @Test func destroyingOldKeysLeavesOnlyTheActiveOne() throws {
    let ring = try keyring()
    ring.limitPlain(epoch: 20, sequence: 20)
    let sealer = Sealer(ring, lane: 0)
    let old = sealer.sealed(.page, page(5, birth: 9))
    try ring.rotate(masters(line(1))) { _ in }
    let new = sealer.sealed(.page, page(5, birth: 9))
    #expect(throws: KeyError("full")) {
      try ring.destroyOldKeys(sequence: 40) { _ throws(KeyError) in throw KeyError("full") }
    }
    #expect(ring.table.needsReencryption && sealer.opened(.page, old) != nil && !sealer.isFromDestroyedKey(sequence: 1))

    var written: [UInt8] = []
    try ring.destroyOldKeys(sequence: 40) { written = $0 }
    sealer.forgetDestroyedKeys()
    for reader in [sealer, Sealer(try keyring(written), lane: 0)] {
      #expect(reader.keyring.table.keys.count == 1 && !reader.keyring.table.needsReencryption)
      #expect(reader.opened(.page, new) == page(5, birth: 9))
      #expect(reader.opened(.page, old) == nil && reader.opened(.page, page(5, birth: 9)) == nil)
      #expect(reader.isFromDestroyedKey(sequence: 40) && !reader.isFromDestroyedKey(sequence: 41))
    }
  }

  /// A key that is not durable must not be used for encryption.
  @Test func aRotationThatCannotBeWrittenChangesNothing() throws {
    let ring = try keyring()
    let (table, active) = (ring.table, ring.active)
    #expect(throws: KeyError("full")) {
      try ring.rotate(masters(line(2) + line(1))) { _ throws(KeyError) in throw KeyError("full") }
    }
    #expect(ring.table == table && ring.active == active && ring.secret(active ?? 0) != nil)
    let sealed = Sealer(ring, lane: 0).sealed(.page, page(5, birth: 9))
    #expect(SealedForm.page.keyID(of: sealed) == active)
  }

  @Test func theNumberOfDataKeysIsLimited() throws {
    let ring = try keyring()
    for _ in 1..<KeyTable.countMax { try ring.rotate(masters(line(1))) { _ in } }
    #expect(throws: KeyError.self) { try ring.rotate(masters(line(1))) { _ in } }
    #expect(try keyring(ring.table.encoded()).table.keys.count == KeyTable.countMax)
  }

  @Test func encryptionIsSwitchedOffAndOnAgain() throws {
    let ring = try keyring()
    ring.limitPlain(epoch: 3, sequence: 4)
    let sealed = Sealer(ring, lane: 0).sealed(.page, page(5, birth: 9))
    let off = try keyring(ring.table.encoded(), "plain\n" + line(1))
    #expect(off.active == nil && off.isChanged)
    off.limitPlain(epoch: 3, sequence: 4)
    let reader = Sealer(off, lane: 0)
    #expect(!reader.isSealing)
    #expect(reader.opened(.page, sealed) == page(5, birth: 9))
    #expect(reader.opened(.page, page(5, birth: 99)) != nil, "plain pages are taken while nothing is encrypted")
    #expect(throws: KeyError.self) { try off.rotate(masters(line(1))) { _ in } }
    let on = try keyring(off.table.encoded())
    on.limitPlain(epoch: 100, sequence: 100)
    #expect(on.active == ring.active)
    #expect(Sealer(on, lane: 0).opened(.page, page(5, birth: 99)) != nil)
    #expect(Sealer(on, lane: 0).opened(.page, page(5, birth: 101)) == nil)
    #expect(throws: KeyError.self) { try keyring(nil, "plain\n" + line(1)) }
  }

  /// Mutated key tables, key files and pages are either rejected or decoded correctly, and never trap.
  @Test func arbitraryBytesNeverTrap() throws {
    var random = SeededRandom(seed: 31)
    let ring = try keyring()
    let (table, sealer) = (ring.table.encoded(), Sealer(ring, lane: 0))
    let sealed = sealer.sealed(.page, page(5, birth: 9, count: 512))
    let text = Array((line(1) + "# a comment\nplain\n" + line(2)).utf8)
    for _ in 0..<5_000 {
      var bytes =
        random.chance(1, outOf: 2) ? table : (0..<Int(random.below(200))).map { _ in UInt8(random.below(256)) }
      change(&bytes, &random)
      if bytes.count >= 4, random.chance(3, outOf: 4) {
        bytes.replaceSubrange(
          (bytes.count - 4)..., with: withUnsafeBytes(of: crc32c(Array(bytes.dropLast(4)))) { Array($0) })
      }
      if let decoded = try? KeyTable(decoding: bytes) { #expect(decoded.encoded() == bytes) }
      var file = text
      change(&file, &random)
      if let keys = try? MasterKeys(file, mode: 0o600, path: "f") { #expect((1...3).contains(keys.keys.count)) }
      var chunk = sealed
      change(&chunk, &random)
      for form in [SealedForm.page, .block] {
        let opened = sealer.opened(form, chunk)
        #expect(opened == nil || form.keyID(of: chunk) == nil || chunk == sealed)
      }
    }
  }

  private func change(_ bytes: inout [UInt8], _ random: inout SeededRandom) {
    for _ in 0..<random.below(4) where !bytes.isEmpty {
      let index = Int(random.below(UInt64(bytes.count)))
      switch random.below(4) {
      case 0: bytes[index] = UInt8(random.below(256))
      case 1: bytes.removeSubrange(index..<min(bytes.count, index + Int(random.below(40))))
      case 2: bytes.insert(UInt8(random.below(256)), at: index)
      default: bytes[index] ^= 1 << UInt8(random.below(8))
      }
    }
  }
}
