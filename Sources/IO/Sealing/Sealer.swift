/// Encrypts (seals) and decrypts (opens) the pages and log blocks of one lane. Use it from one thread only.
package final class Sealer {
  package let keyring: Keyring
  private let lane: UInt16
  private let startNonce: [UInt8]
  private var sealing: [Derived] = []
  private var opening: [Derived] = []
  private var nextVictim = 0
  /// The number of cached decryption keys. Evicted ones are derived again when needed.
  static let openingMax = 64

  /// A key derived for one purpose and one process start.
  private struct Derived {
    let purpose: SealedForm.Purpose
    let keyID: UInt32
    let nonce: (UInt64, UInt64)
    let cipher: Cipher
  }

  package init(_ keyring: Keyring, lane: UInt16, startNonce: [UInt8] = randomBytes(SealedForm.startNonceBytes)) {
    precondition(startNonce.count == SealedForm.startNonceBytes, "a start's nonce has 16 bytes")
    self.keyring = keyring
    self.lane = lane
    self.startNonce = startNonce
  }

  /// Returns whether the key table contains this data key.
  package func holds(_ keyID: UInt32) -> Bool { keyring.secret(keyID) != nil }

  /// Returns whether a log block is left over from before the old keys were destroyed. Its key is then not missing.
  package func isFromDestroyedKey(sequence: UInt64?) -> Bool {
    sequence.map { $0 <= keyring.table.destroyedSequence && keyring.table.destroyedSequence > 0 } ?? false
  }

  /// Drops the keys that were derived from data keys that no longer exist.
  package func forgetDestroyedKeys() {
    sealing.removeAll { keyring.secret($0.keyID) == nil }
    opening.removeAll { keyring.secret($0.keyID) == nil }
  }

  /// Whether new writes must be encrypted.
  package var isSealing: Bool { keyring.active != nil }

  // MARK: Sealing

  /// Encrypts `plain` into `target`, which has the same size. The last 32 bytes of `plain` must be zero.
  package func seal(_ form: SealedForm, _ plain: UnsafeRawBufferPointer, into target: UnsafeMutableRawBufferPointer) {
    guard let keyID = keyring.active, let from = plain.baseAddress, let to = target.baseAddress else {
      preconditionFailure("sealing is switched on")
    }
    let end = plain.count - SealedForm.tailBytes
    precondition(
      target.count == plain.count && end >= form.headerBytes, "the buffers have equal size and hold a header and a tail"
    )
    to.copyMemory(from: from, byteCount: form.headerBytes)
    startNonce.withUnsafeBytes { target[end..<end + $0.count].copyBytes(from: $0) }
    to.storeBytes(of: keyID.littleEndian, toByteOffset: form.keyOffset, as: UInt32.self)
    sealingCipher(form, keyID).seal(
      UnsafeRawBufferPointer(rebasing: plain[form.headerBytes..<end]), to: to + form.headerBytes,
      nonce: from + form.nonceOffset, associated: UnsafeRawBufferPointer(start: to, count: form.headerBytes),
      UnsafeRawBufferPointer(start: to + end, count: SealedForm.startNonceBytes),
      tag: to + end + SealedForm.startNonceBytes)
  }

  private func sealingCipher(_ form: SealedForm, _ keyID: UInt32) -> Cipher {
    for derived in sealing where derived.purpose == form.purpose && derived.keyID == keyID { return derived.cipher }
    let nonce = startNonce.withUnsafeBytes { Self.numbers(of: $0) }
    guard let cipher = cipher(form, keyID, startNonce, .seal) else {
      preconditionFailure("the key in use is in the table")
    }
    sealing.removeAll { $0.purpose == form.purpose }
    sealing.append(Derived(purpose: form.purpose, keyID: keyID, nonce: nonce, cipher: cipher))
    return cipher
  }

  // MARK: Opening

  package enum Opening: Equatable {
    /// The bytes are not encrypted and can be used as they are.
    case plain
    /// `target` holds the plaintext.
    case opened
    /// Authentication failed, plaintext is no longer allowed here, or the key is unknown. `target` holds garbage.
    case rejected
  }

  /// Decrypts `sealed` into `target`, which has the same size and may be the same buffer.
  package func open(
    _ form: SealedForm, _ sealed: UnsafeRawBufferPointer, into target: UnsafeMutableRawBufferPointer
  ) -> Opening {
    let end = sealed.count - SealedForm.tailBytes
    guard target.count == sealed.count, end >= form.headerBytes, let from = sealed.baseAddress,
      let to = target.baseAddress
    else { return .rejected }
    guard let keyID = form.keyID(of: sealed) else { return mayBePlain(form, sealed) ? .plain : .rejected }
    let startNonce = UnsafeRawBufferPointer(rebasing: sealed[end..<end + SealedForm.startNonceBytes])
    guard let cipher = openingCipher(form, keyID, startNonce) else { return .rejected }
    let isAuthentic = cipher.open(
      UnsafeRawBufferPointer(rebasing: sealed[form.headerBytes..<end]), to: to + form.headerBytes,
      nonce: from + form.nonceOffset, associated: UnsafeRawBufferPointer(rebasing: sealed[..<form.headerBytes]),
      startNonce, tag: from + end + SealedForm.startNonceBytes)
    guard isAuthentic else { return .rejected }
    if from != UnsafeRawPointer(to) { to.copyMemory(from: from, byteCount: form.headerBytes) }
    to.storeBytes(of: 0, toByteOffset: form.keyOffset, as: UInt32.self)
    (to + end).initializeMemory(as: UInt8.self, repeating: 0, count: SealedForm.tailBytes)
    return .opened
  }

  /// Decrypts in place. Rejected bytes get a nonzero tail, which no valid page or block has, so that readers reject
  /// them too.
  package func openInPlace(_ form: SealedForm, _ bytes: UnsafeMutableRawBufferPointer) {
    guard open(form, UnsafeRawBufferPointer(bytes), into: bytes) == .rejected, !bytes.isEmpty else { return }
    bytes[bytes.count - 1] = 0xFF
  }

  private func mayBePlain(_ form: SealedForm, _ bytes: UnsafeRawBufferPointer) -> Bool {
    let order = UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: form.orderOffset, as: UInt64.self))
    return order <= (form.purpose == .page ? keyring.table.plainEpoch : keyring.table.plainSequence)
  }

  private func openingCipher(_ form: SealedForm, _ keyID: UInt32, _ nonce: UnsafeRawBufferPointer) -> Cipher? {
    let numbers = Self.numbers(of: nonce)
    for derived in opening
    where derived.nonce == numbers && derived.keyID == keyID && derived.purpose == form.purpose {
      return derived.cipher
    }
    guard let cipher = cipher(form, keyID, Array(nonce), .open) else { return nil }
    let derived = Derived(purpose: form.purpose, keyID: keyID, nonce: numbers, cipher: cipher)
    if opening.count < Self.openingMax {
      opening.append(derived)
    } else {
      opening[nextVictim] = derived
      nextVictim = (nextVictim + 1) % Self.openingMax
    }
    return cipher
  }

  private func cipher(_ form: SealedForm, _ keyID: UInt32, _ nonce: [UInt8], _ direction: Cipher.Direction) -> Cipher? {
    keyring.secret(keyID).map { key in
      Cipher(key.derived(salt: nonce, "filestore/1 \(form.purpose.rawValue), lane \(lane)"), direction)
    }
  }

  private static func numbers(of nonce: UnsafeRawBufferPointer) -> (UInt64, UInt64) {
    (nonce.loadUnaligned(as: UInt64.self), nonce.loadUnaligned(fromByteOffset: 8, as: UInt64.self))
  }
}
