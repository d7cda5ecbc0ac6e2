/// Encryption at rest for pages and log blocks, and the management of its keys.
///
/// **How it works.** The pure targets produce and verify plaintext with their own checksums. They leave the last 32
/// bytes of each page and block zero, as well as one header field. Before a write, `Sealer.seal` encrypts the bytes
/// between header and tail with AES-256-GCM and fills in the field and the tail. After a read, `Sealer.open` decrypts
/// and zeroes them again. A zero field marks plaintext, so one file can mix encrypted and plaintext data, and a restart
/// can turn encryption on or off or change keys.
///
///     header: plaintext, authenticated, with the key id │ ciphertext │ start nonce 16 │ tag 16
///
/// **Keys.** The master key comes from the operator's key file (`MasterKeys`). It wraps the random *data keys*, which
/// are stored in the directory's `keys` file (`KeyTable`). Pages and blocks are encrypted with a derived key: HKDF(data
/// key, salt: start nonce, info: purpose and lane). The start nonce is 128 random bits chosen once per process. It is
/// stored in the tail, so reading old pages needs no other state.
///
/// **Why nonces never repeat under a key.** The GCM nonce distinguishes the writes of one process start. For a page it
/// is the page id and birth epoch (a page is written once per epoch); for a block it is the sequence number (never
/// assigned twice). These values can repeat after a crash before the superblock was durable, with a recycled segment,
/// or with an old copy or a clone of the directory. Each such case involves another start, with a new start nonce and
/// therefore a new key.
///
/// **Invariants.**
/// - Data returned by `open` was sealed with this table's keys for this location. The id, epoch and sequence are in the
///   authenticated header, and readers compare them with the pointer or chain that they followed.
/// - Once encryption is on, newer plaintext is rejected (`KeyTable.plainEpoch`, `plainSequence`).
/// - Cipher contexts are created once per key and reused, so a page or block needs no allocation.
///
/// **Limitations.** This target reads no files and knows only where the header and tail of a page or block are
/// (`SealedForm`). It does not hide the amount of data or the headers: ids, epochs, sequences, counts, and the CRC-32C
/// of a block's plaintext. It does not detect a rollback of the whole directory. Two processes resumed from one memory
/// image share a start nonce, so restart any machine that was cloned while running.
package struct SealedForm: Sendable {
  /// An input to key derivation, so that pages and blocks use different keys.
  enum Purpose: String, Sendable {
    case page
    case block = "log block"
  }

  let purpose: Purpose
  /// The number of leading bytes that are authenticated but not encrypted.
  let headerBytes: Int
  /// The header offset of the 12-byte nonce, which is unique among the writes of one start.
  let nonceOffset: Int
  /// The header offset of the epoch or sequence (u64) that decides whether plaintext is allowed.
  let orderOffset: Int
  /// The header offset of the data key id (u32), which is zero for plaintext. It is not in the tail, so that a torn
  /// write is not mistaken for data under an unknown key.
  let keyOffset: Int

  /// The layout of a page. The nonce is the page id and the birth epoch.
  package static let page = SealedForm(purpose: .page, headerBytes: 32, nonceOffset: 4, orderOffset: 8, keyOffset: 28)
  /// The layout of a log block. The nonce is the sequence, padded to 12 bytes with half of the watermark.
  package static let block = SealedForm(
    purpose: .block, headerBytes: 104, nonceOffset: 48, orderOffset: 48, keyOffset: 96)

  package static let tailBytes = 32
  static let nonceBytes = 12
  static let startNonceBytes = 16
  static let tagBytes = 16

  /// Returns the id of the data key that encrypted a page or block, or nil for plaintext.
  package func keyID(of bytes: UnsafeRawBufferPointer) -> UInt32? {
    guard bytes.count >= headerBytes else { return nil }
    let id = UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: keyOffset, as: UInt32.self))
    return id == 0 ? nil : id
  }
}
